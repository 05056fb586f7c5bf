# What HAProxy does with requests, with the configurations that vipd makes.
foreach case : ['access', 'https', 'locations', 'paths', 'protocols', 'routes', 'sticky', 'texts']
  test('vtc-' + case, python, args: [files('run.py'), vipctl, files(case + '.vtc')], suite: 'vtc')
endforeach

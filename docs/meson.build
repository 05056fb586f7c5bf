# The manual. docs/dev/ is for engineers and stays in the source tree, except two pages to which the manual links.
install_data('../README.md', install_dir: docdir)
install_data('README.md', 'dashboard.png', install_dir: docdir / 'docs')
foreach folder : ['start', 'ideas', 'sources', 'outside', 'operate', 'reference']
  install_subdir(folder, install_dir: docdir / 'docs', exclude_files: 'haproxy.cfg')
endforeach
install_data('dev/benchmarks.md', 'dev/failure-cases.md', install_dir: docdir / 'docs' / 'dev')
install_data('outside/haproxy.cfg', install_dir: docdir / 'examples')

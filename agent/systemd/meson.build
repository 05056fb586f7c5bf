# vipd as a service of systemd. All of it lies below the prefix, where systemd looks for it too, except
# where a distribution says otherwise.
prefix = get_option('prefix')
unitdir = get_option('unitdir') != '' ? get_option('unitdir') : 'lib/systemd/system'

vipd_service = configure_file(input: 'vipd.service.in', output: 'vipd.service',
  configuration: {
    'sbindir': prefix / get_option('sbindir'),
    'docdir': prefix / docdir,
  },
  install: true, install_dir: unitdir)
configure_file(input: 'vipd-early.service.in', output: 'vipd-early.service',
  configuration: {'sbindir': prefix / get_option('sbindir')}, install: true, install_dir: unitdir)
configure_file(input: 'vipd-goodbye.service.in', output: 'vipd-goodbye.service',
  configuration: {'bindir': prefix / get_option('bindir')}, install: true, install_dir: unitdir)
install_data('vipd-late.service', install_dir: unitdir)
install_data('vipd-generator', install_dir: unitdir + '-generators', install_mode: 'rwxr-xr-x')
install_data('modules-load.conf', install_dir: 'lib/modules-load.d', rename: 'vipd.conf')
install_data('modprobe.conf', install_dir: 'lib/modprobe.d', rename: '10-vipd.conf')
install_data('tmpfiles.conf', install_dir: 'lib/tmpfiles.d', rename: 'vipd.conf')
install_data('container-namespaces.conf', install_dir: docdir / 'examples')

# The program knows its keys; nobody has to copy them.
if meson.can_run_host_binaries()
  custom_target('vipd.conf', command: [vipd, '--example-config'], capture: true, output: 'vipd.conf',
    install: true, install_dir: docdir / 'examples')
endif

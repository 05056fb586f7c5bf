# Reads the bytes of Mesos' documents: pure. vipctl links it too, for `vipctl table --state`.
lib_mesos = static_library('mesos',
  'json.c',
  'mesos.c',
  'offer.c',
  'element.c',
  'place.c',
  'ports.c',
  'stream.c',
  'task.c',
  'task_pool.c',
  dependencies: [dep_table],
  include_directories: root_inc, implicit_include_directories: false)
dep_mesos = declare_dependency(link_with: lib_mesos, dependencies: [dep_table], include_directories: root_inc)

# Gets them: from the masters, or from a file.
lib_feed = static_library('feed',
  'feed.c',
  'file.c',
  'login.c',
  'reader.c',
  'request.c',
  'scout.c',
  'service_account.c', c_args: conf_args,
  dependencies: [dep_mesos, dep_config, dep_http, dep_gnutls, dep_systemd, dep_threads],
  include_directories: root_inc, implicit_include_directories: false)
dep_feed = declare_dependency(link_with: lib_feed, dependencies: [dep_mesos, dep_config, dep_http, dep_gnutls, dep_systemd, dep_threads], include_directories: root_inc)

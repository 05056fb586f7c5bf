# The names of VIPs.
lib_dns = static_library('dns',
  'dcos_names.c',
  'dns.c',
  'dns_message.c',
  'dns_srv.c',
  'dns_stream.c',
  'dns_zone.c',
  'inbox.c',
  'name_check.c',
  'name_servers.c',
  'resolved.c',
  'server_check.c',
  'startup.c',
  dependencies: [dep_config, dep_systemd, dep_resolv, dep_threads],
  include_directories: root_inc, implicit_include_directories: false)
dep_dns = declare_dependency(link_with: lib_dns, dependencies: [dep_config, dep_systemd, dep_resolv, dep_threads], include_directories: root_inc)

# How clients outside the cluster reach services: pools and HAProxy. All but haproxy.c and runtime.c is pure: no sockets, no clock.
# vipctl links it too, for `vipctl pool check`.
dep_pcre2 = dependency('libpcre2-8')
dep_gnutls = dependency('gnutls')
lib_ingress = static_library('ingress',
  'certificate.c', 'certificates.c', 'document.c', 'haproxy.c', 'haproxy_config.c', 'map.c', 'pattern.c', 'pool.c', 'route.c', 'runtime.c',
  'select.c', 'slots.c', 'spares.c', 'wish.c',
  dependencies: [dep_base, dep_json, dep_pcre2, dep_sodium, dep_gnutls],
  include_directories: root_inc,
  implicit_include_directories: false)
dep_ingress = declare_dependency(link_with: lib_ingress,
  dependencies: [dep_base, dep_json, dep_pcre2, dep_sodium, dep_gnutls], include_directories: root_inc)

# The daemon's side: pools that all nodes keep, and those that run on this one.
lib_balancer = static_library('balancer',
  'acme.c', 'address.c', 'balancer.c', 'census.c', 'grant.c', 'labels.c', 'placement.c', 'pools.c', 'selection.c', 'statistics.c', 'tasks.c', 'updates.c',
  dependencies: [dep_readiness, dep_ingress],
  include_directories: root_inc, implicit_include_directories: false)
dep_balancer = declare_dependency(link_with: lib_balancer, dependencies: [dep_readiness, dep_ingress], include_directories: root_inc)

lib_ipvs = static_library('ipvs',
  'arp.c', 'batch.c', 'bridges.c', 'connections.c', 'dry_kernel.c', 'fib.c', 'gateway.c', 'ipset.c', 'kernel.c', 'lease.c', 'look_up_queue.c', 'look_ups.c',
  'model.c', 'netconf.c', 'netlink.c', 'netns.c', 'nft.c', 'nft_parts.c', 'nft_rules.c', 'packet.c', 'plan.c', 'route.c', 'rules.c',
  'tickle.c', 'traffic.c', 'wire.c', 'xfrm.c',
  dependencies: [dep_nl, dep_nl_genl, dep_ipset, dep_mnl, dep_nftnl, dep_threads],
  implicit_include_directories: false)
dep_ipvs = declare_dependency(link_with: lib_ipvs,
  dependencies: [dep_nl, dep_nl_genl, dep_ipset, dep_mnl, dep_nftnl, dep_threads])
# A model of a kernel, for the tests of whatever stands on kernel.h.
lib_model_kernel = static_library('model-kernel', 'model_kernel.c',
  implicit_include_directories: false)
dep_model_kernel = declare_dependency(link_with: lib_model_kernel, dependencies: dep_ipvs)

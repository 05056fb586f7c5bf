lib_gossip = static_library('gossip',
  'absence.c', 'adjacency.c', 'detector.c', 'far.c', 'forget.c', 'gossip.c', 'loss.c', 'membership.c',
  'multicast.c', 'relink.c', 'spread.c', 'sync.c', 'verdict.c', 'wire.c',
  implicit_include_directories: false, override_options: simulated)
dep_gossip = declare_dependency(link_with: lib_gossip)

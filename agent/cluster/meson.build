# State machines without sockets, clocks or threads: what nodes say about themselves, and the published table.
# tests/sim runs them too.
lib_publish = static_library('publish',
  'facts/documents.c',
  'facts/exchange.c',
  'facts/pull.c',
  'facts/shared.c',
  'peer.c',
  'publish/delivery.c',
  'publish/fetch.c',
  'publish/publish.c',
  'publish/wire.c',
  dependencies: [dep_table, dep_sodium],
  include_directories: root_inc, implicit_include_directories: false, override_options: simulated)
dep_publish = declare_dependency(link_with: lib_publish, dependencies: [dep_table, dep_sodium], include_directories: root_inc)

# The key file; vipctl doctor reads it too.
lib_keys = static_library('keys', 'overlay/keys.c', dependencies: [dep_base, dep_sodium],
  include_directories: root_inc, implicit_include_directories: false)
dep_keys = declare_dependency(link_with: lib_keys, dependencies: [dep_base, dep_sodium])

# The overlay alive: sockets, keys, threads.
lib_cluster = static_library('cluster',
  'clocks.c',
  'cluster.c',
  'contacts.c',
  'facts/facts.c',
  'forget/forgetter.c',
  'forget/tombstones.c',
  'health.c',
  'home_file.c',
  'joining.c',
  'liveness.c',
  'masters.c',
  'members_file.c',
  'node_log.c',
  'overlay/datagrams.c',
  'overlay/failures.c',
  'overlay/forgotten.c',
  'overlay/identity.c',
  'overlay/links.c',
  'overlay/metadata.c',
  'overlay/overlay.c',
  'overlay/overlay_thread.c',
  'overlay/probes.c',
  'overlay/restored.c',
  'overlay/seal.c',
  'overlay/sockets.c',
  'own_address.c',
  'publish/publisher.c',
  'roll_call.c',
  'seeds.c',
  dependencies: [dep_publish, dep_keys, dep_config, dep_gossip, dep_systemd, dep_sodium, dep_threads],
  include_directories: root_inc, implicit_include_directories: false)
dep_cluster = declare_dependency(link_with: lib_cluster, dependencies: [dep_publish, dep_keys, dep_config, dep_gossip, dep_systemd, dep_sodium, dep_threads], include_directories: root_inc)

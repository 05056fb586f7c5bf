# Each ring adds its own folder here.
dep_cmocka = dependency('cmocka')
test_env = environment()
test_env.set('CMOCKA_MESSAGE_OUTPUT', 'TAP')
# The suites of a test that is slow under the sanitizers. `tests/run long` runs it with them.
long_if_sanitized = get_option('b_sanitize') == 'none' ? [] : ['long']
# Nodes of the overlay that know each other from the start.
dep_gossip_preload = declare_dependency(
  link_with: static_library('gossip-preload', 'lib/gossip_preload.c', dependencies: dep_gossip,
    include_directories: root_inc),
  dependencies: dep_gossip)
subdir('unit')
subdir('standin')
subdir('kernel')
subdir('netns')
subdir('golden')
subdir('vtc')
subdir('fuzz')
subdir('sim')
subdir('bench')

# The programs that the scenarios of tests/netns/ run.
alias_target('scenarios', vipd, vipctl, vipload, helloworld, queue_load, facts_node, crowd_vipd, watch_listeners, apply_pools, run_check, diskshim, clockshim, threadshim, reloadshim)

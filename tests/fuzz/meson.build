# Each target is fuzz_NAME.c with its corpus in corpus/NAME. The corpus runs as an ordinary
# test with any compiler; -Dfuzz=true (clang) builds the fuzzers themselves:
#   build-fuzz/tests/fuzz/fuzz-NAME tests/fuzz/corpus/NAME
dep_fuzz_local = declare_dependency(
  link_with: static_library('fuzz-local', 'local.c', dependencies: dep_local), dependencies: dep_local)
fuzz_targets = {
  'certificates': [dep_balancer, declare_dependency(link_args: [
    '-Wl,--wrap=facts_get,--wrap=facts_set,--wrap=facts_listen,--wrap=wall_us,--wrap=order_start',
    '-Wl,--wrap=cluster_id,--wrap=cluster_liveness,--wrap=liveness_next'])],
  'cluster': dep_gossip,
  'facts': dep_publish,
  'gossip': dep_gossip_preload,
  'config': dep_agent,
  'consul': dep_fuzz_local,
  'dns': dep_agent,
  'docker': dep_fuzz_local,
  'http': dep_agent,
  'labels': dep_balancer,
  'marathon': dep_apps,
  'memory': dep_sources,
  'mesos': dep_mesos,
  'neighbours': [dep_ipvs, dep_base],
  'netlink': dep_ipvs,
  'nomad': dep_fuzz_local,
  'overlay': dep_agent,
  'packed': dep_ingress,
  'pool': dep_ingress,
  'ports': dep_agent,
  'primary': dep_primary,
  'publish': dep_publish,
  'registry': dep_agent,
  'stream': dep_mesos,
  'tags': dep_fuzz_local,
  'traefik': dep_traefik,
}
foreach name, deps : fuzz_targets
  test('fuzz-' + name, executable('replay-' + name, 'fuzz_' + name + '.c', 'replay.c',
      dependencies: deps, include_directories: root_inc),
    args: meson.current_source_dir() / 'corpus' / name, suite: 'fuzz')
  if get_option('fuzz')
    executable('fuzz-' + name, 'fuzz_' + name + '.c', dependencies: deps,
      include_directories: root_inc,
      c_args: '-fsanitize=fuzzer', link_args: '-fsanitize=fuzzer')
  endif
endforeach

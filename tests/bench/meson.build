# meson test --benchmark -v: figures, most of them ratios against a peer in the same run.
bench_mesos = executable('bench-mesos', 'bench_mesos.c', dependencies: [dep_mesos, dep_json],
  include_directories: root_inc)
bench_feed = executable('bench-feed', 'bench_feed.c', dependencies: dep_agent,
  include_directories: root_inc)
benchmark('mesos', python,
  args: [files('bench_mesos.py'), bench_mesos, bench_feed, files('gen_state.py')],
  timeout: 300)

benchmark('readiness', executable('bench-readiness', 'bench_readiness.c', dependencies: dep_agent,
    include_directories: root_inc), timeout: 60)

# What the overlay costs a node's processor, beside the kernel's share in the same datagrams.
benchmark('gossip', executable('bench-gossip', 'bench_gossip.c', dependencies: dep_sim,
    include_directories: root_inc), timeout: 300)

# These need a kernel with IPVS, and start a guest that has it if the running one has not.
# Outside of them the programs can be run by hand, as root (tools/guest).
bench_apply = executable('bench_apply', 'bench_apply.c', dependencies: dep_ipvs,
  include_directories: root_inc)
bench_change = executable('bench_change', 'bench_change.c', dependencies: dep_agent,
  include_directories: root_inc)
benchmark('apply', python, args: [files('bench_apply.py'), bench_apply], timeout: 900)
benchmark('change', python, args: [files('bench_change.py'), bench_change], timeout: 600)
benchmark('meter', python, args: [files('bench_meter.py'), vipd], timeout: 600)
benchmark('vipd', python, args: [files('bench_vipd.py'), vipd], timeout: 600)
# The way of packets. nftables' DNAT needs a kernel with its IPv4 tables, which the one that starts quickly has not.
bench_traffic = executable('bench_traffic', 'bench_traffic.c', dependencies: dep_hostport,
  include_directories: root_inc)
foreach name, kernel : {'traffic': [], 'traffic-stock': ['--stock']}
  benchmark(name, python, args: [files('bench_traffic.py'), bench_traffic] + kernel,
    env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 1800)
endforeach
benchmark('ports', python, args: [files('bench_ports.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 300)
# Real vipds in network namespaces, as root; under twenty minutes with its defaults.
benchmark('overlay', python, args: [files('bench_overlay.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 3600)
benchmark('services', python, args: [files('bench_services.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 900)
benchmark('cut-off', python, args: [files('bench_cut_off.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl, helloworld], timeout: 900)
benchmark('address', python, args: [files('bench_address.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl, helloworld], timeout: 900)
benchmark('labels', python, args: [files('bench_labels.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 900)
holdshim = shared_module('holdshim', 'holdshim.c', name_prefix: '')
benchmark('hold', python, args: [files('bench_hold.py'), holdshim],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 900)
# These two run this tree beside the last release, as root.
benchmark('idle', python, args: [files('bench_idle.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl, helloworld, holdshim], timeout: 1800)
benchmark('promotion', python, args: [files('bench_promotion.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 1800)
# How long vipctl takes, beside the last release, as root; three minutes.
benchmark('waiting', python, args: [files('bench_waiting.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl, helloworld], timeout: 900)
# Long lists in vipd.conf and thousands of containers, beside the last release, as root.
benchmark('large-inputs', python, args: [files('bench_large_inputs.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd], timeout: 900)
# Commands, look-ups and sites at a usual size and at ten times that, as root; two minutes.
benchmark('growth', python, args: [files('bench_growth.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 900)
benchmark('facts', python, args: [files('bench_facts.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [facts_node, vipctl], timeout: 300)
# As root, in a network namespace of its own; half a minute.
benchmark('dns', python, args: [files('bench_dns.py'), vipd], timeout: 300)
# The same, without vipd.
benchmark('listeners', python, args: [files('bench_listeners.py'), watch_listeners], timeout: 120)
# Look-ups that the kernel catches, beside dnsmasq, in a guest with NAT; a minute.
benchmark('caught', python, args: [files('bench_caught.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 900)
# Clients while instances come and go, with and without the overlay; eight minutes.
benchmark('deploy', python, args: [files('bench_deploy.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 900)
# How long `vipctl rollout` takes, beside Compose alone, as root; five minutes.
benchmark('rollout', python, args: [files('bench_rollout.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl, helloworld], timeout: 1800)
# Clients of a backend that listens and fails, beside HAProxy; seven minutes. And what looking for such backends costs.
benchmark('failing', python, args: [files('bench_failing.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 900)
benchmark('failing-cost', python, args: [files('bench_failing.py'), '--cost'],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 120)
# A site beside Caddy; two minutes.
benchmark('https', python, args: [files('bench_https.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 600)
# Visits that fail while servers answer errors, beside HAProxy and Caddy; a minute.
benchmark('errors', python, args: [files('bench_errors.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 300)
# What a site's login costs; 40 s.
benchmark('login', python, args: [files('bench_login.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 300)
# Clients outside the cluster; a minute.
benchmark('ingress', python, args: [files('bench_ingress.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl], timeout: 300)
# One vipd among thousands of simulated hosts, as root. The linker takes crowd/hosts.c in place of the overlay's thread.
crowd_vipd = executable('crowd-vipd', 'crowd/hosts.c', 'crowd/machine.c', objects: vipd.extract_all_objects(recursive: false),
  dependencies: [dep_agent, cc.find_library('dl', required: false)], include_directories: root_inc)
benchmark('crowd', python, args: [files('bench_crowd.py'), crowd_vipd],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: vipctl, timeout: 3600)
# The backends' shares and the clients' waits, beside the last release and HAProxy; 17 minutes.
queue_load = executable('queue-load', 'queue_load.c', dependencies: [dep_hostport, dep_m], include_directories: root_inc)
benchmark('balance', python, args: [files('bench_balance.py')],
  env: ['VIPD_BUILD=' + meson.project_build_root()], depends: [vipd, vipctl, helloworld, queue_load], timeout: 3600)

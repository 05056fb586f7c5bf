# Addresses as people write them: for the load generator and the tests' backend.
lib_hostport = static_library('hostport', 'vipload/hostport.c', implicit_include_directories: false)
dep_hostport = declare_dependency(link_with: lib_hostport)

vipload = executable('vipload', 'vipload/vipload.c', dependencies: [dep_hostport], install: true)

# What vipctl is made of besides its commands; tests link it, too.
dep_resolv = cc.find_library('resolv')
lib_vipctl = static_library('vipctl',
  'vipctl/answer.c', 'vipctl/client.c', 'vipctl/columns.c', 'vipctl/echo.c', 'vipctl/host_names.c', 'vipctl/json_errors.c', 'vipctl/show.c', 'vipctl/style.c', 'vipctl/suggest.c',
  'vipctl/doctor/check_cluster.c', 'vipctl/doctor/check_containers.c', 'vipctl/doctor/check_daemon.c', 'vipctl/doctor/check_dcos.c', 'vipctl/doctor/check_host.c', 'vipctl/doctor/check_link.c',
  'vipctl/doctor/check_haproxy.c',
  'vipctl/doctor/check_tuning.c', 'vipctl/doctor/check_names.c', 'vipctl/doctor/check_network.c',
  'vipctl/doctor/check_settings.c', 'vipctl/doctor/checks.c', 'vipctl/doctor/containers.c',
  'vipctl/doctor/filter.c', 'vipctl/doctor/firewall.c', 'vipctl/doctor/gather.c', 'vipctl/doctor/hidden_zones.c', 'vipctl/doctor/listed.c', 'vipctl/doctor/probe.c',
  'vipctl/setup/membership.c', 'vipctl/setup/network.c', 'vipctl/setup/neighbours.c', 'vipctl/setup/outcome.c', 'vipctl/setup/settings.c',
  'vipctl/setup/setup.c', 'vipctl/setup/token.c', 'vipctl/setup/unit.c',
  'vipctl/rollout/containers.c', 'vipctl/rollout/plan.c', 'vipctl/rollout/refusals.c',
  dependencies: [dep_config, dep_dns, dep_findings, dep_ingress, dep_keys, dep_mesos, dep_json, dep_curl, dep_mnl],
  include_directories: root_inc)
dep_vipctl = declare_dependency(link_with: lib_vipctl,
  dependencies: [dep_config, dep_dns, dep_findings, dep_ingress, dep_keys, dep_mesos, dep_json, dep_curl, dep_hostport, dep_resolv],
  include_directories: root_inc)

vipctl = executable('vipctl',
  'vipctl/drain_count.c', 'vipctl/vipctl_wait.c',
  'vipctl/distance.c', 'vipctl/offer/crash.c', 'vipctl/offer/drain.c', 'vipctl/offer/files.c', 'vipctl/offer/report.c',
  'vipctl/vipctl.c', 'vipctl/vipctl_daemon.c', 'vipctl/vipctl_doctor.c', 'vipctl/vipctl_drain.c', 'vipctl/vipctl_events.c', 'vipctl/vipctl_forget.c', 'vipctl/vipctl_primary.c',
  'vipctl/vipctl_offer.c', 'vipctl/vipctl_overlay.c', 'vipctl/vipctl_pool.c', 'vipctl/vipctl_renew.c',
  'vipctl/vipctl_expose.c', 'vipctl/expose/arguments.c', 'vipctl/expose/list.c', 'vipctl/expose/plan.c', 'vipctl/expose/wait.c',
  'vipctl/expose/login.c', 'vipctl/expose/remarks.c', 'vipctl/expose/unguarded.c',
  'vipctl/expose/exposure.c', 'vipctl/expose/exposure_options.c', 'vipctl/pool_state.c', 'vipctl/trial_request.c', 'vipctl/drain_warnings.c',
  'vipctl/vipctl_goodbye.c', 'vipctl/vipctl_join.c', 'vipctl/vipctl_table.c', 'vipctl/vipctl_tasks.c',
  'vipctl/vipctl_top.c', 'vipctl/vipctl_watch.c', 'vipctl/vipctl_why.c',
  'vipctl/vip_clients.c',
  'vipctl/rollout/child.c', 'vipctl/rollout/command.c', 'vipctl/rollout/deploy.c', 'vipctl/rollout/engine.c',
  'vipctl/rollout/images.c', 'vipctl/rollout/observe.c', 'vipctl/rollout/rollout.c', 'vipctl/rollout/traffic.c',
  'vipctl/why/identity.c', 'vipctl/why/visitor.c',
  'vipctl/why/name.c', 'vipctl/why/request.c', 'vipctl/why/show.c', 'vipctl/why/visit.c', version_commit, for_sanitizer,
  dependencies: [dep_vipctl, dep_service, dep_crypt],
  install: true)

install_data('vipctl/vipctl.bash', rename: 'vipctl',
  install_dir: get_option('datadir') / 'bash-completion' / 'completions')

install_data('vipd-migrate', install_dir: get_option('sbindir'), install_mode: 'rwxr-xr-x')

install_man('vipctl/vipctl.8', 'vipd-migrate.8', 'vipload/vipload.1')

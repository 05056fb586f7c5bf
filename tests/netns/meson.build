# What scenarios need beside vipd itself.
watch_listeners = executable('watch-listeners', 'watch_listeners.c', dependencies: dep_agent, include_directories: root_inc)
apply_pools = executable('apply-pools', 'apply_pools.c', dependencies: [dep_ingress, dep_readiness], include_directories: root_inc)
run_check = executable('run-check', 'run_check.c', dependencies: dep_services, include_directories: root_inc)

# Notes the calls that store a file, and makes the disk slow: see the head of the file.
diskshim = shared_module('diskshim', 'diskshim.c', name_prefix: '')
# Gives vipd an uptime of its own, and lets its clocks skip.
clockshim = shared_module('clockshim', 'clockshim.c', name_prefix: '')
# Says whether vipd initialises libsodium before it starts threads.
threadshim = shared_module('threadshim', 'threadshim.c', name_prefix: '', dependencies: dep_sodium)
# Makes a reload of HAProxy slow, or lets it fail. HAProxy loads this module, and has no sanitizer's runtime.
reloadshim = shared_module('reloadshim', 'reloadshim.c', name_prefix: '', c_args: '-fno-sanitize=all', link_args: '-fno-sanitize=all')

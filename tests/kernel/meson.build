# Programs that need a kernel with IPVS. Each prints TAP and is run as root in the guest by
# tests/run, in a network namespace of its own, not by `meson test`.
kernel_tests = {
  'edge': dep_ipvs,
  'fair': dep_ipvs,
  'programming': dep_ipvs,
}
foreach name, deps : kernel_tests
  executable('test_' + name, 'test_' + name + '.c', dependencies: [deps, dep_cmocka],
    include_directories: root_inc)
endforeach

# Ends vipd after so many netlink messages: see the head of the file.
shared_module('killshim', 'killshim.c', name_prefix: '')
# A wrong clock, a missing module, and an old ipset.
shared_module('hostshim', 'hostshim.c', name_prefix: '')

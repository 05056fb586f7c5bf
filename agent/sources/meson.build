# From the sources to the table in force. Mesos as a source needs the overlay and the readiness, so it is built here.
deps = [dep_feed, dep_services, dep_local, dep_readiness]
lib_sources = static_library('sources',
  'builder.c',
  'intake.c',
  'mesos/memory.c',
  'mesos/memory_sync.c',
  'mesos/own_tasks.c',
  'mesos/report.c',
  'mesos/source.c',
  dependencies: deps, include_directories: root_inc, implicit_include_directories: false)
dep_sources = declare_dependency(link_with: lib_sources, dependencies: deps, include_directories: root_inc)

# From the sources to the table in force.
lib_sources = static_library('sources', 'intake.c', 'last_table.c', 'report.c',
  dependencies: [dep_feed, dep_services, dep_readiness],
  include_directories: root_inc, implicit_include_directories: false)
dep_sources = declare_dependency(link_with: lib_sources, dependencies: [dep_feed, dep_services, dep_readiness], include_directories: root_inc)

# Reads Traefik's labels. Pure.
lib_traefik = static_library('traefik', 'definitions.c', 'expression.c', 'middleware.c', 'router.c', 'traefik.c', 'traefik_rule.c',
  dependencies: [dep_table, dep_json], include_directories: root_inc, implicit_include_directories: false)
dep_traefik = declare_dependency(link_with: lib_traefik, dependencies: [dep_table, dep_json], include_directories: root_inc)

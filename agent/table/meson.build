# The table of virtual addresses: made of what the sources say, compared, encoded. Pure, but for ownership.c.
lib_table = static_library('table',
  'allow.c',
  'choose.c',
  'names.c',
  'offers.c',
  'owners.c',
  'ownership.c',
  'record.c',
  'reject.c',
  'store.c',
  'table_file.c',
  'vip_json.c',
  'vip_keep.c',
  'vip_label.c',
  'vip_table.c',
  dependencies: [dep_base, dep_nettle, dep_sodium, dep_m],
  include_directories: root_inc, implicit_include_directories: false)
dep_table = declare_dependency(link_with: lib_table, dependencies: [dep_base, dep_nettle, dep_sodium, dep_m], include_directories: root_inc)

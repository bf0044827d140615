-- For the hand-written parts of the Lua dissector: luacheck scapy_chitchat/wireshark/lua
std = "max"
max_line_length = 132
unused_args = false -- the generated functions call all checks alike
read_globals = { -- Wireshark's
  "Address", "ByteArray", "DissectorTable", "ENC_UTF_8", "Listener", "MENU_TOOLS_UNSORTED", "NSTime", "Pref", "Proto",
  "ProtoExpert", "TextWindow", "TreeItem", "Tvb", "TvbRange", "UInt64", "all_field_infos", "apply_filter", "expert",
  "register_menu", "register_postdissector", "register_stat_cmd_arg", "report_failure", "retap_packets", "set_filter",
  "Dissector", "Field", "get_filter", "get_version", "set_plugin_info",
}

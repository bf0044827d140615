-- SPDX-License-Identifier: GPL-2.0-or-later
-- The protocol in Wireshark: its fields and findings.

if Dissector.get("@FILTER@") then
  return -- the one in C, or another copy of this file, was loaded before
end
local PROTOCOL_NAME = "@NAME@"
local PROTOCOL = Proto(PROTOCOL_NAME, "@TITLE@")
if set_plugin_info then
  set_plugin_info({ version = "@VERSION@", description = "@TITLE@" })
end
local DEFAULT_PORTS = "@PORTS@"

-- What values are called.
local NAMES = {
@NAMES@
}

local F = {
@FIELDS@
}
PROTOCOL.fields = F

-- What there is to say of a message: the same findings, by the same names, as everywhere else.
local EXPERTS = {}
local function finding(code, level, group, severity, summary, meaning)
  local name = "@FILTER@." .. string.gsub(code, "-", "_")
  EXPERTS[code] = {
    expert = ProtoExpert.new(name, summary, expert.group[group], expert.severity[level]),
    is_error = level == "ERROR", is_finding = group == "MALFORMED" or group == "PROTOCOL",
    severity = level, severity_name = severity, summary = summary, text = meaning,
  }
end
@FINDINGS@
PROTOCOL.experts = (function()
  local registered = {}
  for _, each in pairs(EXPERTS) do
    registered[#registered + 1] = each.expert
  end
  return registered
end)()

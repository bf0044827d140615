-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Registers the protocol's fields, preferences and expert items with Wireshark.

local Constants, Fields = require("constants"), require("fields")
local F, PROTOCOL = Fields.F, Fields.PROTOCOL

PROTOCOL.fields = F
if set_plugin_info then
  set_plugin_info({ version = Constants.VERSION, description = Constants.TITLE })
end
local DEFAULT_PORTS = Constants.PORTS

-- Wireshark's preferences are slow to read, so PREFS caches each value until forget_preferences(). Assigning to PREFS
-- declares a preference.
local PREFS = setmetatable({}, {
  __newindex = PROTOCOL.prefs,
  __index = function(kept, name)
    local value = PROTOCOL.prefs[name]
    rawset(kept, name, value)
    return value
  end,
})

local function forget_preferences()
  for name in pairs(PREFS) do
    PREFS[name] = nil
  end
end

PREFS.ports = Pref.range("UDP ports", DEFAULT_PORTS, Constants.PORTS_MEANING, 65535)
PREFS.skip_bytes = Pref.uint("Bytes to skip", 0, Constants.SKIP_BYTES_MEANING)
PREFS.tree_items = Pref.uint("Maximum items per message", Constants.TREE_ITEMS, Constants.TREE_ITEMS_MEANING)

local EXPERTS, registered = {}, {} -- by code, and as a list
for index, finding in ipairs(Constants.FINDINGS) do
  local name = Constants.FILTER .. "." .. string.gsub(finding.code, "-", "_")
  finding.expert = ProtoExpert.new(name, finding.summary, expert.group[finding.group], expert.severity[finding.level])
  EXPERTS[finding.code], registered[index] = finding, finding.expert
end
PROTOCOL.experts = registered

return { DEFAULT_PORTS = DEFAULT_PORTS, PREFS = PREFS, EXPERTS = EXPERTS, forget_preferences = forget_preferences }

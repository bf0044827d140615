-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Adds the fields that join a key with its node and its value: `full_key` (carol/epoch) and `change` (carol/epoch=2).
--
-- A filter matches whole messages, so separate conditions on the node, the key and the value may each match a different key.

local Constants = require("constants")
local Fields = require("fields")
local Values = require("values")

local gsub = string.gsub
local F, add_generated = Fields.F, Values.add_generated

-- Each part escapes the separator that follows it, so that it's clear where the part ends. Wireshark ends a string at a NUL.
local ESCAPES = { ["\0"] = "%00", ["%"] = "%25", ["/"] = "%2F", ["="] = "%3D" }

-- Saves the node ID that the keys of a section start with. `section` is reader.section, which only exists if there is a tree.
local function set_owner(section, node_id)
  if section and #node_id <= Constants.LONGEST_OWNER then
    section.owner = gsub(node_id, "[%z%%/]", ESCAPES)
  end
end

-- Adds both fields to a key's subtree, if its section has an owner.
local function add_full_key(section, item, key, value, status)
  if not (section and section.owner) then
    return
  end
  local full_key = section.owner .. "/" .. gsub(key, "[%z%%=]", ESCAPES)
  add_generated(item, F.key_value_op_full_key, full_key)
  if Constants.DELETES_KEY[status] then
    add_generated(item, F.key_value_op_change, full_key .. " [deleted]")
  else
    add_generated(item, F.key_value_op_change, full_key .. "=" .. gsub(value, "%z", ESCAPES))
  end
end

return { add_full_key = add_full_key, set_owner = set_owner }

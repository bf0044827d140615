-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Writes the main part of the Info column, such as "SynAck V1, 5 nodes, readiness=READY of node-0". conversation.lua puts the
-- flags in front of it and the sender and receiver after it.

local Checks = require("checks")
local Constants = require("constants")
local Fields = require("fields")
local Values = require("values")

local concat = table.concat
local plural, printable, short_key = Values.plural, Values.printable, Values.short_key
local MAX_CHANGES, LONGEST_VALUE = Constants.MAX_CHANGES, Constants.LONGEST_VALUE
local NAMES = Fields.NAMES

-- Whether two different keys would look the same once they are shortened.
local function has_confusable_keys(changes)
  for one = 1, #changes do
    for other = one + 1, #changes do
      local key, other_key = changes[one].key, changes[other].key
      if key ~= other_key and short_key(key) == short_key(other_key) then
        return true
      end
    end
  end
  return false
end

-- Returns "leader=node-1, lease=9 of node-0", or "readiness=READY of node-2, 4 more keys".
local function changes_text(changes, key_count)
  local parts = {}
  for index, change in ipairs(changes) do
    local value = #change.value > LONGEST_VALUE and "..." or printable(change.value)
    parts[index] = short_key(change.key) .. "=" .. value
    local following = changes[index + 1]
    if not following or following.section ~= change.section then
      parts[index] = parts[index] .. " of " .. printable(change.section)
    end
  end
  if key_count > #changes then
    parts[#parts + 1] = plural(key_count - #changes, "more key")
  end
  return concat(parts, ", ")
end

-- Returns "57 keys of 10 nodes (leader, ...)".
local function key_count_text(delta)
  local sections = delta.sections
  local has_one_named_node = #sections == 1 and sections[1] ~= ""
  local owners = has_one_named_node and printable(sections[1]) or plural(#sections, "node")
  local text = plural(delta.keys, "key") .. " of " .. owners
  local example = delta.changes[1]
  if not example then
    return text
  end
  local ellipsis = delta.keys > 1 and ", ..." or ""
  return text .. " (" .. short_key(example.key) .. ellipsis .. ")"
end

-- Describes a delta, starting with a comma. Deleted keys are only counted, because a flag already names them.
local function delta_text(delta)
  if not delta.is_complete then
    local has_keys = delta.sections and delta.keys > 0
    return has_keys and ", at least " .. key_count_text(delta) or ""
  elseif not delta.sections then
    return ", no changes"
  end
  local changes = delta.keys <= MAX_CHANGES and delta.changes or delta.priority_changes
  if #changes > 0 and not has_confusable_keys(changes) then
    return ", " .. changes_text(changes, delta.keys)
  end
  return ", " .. key_count_text(delta)
end

local function summary(message)
  local values, digest, delta = message.values, message.lists.digest, message.lists.delta
  local text = NAMES.type[values.type] .. " " .. NAMES.version[values.version]
  if values.cluster_id then
    text = text .. ", cluster " .. printable(values.cluster_id)
  end
  if digest and digest.is_complete then
    text = text .. ", " .. Checks.digest_text(digest)
  elseif digest and (digest.total or 0) > 0 then
    text = text .. ", at least " .. Checks.digest_text(digest)
  end
  if delta then
    text = text .. delta_text(delta)
  end
  return text
end

return { summary = summary }

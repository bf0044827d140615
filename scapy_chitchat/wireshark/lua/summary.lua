-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The text of the Info column, without the flags before it and the two ends of the message behind it.

local Checks, Constants, Fields, Values = require("checks"), require("constants"), require("fields"), require("values")
local MAX_CHANGES, NAMES = Checks.MAX_CHANGES, Fields.NAMES
local concat = table.concat

local LONGEST_VALUE = Constants.LONGEST_VALUE

-- Whether two different keys read the same when they are shortened.
local function look_alike(changes)
  for one = 1, #changes do
    for other = one + 1, #changes do
      local key, other_key = changes[one].key, changes[other].key
      if key ~= other_key and Values.short_key(key) == Values.short_key(other_key) then
        return true
      end
    end
  end
  return false
end

-- "leader=node-1, lease=9 of node-0, readiness=READY of node-2"
local function changes_text(changes)
  local words = {}
  for index, change in ipairs(changes) do
    local value = #change.value > LONGEST_VALUE and "..." or Values.printable(change.value)
    local is_last = not changes[index + 1] or changes[index + 1].section ~= change.section
    local owner = is_last and " of " .. Values.printable(change.section) or ""
    words[index] = Values.short_key(change.key) .. "=" .. value .. owner
  end
  return concat(words, ", ")
end

-- The changes if they are few, else "readiness=READY of node-0, 4 more keys" or "57 keys of 10 nodes (leader, ...)".
-- Deleted keys are only counted: the flag of Info names them.
local function delta_text(delta)
  local sections, changes = delta.sections, delta.changes
  if not sections or delta.keys == 0 and not delta.is_complete then
    return delta.is_complete and ", no changes" or ""
  end
  local shown = delta.keys <= MAX_CHANGES and changes or delta.priority_changes
  if delta.is_complete and shown[1] and not look_alike(shown) then
    return ", " .. changes_text(shown) .. (delta.keys > #shown and ", " .. Values.plural(delta.keys - #shown, "more key") or "")
  end
  local whose = #sections == 1 and sections[1] ~= "" and Values.printable(sections[1]) or Values.plural(#sections, "node")
  local keys = changes[1] and " (" .. Values.short_key(changes[1].key) .. (delta.keys > 1 and ", ...)" or ")") or ""
  return (delta.is_complete and ", " or ", at least ") .. Values.plural(delta.keys, "key") .. " of " .. whose .. keys
end

-- "SynAck V1, 5 nodes, readiness=READY of node-0"
local function summary(message)
  local values, digest, delta = message.values, message.lists.digest, message.lists.delta
  local line = NAMES.type[values.type] .. " " .. NAMES.version[values.version]
  if values.cluster_id then
    line = line .. ", cluster " .. Values.printable(values.cluster_id)
  end
  if digest and (digest.is_complete or (digest.total or 0) > 0) then
    line = line .. (digest.is_complete and ", " or ", at least ") .. Checks.digest_text(digest)
  end
  return delta and line .. delta_text(delta) or line
end

return { summary = summary }

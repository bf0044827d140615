-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Saves time in two ways, because Wireshark dissects a frame again for every filter and every redraw.
--
-- If the tree isn't visible, wanted() finds out which fields a filter, column or tap needs, and we only add those. And if none
-- of a list's fields are needed, we reuse the result from a recent message with the same bytes. That's common, since a node
-- sends the same Syn to several peers.

local Fields = require("fields")
local F = Fields.F
local referenced = TreeItem.referenced

-- A `show` table is the set of fields to add to the tree, by their keys in F. NOTHING also serves as a general empty table.
local EVERYTHING, NOTHING = {}, {}
for name in pairs(F) do
  EVERYTHING[name] = true
end
local WANTED = {} -- shared by all calls of wanted(), each of which only updates the fields that it was asked about

-- Returns a `show` table if any of these fields is needed, and otherwise false.
local function wanted(message, names)
  if message.visible then
    return EVERYTHING
  elseif not message.wants_fields then
    return false
  end
  local parent = message.parent
  for first = 1, #names do
    if referenced(parent, F[names[first]]) then
      for index = 1, first do -- we have already asked about these
        WANTED[names[index]] = index == first
      end
      for index = first + 1, #names do
        WANTED[names[index]] = referenced(parent, F[names[index]])
      end
      return WANTED
    end
  end
  return false
end

local SLOTS = 64
local recent_messages = {} -- a message's slot is its length modulo SLOTS

local function forget_messages()
  recent_messages = {}
end

-- Returns what we remember about a recent message with the same bytes, or nil.
local function recall(bytes)
  local cached = recent_messages[#bytes % SLOTS]
  if cached and cached.bytes == bytes then
    return cached
  end
  return nil
end

-- Caches a message, unless it has findings. Those are only reported while its bytes are being read.
local function remember(message)
  if message.cached or message.error_code or message.remarks then
    return
  end
  local slot = #message.bytes % SLOTS
  local cached = recent_messages[slot] or {}
  cached.bytes, cached.description = message.bytes, message.description
  cached.values, cached.lists = message.values, message.lists
  recent_messages[slot] = cached
end

-- Takes over the result for one list from the cached message. Returns the offset after that list, or nil if nothing is cached.
local function reuse_list(message, name)
  if not message.cached then
    return nil
  end
  local result = message.cached.lists[name]
  message.lists[name] = result
  return result.stop
end

return {
  NOTHING = NOTHING,
  forget_messages = forget_messages,
  recall = recall,
  remember = remember,
  reuse_list = reuse_list,
  wanted = wanted,
}

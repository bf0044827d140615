-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Fields that are computed from the lists of a message. Each is declared in OWN_FIELDS of dissector.py.

local Cache, Fields, Lists = require("cache"), require("fields"), require("lists")
local NOTHING, F = Cache.NOTHING, Fields.F
local add, set_generated, set_hidden = TreeItem.add, TreeItem.set_generated, TreeItem.set_hidden

local COMPUTED_FIELDS = {}

-- Defines a field. compute(message, show) must call show(value) for each of its values; nil and false are ignored.
local function computed(name, compute, is_hidden)
  local key = name:gsub("%.", "_")
  COMPUTED_FIELDS[#COMPUTED_FIELDS + 1] = { names = { key }, field = F[key], compute = compute, is_hidden = is_hidden }
end

computed("digest_entries", function(message, show)
  show(Lists.is_complete(message, "digest") and Lists.counted(message, "digest"))
end, true)

computed("node_id", function(message, show)
  local seen = {}
  local function show_once(name)
    if name and not seen[name] then
      seen[name] = true
      show(name)
    end
  end
  show_once(message.source)
  show_once(message.destination)
  for _, generation in ipairs((message.lists.digest or NOTHING).entries or NOTHING) do
    show_once(generation.name)
  end
  for _, name in ipairs((message.lists.delta or NOTHING).sections or NOTHING) do
    show_once(name)
  end
end, true)

local function show_computed(message)
  for _, definition in ipairs(COMPUTED_FIELDS) do
    if Cache.wanted(message, definition.names) then
      local mark = definition.is_hidden and set_hidden or set_generated
      definition.compute(message, function(value)
        if value then
          mark(add(message.root, definition.field, value), true)
        end
      end)
    end
  end
end

return { show_computed = show_computed }

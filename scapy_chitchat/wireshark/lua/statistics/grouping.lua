-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Groups the entries of a statistic by the nodes that they concern. Later frames can reveal who was at an address, so the
-- statistics collect one entry per event, and only group them when the table is written.
--
-- An *entry* has a `frame`, an optional `kind`, and one or both of the speakers `from` and `to`. A *row* has the `entries` with
-- the same kind, the same addresses, and the same owners of those addresses.

local Names = require("names")
local Values = require("values")

local format, concat = string.format, table.concat

local MAX_NAME_LENGTH = 200 -- bytes that a table shows of a node ID, cluster ID or key
local SIDES = { "from", "to" }

-- Joins strings into one table key.
local function key_of(...)
  return concat({ ... }, "\0")
end

-- Returns rows[key], after setting it to `default` if it's missing.
local function row_of(rows, key, default)
  rows[key] = rows[key] or default
  return rows[key]
end

-- Returns a table that gives each string its own number. A key should have that in place of a node ID, which can be 64 KiB long.
local function numbering()
  local count = 0
  return setmetatable({}, {
    __index = function(numbers, text)
      count = count + 1
      numbers[text] = count
      return count
    end,
  })
end

local function label_of(name)
  return Values.printable(name, MAX_NAME_LENGTH)
end

local function group(entries)
  local rows = {}
  local numbers = numbering()
  local labels = Values.memo(label_of)
  for _, entry in ipairs(entries) do
    local key = tostring(entry.kind)
    local owners = {}
    for _, side in ipairs(SIDES) do
      local speaker = entry[side]
      if speaker then
        local name = Names.name_at(speaker, entry.frame) or speaker.address
        owners[side] = { address = speaker.address, name = name, label = labels[name] }
        key = key_of(key, speaker.address, numbers[name])
      end
    end
    local row = row_of(rows, key, { kind = entry.kind, owners = owners, entries = {} })
    table.insert(row.entries, entry)
  end
  return rows
end

-- Returns the set of labels that appear at more than one address. Different names can have the same label once it is shortened.
local function ambiguous_labels(rows)
  local first_address, is_ambiguous = {}, {}
  for _, row in pairs(rows) do
    for _, owner in pairs(row.owners) do
      first_address[owner.label] = first_address[owner.label] or owner.address
      if first_address[owner.label] ~= owner.address then
        is_ambiguous[owner.label] = true
      end
    end
  end
  return is_ambiguous
end

-- Groups entries into rows, and labels each row's `from` and `to`: "alice", or "alice (10.0.0.1:7280)" if alice had several
-- addresses. If `node` is given, only returns the rows from or to that node, whose name may be escaped as it is in the labels.
local function rows_by_node(entries, node)
  local rows = group(entries)
  local is_ambiguous = ambiguous_labels(rows)
  local selected = {}
  for key, row in pairs(rows) do
    for side, owner in pairs(row.owners) do
      local label = owner.label
      row[side] = is_ambiguous[label] and format("%s (%s)", label, owner.address) or label
      if node == owner.name or node == label then
        selected[key] = row
      end
    end
  end
  return node and selected or rows
end

return {
  MAX_NAME_LENGTH = MAX_NAME_LENGTH,
  key_of = key_of,
  numbering = numbering,
  row_of = row_of,
  rows_by_node = rows_by_node,
}

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Formats the statistics as text. The labels form a tree, and each leaf is a row with its numbers:
--
--    Source / Destination   Count  Bytes
--    --------------------   -----  -----
--    alice
--      bob                     12   1480
--      carol                    9   1110

local Widths = require("widths")

local format, gsub, sub, concat = string.format, string.gsub, string.sub, table.concat
local width_of = Widths.width_of

local tables = {}

local WIDTH = 79 -- columns of a terminal
local HANGING_INDENT = string.rep(" ", 9) -- before the rest of a label that is too long for one line

-- Returns the rows as a list, sorted by the given keys. A leading minus, as in "-Count", sorts in descending order.
function tables.sorted(rows, ...)
  local list, order = {}, {}
  for _, row in pairs(rows) do
    list[#list + 1] = row
  end
  for index, column in ipairs({ ... }) do
    local minus, name = string.match(column, "^(%-?)(.*)")
    order[index] = { name = name, is_ascending = minus == "" }
  end
  table.sort(list, function(one, other)
    for _, column in ipairs(order) do
      local a, b = one[column.name], other[column.name]
      if a ~= b then
        return (a < b) == column.is_ascending
      end
    end
    return false
  end)
  return list
end

-- Returns the format for a column: three decimals if any of its numbers has a fraction, and otherwise none.
local function number_format(name, rows)
  for _, row in ipairs(rows) do
    if type(row[name]) == "number" and row[name] ~= math.floor(row[name]) then
      return "%.3f"
    end
  end
  return "%.0f"
end

local function cell_text(value, numbers)
  if type(value) == "number" then
    return format(numbers, value)
  end
  return tostring(value or "") -- a UInt64, or an empty cell
end

-- Returns the numeric part of each line, right-aligned: first the headings, then a rule, and then one line per row.
local function number_lines(columns, rows)
  local lines = {}
  for _, name in ipairs(columns) do
    local numbers = number_format(name, rows)
    local cells = { name, "" }
    local width = #name
    for _, row in ipairs(rows) do
      local cell = cell_text(row[name], numbers)
      table.insert(cells, cell)
      width = math.max(width, #cell)
    end
    cells[2] = string.rep("-", width)
    for index, cell in ipairs(cells) do
      local left = lines[index] and lines[index] .. "  " or " "
      lines[index] = left .. string.rep(" ", width - #cell) .. cell
    end
  end
  return lines
end

local UP_TO_LAST_BREAK = "^(" .. string.rep(".", 20) .. ".*[ :,/])" -- but at least 20 bytes

-- Appends a label, wrapped to `room` columns. Lines break after a space or punctuation if possible.
local function add_wrapped(lines, line, room)
  while width_of(line) > room do
    local head = Widths.head_of(line, room)
    head = string.match(head, UP_TO_LAST_BREAK) or head
    lines[#lines + 1] = gsub(head, " +$", "")
    line = HANGING_INDENT .. sub(line, #head + 1)
  end
  lines[#lines + 1] = line
end

-- For a terminal: the numbers are to the right of a label, or below it if there is no room.
local function add_for_terminal(lines, label, cells)
  if not cells then
    return add_wrapped(lines, label, WIDTH)
  end
  local room = WIDTH - #cells - 1
  label = label or " " .. string.rep("-", room - 1)
  add_wrapped(lines, label, room >= 50 and room or WIDTH) -- a narrower column would break the names of nodes
  if width_of(lines[#lines]) > room then
    lines[#lines + 1] = ""
  end
  lines[#lines] = lines[#lines] .. string.rep(" ", room + 1 - width_of(lines[#lines])) .. cells
end

-- Lua can't read or set the width of a window, so there the numbers come first, which keeps them aligned at any width.
local function add_for_window(lines, label, cells)
  if cells and label then
    label = gsub(label, "^ *", "  ")
  end
  lines[#lines + 1] = (cells or "") .. (label or "")
end

-- Returns a function write(title, heading, columns, rows, labels_of) that formats sorted rows as a table. labels_of(row) returns
-- one label per level of the tree, and `heading` names those levels.
--
-- add_line(lines, label, cells) does the layout. `cells` is nil for an inner node of the tree, and `label` is nil for the rule.
local function writer(add_line)
  return function(title, heading, columns, rows, labels_of)
    if #rows == 0 then
      return title .. ": none\n\n"
    end
    local numbers = number_lines(columns, rows)
    local lines = { title }
    add_line(lines, " " .. heading, numbers[1])
    add_line(lines, nil, numbers[2])

    local above = {} -- the labels of the previous row, which aren't repeated
    for index, row in ipairs(rows) do
      local labels = { labels_of(row) }
      local differs = false
      for level, label in ipairs(labels) do
        local text = label == "" and '""' or Widths.made_visible(label)
        local indented = string.rep(" ", 2 * level - 1) .. text
        differs = differs or label ~= above[level]
        if level == #labels then
          add_line(lines, indented, numbers[index + 2])
        elseif differs then
          add_line(lines, indented)
        end
      end
      above = labels
    end
    return concat(lines, "\n") .. "\n\n"
  end
end

tables.for_terminal, tables.for_window = writer(add_for_terminal), writer(add_for_window)

return tables

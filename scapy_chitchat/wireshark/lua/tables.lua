-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Tables as text: a tree of names, with numbers beside its leaves. A row has its values by the names of the columns.

local byte, format, gsub, sub, concat = string.byte, string.format, string.gsub, string.sub, table.concat

local tables = {}

local WIDTH = 79 -- columns of a terminal
local HANGING_INDENT = string.rep(" ", 9) -- before the rest of a label that is too long for one line

-- The rows as a list, in the order of these columns; one with a minus has its largest first.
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

-- How the numbers of a column are written: all with three decimals where one has any.
local function number_format(name, rows)
  for _, row in ipairs(rows) do
    if type(row[name]) == "number" and row[name] ~= math.floor(row[name]) then
      return "%.3f"
    end
  end
  return "%.0f"
end

-- The lines with the numbers: the heading, a rule, and one for each row.
local function number_lines(columns, rows)
  local lines = {}
  for _, name in ipairs(columns) do
    local texts, widest, numbers = { name, "" }, #name, number_format(name, rows)
    for index, row in ipairs(rows) do
      texts[index + 2] = type(row[name]) == "number" and format(numbers, row[name]) or tostring(row[name] or "")
      widest = math.max(widest, #texts[index + 2])
    end
    texts[2] = string.rep("-", widest)
    for line, text in ipairs(texts) do
      lines[line] = (lines[line] and lines[line] .. "  " or " ") .. string.rep(" ", widest - #text) .. text
    end
  end
  return lines
end

-- Writes other characters as \u{e9}: their width depends on the font, and would shift the columns.
local function ascii(text)
  return (gsub(text, "[\192-\255][\128-\191]*", function(character)
    local code = byte(character) % 2 ^ (7 - #character)
    for index = 2, #character do
      code = code * 64 + byte(character, index) % 64
    end
    return format("\\u{%x}", code)
  end))
end

-- Adds a label to the lines. One that is too long is broken behind a space or punctuation, if there is any.
local function add_wrapped(lines, line, room)
  while #line > room do
    local head = sub(line, 1, room)
    head = string.match(head, "^(" .. string.rep(".", 20) .. ".*[ :,/])") or head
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
  if #lines[#lines] > room then
    lines[#lines + 1] = ""
  end
  lines[#lines] = lines[#lines] .. string.rep(" ", room + 1 - #lines[#lines]) .. cells
end

-- For a window, whose width Lua can neither read nor set: the numbers come first, so they are aligned at any width.
local function add_for_window(lines, label, cells)
  lines[#lines + 1] = (cells or "") .. (cells and label and gsub(label, "^ *", "  ") or label or "")
end

-- Gives a function that writes sorted rows as a tree below a title. Its `path` gives the labels of a row, one for each level,
-- and `heading` names the levels. `add_line` gets no cells for a branch of the tree, and no label for the rule.
local function writer(add_line)
  return function(title, heading, columns, rows, path)
    if #rows == 0 then
      return title .. ": none\n\n"
    end
    local numbers, lines, above = number_lines(columns, rows), { title }, {}
    add_line(lines, " " .. heading, numbers[1])
    add_line(lines, nil, numbers[2])
    for index, row in ipairs(rows) do
      local labels, differs = { path(row) }, false
      for level, label in ipairs(labels) do
        local indented = string.rep(" ", 2 * level - 1) .. (label == "" and '""' or ascii(label))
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

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Lists of items, each item in a branch of its own.
--
-- A list has a name, a key in F, `fields` (all that are shown in it), `counted` (the kinds that its line counts), and either
-- `only`, the kind of all its items, or `by_tag`, the kinds by their first byte. A kind has a name, a key, `dissect`, `size`
-- (in items of the tree), a noun for counting, `since` if older protocol versions lack it, and `opens` if the items behind it
-- belong to its section.
--
-- What was read of a list is in message.lists under its name, and in reader.list: `total`, the count of each kind, `stop`
-- (its end in the message), `is_complete`, and what the checks of its items note. A check may leave a function `words` for
-- the list's line.

local Cache, Constants, Fields, Findings = require("cache"), require("constants"), require("fields"), require("findings")
local Protocol, Values = require("protocol"), require("values")
local NOTHING, F, PREFS = Cache.NOTHING, Fields.F, Protocol.PREFS
local byte, format, concat, add, set_hidden = string.byte, string.format, table.concat, TreeItem.add, TreeItem.set_hidden
local range = Tvb.range

-- By the name of a list of one kind: a function that may know the items without reading them. It gives the offset behind them.
local SHORTCUTS = {}

-- A branch from here to the end of the bytes, if it is wanted.
local function open_branch(reader, at, tree, key, show)
  return show[key] and add(tree, F[key], range(reader.tvb, at, reader.stop - at))
end

local set_len = TreeItem.set_len -- Wireshark 4.0 ignores it where the tree is not visible

-- Shows the bytes from reader.at, which could not be read.
local function show_rest(reader, tree)
  if reader.at < reader.stop and tree then
    add(tree, F.malformed_load, range(reader.tvb, reader.at, reader.stop - reader.at))
  end
  reader.at = reader.stop
end

-- Gives the item's branch, and what its function returns. Where it breaks off, the rest is shown behind it.
local function read_item(reader, start, tree, kind, show)
  local branch = open_branch(reader, start, tree, kind.key, show)
  local at, block_type, data_at, size = kind.dissect(reader, start, branch or tree, show)
  if branch then
    set_len(branch, (at or reader.at) - start)
  end
  if not at then
    if branch and reader.at == start then
      set_hidden(branch, true)
    end
    show_rest(reader, tree)
  end
  return branch, at, block_type, data_at, size
end

local function refuse_tag(reader, at, tree, list, why)
  local names = {}
  for tag, kind in pairs(list.by_tag) do
    names[tag] = kind.name
  end
  Findings.break_off(reader, at, tree, list.refused_as, why or Findings.describe_unknown(reader, at, "tag", names))
  show_rest(reader, tree)
end

-- "10 nodes, 57 keys"
local function count_text(list, counts, is_section)
  local words = {}
  for _, kind in ipairs(list.counted) do
    words[#words + 1] = not (is_section and kind.opens) and Values.plural(counts[kind] or 0, kind.noun) or nil
  end
  return concat(words, ", ")
end

-- A section has its `branch`, its `start`, and the count of each kind. The check of its first item may leave reader.flag.
local function close_section(reader, at, list, section)
  if section.branch then
    set_len(section.branch, at - section.start)
  end
  if reader.message.visible and #list.counted > 1 then
    section.branch:append_text(", " .. count_text(list, section, true) .. (reader.flag or ""))
  end
  reader.flag, reader.section = nil, nil
end

-- A message may take PREFS.tree_items items of the tree. All count, shown or not, so that each pass has the same finding.
-- A filter asks for few of them, and so may go further. Gives the new room, and whether nothing more is to be shown.
local function run_out_of_room(message, branch)
  local is_first = not message.is_over_limit
  if is_first then
    message.is_over_limit, message.remarks = true, message.remarks or {} -- with remarks, it is not remembered
    Findings.report(message, { code = "tree-limit", item = branch, detail = format("more than %d items", PREFS.tree_items) })
  end
  if is_first and not message.visible then
    return PREFS.tree_items * Constants.MORE_FOR_FILTERS, false
  end
  return -1, true
end

local function read_each_item(reader, at, branch, list, count, show)
  local message, bytes, stop, read = reader.message, reader.bytes, reader.stop, reader.list
  local tree, section, is_full = branch, nil, false
  while at and (count and read.total < count or not count and at < stop) do
    local start, kind, item = at, list.only or list.by_tag[byte(bytes, at + 1)], nil
    if section and kind and kind.opens then
      tree, section = branch, close_section(reader, at, list, section)
    end
    if kind and kind.since and message.values.version < kind.since then
      at = refuse_tag(reader, at, tree, list, format("tag %d needs version %d", byte(bytes, at + 1), kind.since))
    elseif kind then
      item, at = read_item(reader, at, tree, kind, show)
    else
      at = refuse_tag(reader, at, tree, list)
    end
    if at then
      read.total, read[kind], message.items_left = read.total + 1, (read[kind] or 0) + 1, message.items_left - kind.size
      if tree and kind.opens then
        tree, section = item or tree, { branch = item, start = start }
      elseif section then
        section[kind] = (section[kind] or 0) + 1
      end
      if message.items_left < 0 and not is_full then
        message.items_left, is_full = run_out_of_room(message, branch)
        if is_full then
          tree, show, section = nil, NOTHING, section and close_section(reader, at, list, section)
        end
      end
    end
  end
  if section then
    close_section(reader, at or stop, list, section)
  end
  return at
end

-- Reads `count` items, or items to the end, and notes them in `read`.
local function read_list(reader, start, tree, list, count, show, read)
  local outer_list, outer_section = reader.list, reader.section
  reader.list, reader.section, read.total = read, nil, 0
  local branch = show and open_branch(reader, start, tree, list.key, show)
  local at = not show and SHORTCUTS[list.name] and SHORTCUTS[list.name](reader, start, count)
  if at then
    read[list.only], reader.message.items_left = read.total, reader.message.items_left - read.total * list.only.size
  else
    at = read_each_item(reader, start, show and (branch or tree), list, count, show or NOTHING)
  end
  reader.list, reader.section = outer_list, outer_section
  if branch then
    set_len(branch, (at or reader.stop) - start)
    if reader.message.visible and #list.counted > 0 then
      branch:append_text(" (" .. (read.describe and read:describe() or count_text(list, read)) .. ")")
    end
  end
  return at
end

-- Reads a list that stands in the message itself, or in an item.
local function read_items(reader, start, tree, list, count)
  local message = reader.message
  local show = tree and Cache.wanted(message, list.fields)
  if reader.list then
    return read_list(reader, start, tree, list, count, show, {})
  end
  local stop = not show and Cache.skip(message, list.name)
  if not stop then
    local read = { total = nil, stop = nil, is_complete = nil, entries = nil, bytes = nil } -- to grow is slow
    stop = read_list(reader, start, tree, list, count, show, read)
    message.lists[list.name], read.stop, read.is_complete = read, stop, stop ~= nil
  end
  return stop
end

-- Whether all items of a list were read, so that counted() is their number.
local function is_complete(message, name)
  return message.lists[name] and message.lists[name].is_complete
end

-- How many items of a list, or of one kind in it, were read; nil when the list was not read at all.
local function counted(message, name, kind_name)
  local read = message.lists[name]
  for kind, number in pairs(kind_name and read or NOTHING) do
    if type(kind) == "table" and kind.name == kind_name then
      return number
    end
  end
  return read and read.total and (kind_name and 0 or read.total)
end

return {
  open_branch = open_branch, show_rest = show_rest, read_item = read_item, read_list = read_list, read_items = read_items,
  is_complete = is_complete, counted = counted, SHORTCUTS = SHORTCUTS, set_len = set_len,
}

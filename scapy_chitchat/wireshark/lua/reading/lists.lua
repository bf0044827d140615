-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Reads a list of items, such as the entries of a digest or the operations of a delta, and gives each item its own subtree.
--
-- The generated code describes each *list* in LISTS:
--
--   name, key       its name, and its key in F
--   fields          the keys of all the fields that can appear in it
--   only, by_tag    either the one kind of item that it holds, or the kinds by their first byte
--   counted         the kinds that its label counts, as in "10 nodes, 57 keys"
--   refused_as      the finding code for an unknown tag
--
-- It describes each *kind* of item in KINDS:
--
--   name, key, noun   its name, its key in F, and the word for counting it
--   dissect           the function that reads one
--   size              how many tree items it takes
--   since             the first protocol version that has it, unless all do
--   opens             true if it opens a *section*: the items after it go into its subtree, up to the next one that opens
--
-- Reading a list produces a *result*, which is reader.list at the time and message.lists[name] afterwards. It has the `total`
-- number of items, the number of each kind as result[kind], the offset `stop` after the list, and `is_complete`. checks.lua adds
-- more, and may set `describe` to a function that replaces the counts in the label.

local Cache = require("cache")
local Constants = require("constants")
local Fields = require("fields")
local Findings = require("findings")
local Protocol = require("protocol")
local Values = require("values")

local floor, byte, format, concat = math.floor, string.byte, string.format, table.concat
local add, set_hidden, range = TreeItem.add, TreeItem.set_hidden, Tvb.range
local set_len = TreeItem.set_len -- Wireshark 4.0 ignores this if the tree isn't visible
local NOTHING, F, PREFS = Cache.NOTHING, Fields.F, Protocol.PREFS

-- By list name: a function that may recognize the items without reading them, and then returns the offset after them. This only
-- works for lists with one kind of item. See shortcut.lua.
local SHORTCUTS = {}

-- Adds a subtree if `show` asks for it. It covers all the remaining bytes until the caller knows its real length.
local function open_branch(reader, at, tree, key, show)
  return show[key] and add(tree, F[key], range(reader.tvb, at, reader.stop - at))
end

-- Shows the bytes from reader.at onwards as undecoded.
local function show_rest(reader, tree)
  if reader.at < reader.stop and tree then
    add(tree, F.malformed_load, range(reader.tvb, reader.at, reader.stop - reader.at))
  end
  reader.at = reader.stop
end

-- Reads one item. Returns its subtree and the offset after it, which is nil if it's broken. For a block (stream.lua), also
-- returns its type and the offset and size of its data.
local function read_item(reader, start, tree, kind, show)
  local branch = open_branch(reader, start, tree, kind.key, show)
  local at, block_type, data_at, size = kind.dissect(reader, start, branch or tree, show)
  if branch then
    set_len(branch, (at or reader.at) - start)
  end
  if not at then
    if branch and reader.at == start then
      set_hidden(branch, true) -- it would be empty
    end
    show_rest(reader, tree)
  end
  return branch, at, block_type, data_at, size
end

-- Gives up on a list at a tag that is unknown, or whose `kind` is too new for the message's version.
local function break_at_tag(reader, at, tree, list, kind)
  local detail
  if kind then
    detail = format("tag %d needs version %d", byte(reader.bytes, at + 1), kind.since)
  else
    local names = {}
    for tag, known_kind in pairs(list.by_tag) do
      names[tag] = known_kind.name
    end
    detail = Findings.describe_unknown(reader, at, "tag", names)
  end
  Findings.break_off(reader, at, tree, list.refused_as, detail)
  show_rest(reader, tree)
end

-- Returns "10 nodes, 57 keys", or just "57 keys" for a section.
local function count_text(list, counts, is_section)
  local parts = {}
  for _, kind in ipairs(list.counted) do
    if not (is_section and kind.opens) then
      parts[#parts + 1] = Values.plural(counts[kind] or 0, kind.noun)
    end
  end
  return concat(parts, ", ")
end

-- Sets the final length and label of a section's subtree. `section` has its `branch`, its `start` and the number of each kind.
local function close_section(reader, at, list, section)
  if section.branch then
    set_len(section.branch, at - section.start)
  end
  if reader.message.visible and #list.counted > 1 then
    local flag = reader.flag or "" -- such as " [Reset]", from checks.lua
    section.branch:append_text(", " .. count_text(list, section, true) .. flag)
  end
  reader.flag, reader.section = nil, nil
end

-- Handles a message that has used up its budget of PREFS.tree_items. Returns true if we have to stop adding items.
--
-- Items count against the budget whether they are shown or not, so that every pass reports the same finding. But a filter only
-- needs a few fields of each item, so an invisible tree gets one extension.
local function handle_exhausted_budget(message, branch)
  if message.is_over_limit then
    return true
  end
  message.is_over_limit = true
  message.remarks = message.remarks or {} -- keeps it out of the cache
  Findings.report(message, { code = "tree-limit", item = branch, detail = format("more than %d items", PREFS.tree_items) })
  if message.visible then
    return true
  end
  message.items_left = PREFS.tree_items * Constants.MORE_FOR_FILTERS
  return false
end

-- Reads `count` items, or up to the end of the bytes if `count` is nil. Returns the offset after them, or nil if one is broken.
local function read_each_item(reader, at, list_tree, list, count, show)
  local message, bytes, stop, result = reader.message, reader.bytes, reader.stop, reader.list
  local tree = list_tree -- where the next item goes: the list's subtree, or the open section's
  local section
  local is_full = false
  local heading_cost = 0 -- in tree items; the items of a section repeat values from its heading, which may be long

  while (count and result.total < count) or (not count and at < stop) do
    local start = at
    local kind = list.only or list.by_tag[byte(bytes, at + 1)]
    if section and kind and kind.opens then
      close_section(reader, at, list, section)
      tree, section = list_tree, nil
    end

    if not kind or (kind.since and message.values.version < kind.since) then
      break_at_tag(reader, at, tree, list, kind)
      at = nil
      break
    end
    local branch
    branch, at = read_item(reader, at, tree, kind, show)
    if not at then
      break
    end

    result.total = result.total + 1
    result[kind] = (result[kind] or 0) + 1
    if tree and kind.opens then
      section = { branch = branch, start = start }
      tree = branch or tree
    elseif section then
      section[kind] = (section[kind] or 0) + 1
    end

    if kind.opens then
      heading_cost = floor((at - start) / Constants.BYTES_PER_ITEM)
    end
    message.items_left = message.items_left - kind.size - heading_cost
    if message.items_left < 0 and not is_full then
      is_full = handle_exhausted_budget(message, list_tree)
      if is_full then -- keep reading for the sake of the checks, but show nothing more
        if section then
          close_section(reader, at, list, section)
        end
        tree, section, show = nil, nil, NOTHING
      end
    end
  end

  if section then
    close_section(reader, at or stop, list, section)
  end
  return at
end

-- Returns the offset after a list if its shortcut recognizes it, and otherwise nil.
local function try_shortcut(reader, start, list, count)
  local shortcut = SHORTCUTS[list.name]
  local at = shortcut and shortcut(reader, start, count)
  if at then
    local message, result = reader.message, reader.list
    result[list.only] = result.total
    message.items_left = message.items_left - result.total * list.only.size
  end
  return at
end

-- Reads a list into `result`, and returns the offset after it or nil. `show` is false if none of its fields are wanted.
local function read_list(reader, start, tree, list, count, show, result)
  local outer_list, outer_section = reader.list, reader.section -- lists can be nested
  reader.list, reader.section = result, nil
  result.total = 0

  local at, branch
  if show then
    branch = open_branch(reader, start, tree, list.key, show)
    at = read_each_item(reader, start, branch or tree, list, count, show)
  else
    at = try_shortcut(reader, start, list, count) or read_each_item(reader, start, nil, list, count, NOTHING)
  end
  reader.list, reader.section = outer_list, outer_section

  if branch then
    set_len(branch, (at or reader.stop) - start)
    if reader.message.visible and #list.counted > 0 then
      local counts = result.describe and result:describe() or count_text(list, result)
      branch:append_text(" (" .. counts .. ")")
    end
  end
  return at
end

-- Reads a list that is directly in the message or in an item, rather than in a stream. Returns the offset after it, or nil.
local function read_items(reader, start, tree, list, count)
  local message = reader.message
  local show = tree and Cache.wanted(message, list.fields)
  local is_nested = reader.list ~= nil
  if is_nested then
    return read_list(reader, start, tree, list, count, show, {})
  end
  if not show then
    local cached_stop = Cache.reuse_list(message, list.name)
    if cached_stop then
      return cached_stop
    end
  end

  -- The nil fields make Lua allocate their slots now, which is faster than growing the table later.
  local result = { total = nil, stop = nil, is_complete = nil, entries = nil, bytes = nil }
  local stop = read_list(reader, start, tree, list, count, show, result)
  result.stop = stop
  result.is_complete = stop ~= nil
  message.lists[list.name] = result
  return stop
end

-- Whether a list was read to the end, so that counted() is its real length.
local function is_complete(message, name)
  return message.lists[name] and message.lists[name].is_complete
end

-- Returns how many items of a list were read, or how many of the kind `kind_name`. Returns nil if the list wasn't read at all.
local function counted(message, name, kind_name)
  local result = message.lists[name]
  if not (result and result.total) then
    return nil
  elseif not kind_name then
    return result.total
  end
  for key, number in pairs(result) do
    local is_kind = type(key) == "table"
    if is_kind and key.name == kind_name then
      return number
    end
  end
  return 0
end

return {
  SHORTCUTS = SHORTCUTS,
  counted = counted,
  is_complete = is_complete,
  open_branch = open_branch,
  read_item = read_item,
  read_items = read_items,
  read_list = read_list,
  set_len = set_len,
  show_rest = show_rest,
}

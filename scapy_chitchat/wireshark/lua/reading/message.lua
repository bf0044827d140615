-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Reads one message: its header, its body and any trailing bytes. The result is the `message` table that most modules work on:
--
--   bytes, pinfo, frame     the message as a string, Wireshark's packet info, and the frame number
--   parent, root            the tree that Wireshark gave us, and our own item in it
--   visited                 the first pass is over
--   visible                 someone will see the tree, so it needs labels
--   wants_fields            the tree is visible, or a filter, column or tap needs some of our fields
--   is_captured_short       the snap length has truncated the packet
--   values, lists           the message's own fields by name, and the result of reading each list (lists.lua)
--   is_whole                it was just read to the end without errors
--   cached                  what cache.lua has for a recent message with the same bytes
--   error_code, refusals    the first error in it, and the number of errors (findings.lua)
--   remarks                 the findings that are being held back. A message that has this table is never cached.
--   flags, flag_counts      the tags at the start of the Info column, and how many nodes each was reported for
--   items_left              what remains of its budget of tree items; `is_over_limit` once that has run out (lists.lua)
--   exchange                the Exchange subtree, which exchange.lua fills in
--   source, destination     the node IDs of its sender and receiver, if they are known
--   description             its summary for the Info column

local Cache, Constants, Fields, Findings = require("cache"), require("constants"), require("fields"), require("findings")
local Layers, Lists, Protocol = require("layers"), require("lists"), require("protocol")
local NOTHING, F, PROTOCOL, BODIES = Cache.NOTHING, Fields.F, Fields.PROTOCOL, Layers.BODIES
local DISSECT_HEADER, PREFS = Layers.DISSECT_HEADER, Protocol.PREFS
local format, sub, add, referenced = string.format, string.sub, TreeItem.add, TreeItem.referenced
local set_generated, range, reported_len = TreeItem.set_generated, Tvb.range, Tvb.reported_len

local handle -- caches PROTOCOL.dissector, which is slow to read
local MESSAGE = {} -- reused for every message because a table this big is slow to create, so don't keep a reference to it

-- Clears the fields that read_message() doesn't always overwrite.
local function clear(message)
  message.error_code, message.remarks, message.flag_counts = nil, nil, nil -- findings.lua
  message.source, message.destination = nil, nil -- exchange.lua
  message.is_whole, message.is_over_limit, message.exchange = nil, nil, nil
end

-- Reads the header and the body. Returns the offset after them, or nil if the rest can't be read.
local function read_layers(reader, tree)
  local message = reader.message
  local show = Cache.wanted(message, Constants.MESSAGE_FIELDS) or NOTHING
  local at = DISSECT_HEADER(reader, 0, tree, show)
  if not at or message.error_code then
    reader.at = at or reader.at
    return nil
  end
  if F.exchange and message.wants_fields and not message.pinfo.in_error_pkt then
    -- This subtree is filled in last, but it has to be added now to appear above the body.
    message.exchange = set_generated(add(tree, F.exchange, range(reader.tvb, 0, 0)), true)
  end
  local body = BODIES[message.values[Constants.SELECTOR]]
  if body then
    return body(reader, at, tree, show)
  end
  return at
end

local function remark_on_trailing_bytes(message, tvb, at)
  local bytes = message.bytes
  local rest = add(message.root, F.trailing_data, range(tvb, at, #bytes - at))
  local is_repeated = at >= 3 and sub(bytes, at + 1, at + 2) == sub(bytes, 1, 2)
  local hint = is_repeated and "; they look like another message, so Linux may have coalesced datagrams (GRO)" or ""
  Findings.remark(message, "trailing-bytes", rest, "bytes: %d%s", #bytes - at, hint)
end

local function start_message(bytes, tvb, pinfo, tree)
  local message = MESSAGE
  clear(message)
  message.bytes, message.pinfo, message.parent = bytes, pinfo, tree
  message.frame, message.visited, message.visible = pinfo.number, pinfo.visited, tree.visible
  handle = handle or PROTOCOL.dissector
  message.wants_fields = message.visible or referenced(tree, handle)
  if message.wants_fields then
    message.root = add(tree, PROTOCOL, range(tvb, 0, #bytes))
  else
    -- In Wireshark 4.0, `-z io,phs` needs our item without asking for it. It doesn't need the range, which is slow to create.
    message.root = add(tree, PROTOCOL)
  end
  message.is_captured_short = reported_len(tvb) > #bytes
  message.items_left = PREFS.tree_items
  message.refusals = 0
  message.flags = ""
  message.cached = Cache.recall(bytes)
  return message
end

-- Reads as much of a message as possible, and returns its table.
local function read_message(bytes, tvb, pinfo, tree)
  local message = start_message(bytes, tvb, pinfo, tree)
  local size = #bytes
  if message.cached and not message.wants_fields then
    message.values, message.lists = message.cached.values, message.cached.lists
  else
    message.values, message.lists = {}, {}
    local reader = { message = message, bytes = bytes, tvb = tvb, stop = size }
    local root = message.wants_fields and message.root
    local at = read_layers(reader, root)
    message.is_whole = at and not message.error_code
    if not at then
      Lists.show_rest(reader, root)
    elseif at < size then
      remark_on_trailing_bytes(message, tvb, at)
    end
  end
  if message.is_captured_short and message.error_code ~= "cut" then
    Findings.report(message, { code = "cut", detail = format("%d bytes were captured", size) })
  end
  return message
end

return { read_message = read_message }

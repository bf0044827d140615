-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- A whole message: its header, its body, and what follows them.

local Cache, Constants, Fields, Findings = require("cache"), require("constants"), require("fields"), require("findings")
local Layers, Lists, Protocol = require("layers"), require("lists"), require("protocol")
local NOTHING, F, PROTOCOL, BODIES = Cache.NOTHING, Fields.F, Fields.PROTOCOL, Layers.BODIES
local DISSECT_HEADER, PREFS = Layers.DISSECT_HEADER, Protocol.PREFS
local format, sub, add, referenced = string.format, string.sub, TreeItem.add, TreeItem.referenced
local set_generated, range, reported_len = TreeItem.set_generated, Tvb.range, Tvb.reported_len

local handle -- PROTOCOL.dissector, which is slow to read
local MESSAGE = {} -- one table serves for all messages, so nothing may keep it: a new one of this size is slow to make

-- Removes each field that only some messages get.
local function clear(message)
  message.error_code, message.remarks, message.flag_counts = nil, nil, nil -- findings.lua
  message.source, message.destination = nil, nil -- conversation.lua
  message.is_whole, message.is_over_limit, message.exchange = nil, nil, nil
end

local function read_layers(reader, tree)
  local message = reader.message
  local show = Cache.wanted(message, Constants.MESSAGE_FIELDS) or NOTHING
  local at = DISSECT_HEADER(reader, 0, tree, show)
  if not at or message.error_code then
    reader.at = at or reader.at
    return nil
  elseif F.exchange and message.wants_fields and not message.pinfo.in_error_pkt then -- filled in at the end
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

-- Gives the message in `bytes`, as far as it can be read. `is_whole`: a node would have read it to its end.
local function read_message(bytes, tvb, pinfo, tree)
  local size, visible = #bytes, tree.visible
  handle = handle or PROTOCOL.dissector
  local message, wants_fields = MESSAGE, visible or referenced(tree, handle) -- whether any field is going to be looked at
  clear(message)
  message.bytes, message.pinfo, message.frame, message.visited = bytes, pinfo, pinfo.number, pinfo.visited
  -- in Wireshark 4.0, `-z io,phs` needs the protocol's item without asking for it. It needs no range, which is slow to make
  message.parent, message.root = tree, wants_fields and add(tree, PROTOCOL, range(tvb, 0, size)) or add(tree, PROTOCOL)
  message.visible, message.wants_fields, message.is_captured_short = visible, wants_fields, reported_len(tvb) > size
  message.items_left, message.refusals, message.flags = PREFS.tree_items, 0, ""
  message.cached = Cache.recall(bytes)
  if message.cached and not wants_fields then
    message.values, message.lists = message.cached.values, message.cached.lists
  else
    message.values, message.lists = {}, {}
    local reader, root = { message = message, bytes = bytes, tvb = tvb, stop = size }, message.wants_fields and message.root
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

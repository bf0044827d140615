-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Reads a compressed stream: a series of blocks that together hold a list of items.
--
-- An item can straddle two blocks, so this takes two steps. read_blocks() shows the blocks where they are in the message, and
-- collects their decompressed *contents*. read_contents() then joins those into a data source of their own, such as
-- "Decompressed delta", and reads the items from there. The contents are a list of strings, with these extra fields:
--
--   list, show           the list (lists.lua) that they hold, and which of its fields are wanted
--   branch, refused_as   the subtree and the code for a finding about a block
--   size                 their total length
--   start, stop          the offsets around the blocks; `stop` is nil if the message breaks off before the closing one
--   is_compressed        at least one block was compressed
--   is_cut_short         a block was corrupt or went over the size limit, so the rest were skipped
--   source               if there is only one block: a range that already has its content

local Cache = require("cache")
local Constants = require("constants")
local Decompression = require("decompression")
local Findings = require("findings")
local Lists = require("lists")
local Protocol = require("protocol")

local byte, format, sub, concat, range = string.byte, string.format, string.sub, table.concat, Tvb.range
local NOTHING, PREFS = Cache.NOTHING, Protocol.PREFS

PREFS.decompress = Pref.bool("Decompress streams", true, "Show the contents of compressed blocks")
PREFS.stream_limit = Pref.uint(
  "Decompressed size limit (KiB)",
  Constants.STREAM_LIMIT,
  "The maximum amount to decompress from one digest or delta. The rest is skipped"
)

local EMPTY_RESULT = { total = 0, is_complete = true }

-- Appends one block's content, as far as it fits within the size limit.
local function append_content(message, contents, content, source)
  local limit = PREFS.stream_limit * 1024
  if contents.size + #content > limit then
    contents.is_cut_short = true
    content = sub(content, 1, limit - contents.size)
    source = nil
    local detail = format("%s holds more than %d bytes, so the rest was not decoded", contents.list.name, limit)
    Findings.refuse(message, "stream-limit", contents.branch, detail)
  end
  contents[#contents + 1] = content
  contents.size = contents.size + #content
  contents.source = #contents == 1 and source or nil
end

local function append_raw_block(reader, contents, data_at, size)
  local source
  if contents.show and size > 0 then
    source = range(reader.tvb, data_at, size) -- so that its items can be shown in the message itself
  end
  append_content(reader.message, contents, sub(reader.bytes, data_at + 1, data_at + size), source)
end

local function append_compressed_block(reader, contents, data_at, size, block_item, block_at, is_only_block)
  local message, name = reader.message, contents.list.name
  local data = sub(reader.bytes, data_at + 1, data_at + size)
  local span = range(reader.tvb, data_at, size)
  local content, source, reason = Decompression.decompress(data, span, "Decompressed " .. name, message.visible, is_only_block)
  contents.is_compressed = true
  if not content then
    contents.is_cut_short = true
    local code = Decompression.has_legacy_frame(data) and "legacy-zstd" or contents.refused_as
    Findings.refuse(message, code, contents.branch, format("%s: %s (block at byte %d)", name, reason, block_at))
    return
  end
  if message.visible then
    block_item:append_text(format(", %d decompressed", #content))
  end
  append_content(message, contents, content, source)
end

-- Returns the offset after the closing block, or nil if the message breaks off first.
local function read_each_block(reader, at, tree, blocks, show, contents)
  while true do
    local block_item, stop, block_type, data_at, size = Lists.read_item(reader, at, tree, blocks.only, show)
    if not stop or block_type == blocks.last then
      return stop
    end
    if PREFS.decompress and not contents.is_cut_short then
      if block_type == blocks.compressed then
        local is_only_block = #contents == 0 and byte(reader.bytes, stop + 1) == blocks.last
        append_compressed_block(reader, contents, data_at, size, block_item, at, is_only_block)
      else
        append_raw_block(reader, contents, data_at, size)
      end
    end
    at = stop
  end
end

local function data_source(contents, bytes)
  if contents.source then
    return contents.source:tvb()
  end
  local prefix = contents.is_compressed and "Decompressed " or "Reassembled "
  return ByteArray.new(bytes, true):tvb(prefix .. contents.list.name)
end

-- Reads the items in a stream. A broken item only ends the stream, and the rest of the message can still be read.
local function read_contents(reader, tree, contents)
  local message, list = reader.message, contents.list
  if not list then
    return -- read_blocks() has already provided the result
  end
  local result = { start = contents.start, stop = contents.stop }
  message.lists[list.name] = result
  if not PREFS.decompress then
    return
  end

  local bytes = #contents == 1 and contents[1] or concat(contents)
  local at = 0
  result.total = 0
  if #bytes > 0 then
    local tvb = contents.show and data_source(contents, bytes)
    local stream_reader = { message = message, bytes = bytes, tvb = tvb, stop = #bytes, stream = list.name }
    at = Lists.read_list(stream_reader, 0, tree, list, nil, contents.show, result)
  end
  result.is_complete = at and contents.stop and not contents.is_cut_short
end

-- Reads the blocks of a stream. Returns the offset after them or nil, and their contents. `blocks` is a list (lists.lua) that
-- also has `holds`, the list inside the stream, and the block types `last` and `compressed`.
local function read_blocks(reader, start, tree, blocks)
  local message, list = reader.message, blocks.holds
  local is_empty = byte(reader.bytes, start + 1) == blocks.last
  local show_blocks = tree and Cache.wanted(message, blocks.fields)
  if is_empty and not show_blocks and PREFS.decompress then -- a fast path, since most deltas are empty
    message.lists[list.name] = EMPTY_RESULT
    return start + 1, NOTHING
  end

  local show_items = tree and not is_empty and Cache.wanted(message, list.fields)
  local is_nested = reader.list ~= nil
  if not (show_blocks or show_items or is_nested) then
    local cached_stop = Cache.reuse_list(message, list.name)
    if cached_stop then
      return cached_stop, NOTHING
    end
  end

  local branch = show_blocks and Lists.open_branch(reader, start, tree, blocks.key, show_blocks)
  local blocks_tree = show_blocks and (branch or tree)
  local contents = { list = list, refused_as = blocks.refused_as, start = start, size = 0, show = show_items, branch = branch }
  contents.stop = read_each_block(reader, start, blocks_tree, blocks, show_blocks or NOTHING, contents)
  if branch then
    Lists.set_len(branch, (contents.stop or reader.stop) - start)
  end
  if not contents.stop then
    read_contents(reader, tree, contents) -- our caller gives up now, so show the items that we have
  end
  return contents.stop, contents
end

return { read_blocks = read_blocks, read_contents = read_contents }

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Compressed streams: blocks on the wire, and the items that they hold.
--
-- The blocks stay where they are in the message. What they hold, decompressed and put together, becomes a data source of
-- its own, named after the list; items are read there, so that an item may straddle blocks.

local decompress

do
  local MAX_BLOCK_OUTPUT = 65535 -- the most bytes that a reader lets one compressed block grow to

  -- Wireshark's own zstd is thirty times as fast as Lua's, but it is a streaming decoder: it takes what a node refuses
  -- (a frame without its end, an output of megabytes) and refuses what a node takes (windows over 128 MiB). So it is asked
  -- only about frames of the one shape that nodes write, about which both agree: a single segment, its size in one or two
  -- bytes, no checksum, one compressed block that ends with the data. Gives the size of the content, or nil.
  local function plain_frame_size(data)
    local a, b, c, d, descriptor, low, high = byte(data, 1, 7)
    if not high or a ~= 40 or b ~= 181 or c ~= 47 or d ~= 253 then
      return nil
    end
    local size, block_at
    if descriptor == 32 then
      size, block_at = low, 7
    elseif descriptor == 96 then
      size, block_at = low + high * 256 + 256, 8
    else
      return nil
    end
    local header_low, header_middle, header_high = byte(data, block_at, block_at + 2)
    if not header_high or size > MAX_BLOCK_OUTPUT then
      return nil
    end
    local header = header_low + header_middle * 256 + header_high * 65536
    local is_last_compressed = header % 8 == 5
    local ends_with_data = block_at + 2 + (header - header % 8) / 8 == #data
    return is_last_compressed and ends_with_data and size or nil
  end

  -- Wireshark's decoder where it has one (4.4 and newer, when built with zstd). A build without has the method all the same,
  -- which raises an error when called.
  local has_native, native = pcall(function()
    return TvbRange.uncompress_zstd
  end)
  native = has_native and native or nil

  -- What blocks held, by their bytes: a node sends one Syn to several others, and each new filter reads every frame again.
  -- There are two halves: when the newer is full it becomes the older, and what the older had is forgotten.
  local MOST_KEPT = 32 * 1024 * 1024 -- bytes in each half
  local newer, older, newer_size = {}, {}, 0

  local function keep(data, content)
    newer_size = newer_size + #data + #content
    if newer_size > MOST_KEPT then
      newer, older, newer_size = {}, newer, #data + #content
    end
    newer[data] = content
  end

  local function kept(data)
    local content = newer[data]
    if not content and older[data] then
      content = older[data]
      keep(data, content)
    end
    return content
  end

  -- Frames of zstd before 0.8, which a node reads as well: by their magic numbers.
  local LEGACY_FRAME = "[\30\34-\39]\181\47\253"

  -- What a compressed block holds: a string, and the range of a data source where Wireshark made one; or nil, a reason, and
  -- what that is called where it is no fault of the block's. Wireshark's decoder adds a tab named `name` to a visible
  -- frame, so it is used there only for the sole block of a stream.
  function decompress(data, span, name, visible, is_sole)
    local content = not (native and visible and is_sole) and kept(data)
    if content then
      return content
    end
    local size = native and (is_sole or not visible) and plain_frame_size(data)
    if size then
      local worked, source = pcall(native, span, name)
      if not worked then
        native = nil
      elseif source and source:len() == size then
        content = source:raw()
        keep(data, content)
        return content, source
      end
    end
    local reason
    content, reason = zstd.decompress(data, MAX_BLOCK_OUTPUT)
    if content then
      keep(data, content)
      return content
    end
    return nil, reason, find(data, LEGACY_FRAME) and "legacy-zstd" or nil
  end
end

-- Adds the bytes that a block holds, as far as they can be decompressed.
local function hold(held, reader, at, size, is_compressed, block_start, is_last)
  if held.stopped then
    return
  end
  held.blocks = held.blocks + 1
  local message, list = reader.message, held.list
  local content, source, code = sub(reader.bytes, at + 1, at + size), nil, nil
  if is_compressed then
    local is_sole = is_last and held.blocks == 1
    content, source, code = decompress(content, reader.tvb(at, size), "Decompressed " .. list.name, message.visible, is_sole)
    held.is_compressed = true
    if content and message.visible and reader.branch then
      reader.branch:append_text(format(", %d decompressed", #content))
    end
  elseif held.show and size > 0 then
    source = reader.tvb(at, size) -- its items are shown in the message itself
  end
  if not content then
    held.stopped = true
    refuse(message, code or held.refused_as, held.block, format("%s: %s (block at byte %d)", list.name, source, block_start))
    return
  end
  local limit = PROTOCOL.prefs.stream_limit * 1024
  if held.size + #content > limit then
    held.stopped = true
    content, source = sub(content, 1, limit - held.size), nil
    refuse(message, "stream-limit", held.block, format("%s holds more than %d bytes, the rest is left", list.name, limit))
  end
  held.parts[#held.parts + 1] = content
  held.size = held.size + #content
  held.source = held.blocks == 1 and source or nil
end

-- The data source for what the blocks hold: the only block or what Wireshark made of it, or the blocks put together.
local function source_of(held, stream)
  if held.source then
    return held.source:tvb()
  end
  return ByteArray.new(stream, true):tvb((held.is_compressed and "Decompressed " or "Reassembled ") .. held.list.name)
end

-- Reads the items that the blocks hold, in a data source of their own.
local function read_held(reader, held)
  local message, list, show = reader.message, held.list, held.show
  if not PROTOCOL.prefs.decompress or message.known and not show then
    return
  end
  local stream = #held.parts == 1 and held.parts[1] or concat(held.parts)
  if #stream == 0 then
    message.tallies[list.name] = {}
    return
  end
  local within = {
    message = message, bytes = stream, at = 0, stop = #stream, stream = list.name, values = reader.values,
    tree = reader.tree, show = show, tvb = show and source_of(held, stream),
  }
  attempt(read_items, within, list, nil)
end

local function read_blocks_within(reader, blocks, held)
  local row, kind = blocks.row, nil
  repeat
    local start = reader.at
    local block = read_carefully(reader, blocks.only)
    kind = block[row.type]
    if kind ~= row.last and PROTOCOL.prefs.decompress then
      held.block = reader.tree
      local is_last = byte(reader.bytes, reader.at + 1) == row.last
      hold(held, reader, block[row.data], block[row.size_from], kind == row.compressed, start, is_last)
    end
  until kind == row.last
end

-- Reads the blocks of a stream, to its closing block. Gives what they hold, for the list that the items are shown in.
-- `blocks` describes a list as in runtime.lua, with `holds`, the list of those items, and `row`, the field in the tables.
local function read_blocks(reader, blocks)
  local tree, start, message = reader.tree, reader.at, reader.message
  local held = { list = blocks.holds, refused_as = blocks.refused_as, parts = {}, size = 0, blocks = 0 }
  local show = wanted(message, blocks.fields)
  local is_empty = byte(reader.bytes, start + 1) == blocks.row.last
  held.show = not is_empty and wanted(message, blocks.holds.fields)
  if not show and not held.show and pass_over(reader, blocks.holds.name) then
    return held
  end
  local branch = show and open_branch(reader, blocks.field) or nil
  reader.tree = branch
  local done, trouble = pcall(read_blocks_within, reader, blocks, held)
  reader.tree = tree
  if branch then
    set_len(branch, reader.at - start)
  end
  if not done then
    if trouble == BREAK_OFF then
      read_held(reader, held)
    end
    error(trouble, 0)
  end
  message.ends[held.list.name] = reader.at
  return held
end

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Decompresses one block, with the same result as a chitchat node. We use a cached result if there is one, then Wireshark's own
-- zstd decoder where that's safe, and otherwise the one in zstd.lua.
--
-- Wireshark's decoder is much faster than ours, but it is a streaming decoder. It accepts things that a node rejects (an
-- unfinished frame, megabytes of output), and rejects things that a node accepts (windows over 128 MiB). So we only give it the
-- one shape of frame that nodes write, on which the two agree.

local Zstd = require("zstd")

local byte, find, sub = string.byte, string.find, string.sub

local MAX_BLOCK_OUTPUT = 65535 -- a node's buffer for one decompressed block
local MAX_CACHE_SIZE = 64 * 1024 * 1024 -- bytes; beyond this, the cache is emptied

local ZSTD_MAGIC = "\40\181\47\253"
-- Nodes can read frames from before zstd 0.8, but we can't.
local ZSTD_0_1_MAGIC = "\253\47\181\30" -- the only one that is big-endian
local ZSTD_0_2_TO_0_7_MAGIC = "[\34-\39]\181\47\253" -- a pattern
local ONE_BYTE_SIZE, TWO_BYTE_SIZE = 0x20, 0x60 -- frame header descriptors: single segment, no checksum, no dictionary
local LAST_COMPRESSED_BLOCK = 5 -- the low three bits of a block header

-- Wireshark has had a decoder since 4.4, and in older versions merely looking it up raises an error. A build without zstd has
-- the method too, but raises an error when it's called.
local has_native, native_decompress = pcall(function()
  return TvbRange.uncompress_zstd
end)
if not has_native then
  native_decompress = nil
end

-- Maps compressed bytes to their content. A node sends the same Syn to several peers, and each new filter reads every frame
-- again.
local cache = {}
local cache_size = 0

local function add_to_cache(data, content)
  if cache_size > MAX_CACHE_SIZE then
    cache, cache_size = {}, 0
  end
  cache[data] = content
  cache_size = cache_size + #data + #content
end

-- Returns the content size of a frame that has the shape nodes write, and nil for any other. That shape is a single segment
-- with no checksum, and one compressed block that ends where the data ends.
local function ordinary_frame_size(data)
  local descriptor, size_low, size_high = byte(data, 5, 7)
  if not size_high or sub(data, 1, 4) ~= ZSTD_MAGIC then
    return nil
  end
  local size, block_at
  if descriptor == ONE_BYTE_SIZE then
    size, block_at = size_low, 7
  elseif descriptor == TWO_BYTE_SIZE then
    size, block_at = size_low + size_high * 256 + 256, 8
  else
    return nil
  end

  local header_low, header_middle, header_high = byte(data, block_at, block_at + 2)
  if not header_high or size > MAX_BLOCK_OUTPUT then
    return nil
  end
  local header = header_low + header_middle * 256 + header_high * 65536
  local flags = header % 8
  local block_size = (header - flags) / 8
  if flags == LAST_COMPRESSED_BLOCK and block_at + 2 + block_size == #data then
    return size
  end
  return nil
end

-- Returns the content as a range of a new data source called `name`, or nil if Wireshark's decoder can't be used.
local function try_native(data, span, name)
  local size = ordinary_frame_size(data)
  if not size then
    return nil
  end
  local ok, source = pcall(native_decompress, span, name)
  if not ok then
    native_decompress = nil
    return nil
  end
  if source and source:len() == size then
    return source
  end
  return nil
end

-- Decompresses the string `data`, which is at `span` in the packet. Returns the content and, if Wireshark has made a data source
-- for it, a range of that. On failure, returns nil, nil and the reason.
--
-- In a visible frame, Wireshark's decoder always adds a tab called `name`. We want that tab if this is the stream's only block,
-- but not for one block among several.
local function decompress(data, span, name, is_visible, is_only_block)
  local wants_native_tab = native_decompress and is_visible and is_only_block
  if cache[data] and not wants_native_tab then
    return cache[data]
  end

  local may_use_native = native_decompress and (is_only_block or not is_visible)
  local source = may_use_native and try_native(data, span, name)
  if source then
    local content = source:raw()
    add_to_cache(data, content)
    return content, source
  end

  local content, reason = Zstd.decompress(data, MAX_BLOCK_OUTPUT)
  if not content then
    return nil, nil, reason
  end
  add_to_cache(data, content)
  return content
end

local function has_legacy_frame(data)
  return find(data, ZSTD_0_1_MAGIC, 1, true) ~= nil or find(data, ZSTD_0_2_TO_0_7_MAGIC) ~= nil
end

return { decompress = decompress, has_legacy_frame = has_legacy_frame }

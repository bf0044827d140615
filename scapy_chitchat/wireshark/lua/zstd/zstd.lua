-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- A Zstandard decoder (RFC 8878) in plain Lua, without dictionary support. Section numbers refer to that RFC.
--
-- Wireshark only offers zstd to Lua from version 4.4, and its decoder doesn't accept the same input as a node. A node calls
-- libzstd's ZSTD_decompressDCtx, so decompress() does exactly what that does, even where libzstd departs from the RFC. Those
-- places are marked "libzstd:". tests/wireshark/test_zstd.py compares the two.
--
-- The input is a series of frames, and each frame is a series of blocks. A compressed block has some literal bytes, and then
-- *sequences* that interleave them with copies of earlier output. This frame holds "abc" ten times:
--
--   28 b5 2f fd   the magic number
--   20 1e         the frame header: a single segment of 30 bytes
--   4d 00 00      the block header: the last block, compressed, 9 bytes long
--   18 61 62 63   the literals (zstd_literals.lua): three raw bytes, "abc"
--   01 00         the sequences (zstd_sequences.lua): one, using the predefined tables
--   86 6e 08      that sequence: append 3 literals, then copy 27 bytes from 3 bytes back
--
-- In all the zstd modules, positions are Lua string indexes, and first..last includes both ends. The input is untrusted, so
-- every length is checked before it is used, and refuse() abandons the input if a check fails.

local Bits = require("zstd_bits")
local Checksum = require("zstd_checksum")
local Literals = require("zstd_literals")
local Sequences = require("zstd_sequences")

local byte, rep, sub = string.byte, string.rep, string.sub
local min = math.min
local POWER, little_endian, refuse = Bits.POWER, Bits.little_endian, Bits.refuse
local shift_right = Bits.shift_right
local read_literals = Literals.read_literals
local RECENT_SIZE, read_sequences = Sequences.RECENT_SIZE, Sequences.read_sequences
local xxh64_low = Checksum.xxh64_low

local LARGEST_LIMIT = 65536 -- libzstd: above this, it buffers literals differently (ZSTD_split), with other bounds
local LARGEST_BLOCK = 131072

-- Reads the frame header after the magic number (section 3.1.1.1). Returns the content size or nil, the largest block
-- size, whether the frame ends with a checksum, and the index of the next byte.
local function read_frame_header(bytes, at)
  local descriptor = little_endian(bytes, at, 1)
  local size_flag = shift_right(descriptor, 6)
  local single_segment = shift_right(descriptor, 5) % 2 == 1
  local has_checksum = shift_right(descriptor, 2) % 2 == 1
  local dictionary_flag = descriptor % 4
  if shift_right(descriptor, 3) % 2 == 1 then
    refuse("reserved bit in the frame header")
  end
  at = at + 1

  local largest_block = LARGEST_BLOCK
  if not single_segment then
    local window = little_endian(bytes, at, 1)
    local exponent = shift_right(window, 3)
    if exponent > 21 then -- libzstd: no more than 31 bits, where the RFC goes to 41
      refuse("window too large")
    end
    largest_block = min(LARGEST_BLOCK, POWER[exponent + 10] + POWER[exponent + 7] * (window % 8))
    at = at + 1
  end
  local dictionary_size = ({ [0] = 0, 1, 2, 4 })[dictionary_flag]
  if little_endian(bytes, at, dictionary_size) ~= 0 then
    refuse("dictionary")
  end
  at = at + dictionary_size
  if size_flag == 0 and not single_segment then
    return nil, largest_block, has_checksum, at
  end
  local field_size = POWER[size_flag]
  local content_size = little_endian(bytes, at, min(field_size, 4))
  if field_size == 2 then
    content_size = content_size + 256
  elseif field_size == 8 then
    content_size = content_size + little_endian(bytes, at + 4, 4) * 4294967296.0
    if sub(bytes, at, at + 7) == rep("\255", 8) then
      content_size = nil -- libzstd: uses this value for "unknown"
    end
  end
  if single_segment then
    largest_block = min(largest_block, content_size or LARGEST_BLOCK)
  end
  return content_size, largest_block, has_checksum, at + field_size
end

-- Appends the content of a compressed block to the frame's output (section 3.1.1.3).
local function decompress_block(frame, bytes, first, last)
  -- libzstd: a block needs at least two bytes.
  if first >= last or last - first + 1 > frame.largest_block then
    refuse("compressed block too short or too long")
  end
  local literals, at, room = read_literals(frame, bytes, first, last)
  read_sequences(frame, literals, room, bytes, at, last)
end

local RLE_BLOCK, COMPRESSED_BLOCK, RESERVED_BLOCK = 1, 2, 3 -- 0 is a raw block

-- Appends one block to the frame's output (section 3.1.1.2). Returns whether it is the last, and the index of the next byte.
-- libzstd: raw and RLE blocks may exceed the frame's largest block size.
local function read_block(frame, bytes, at)
  local header = little_endian(bytes, at, 3)
  local kind = shift_right(header, 1) % 4
  local size = shift_right(header, 3)
  local stored_size = kind == RLE_BLOCK and 1 or size
  at = at + 3
  if kind == RESERVED_BLOCK then
    refuse("reserved block type")
  elseif at + stored_size - 1 > #bytes then
    refuse("block truncated")
  end
  local next_byte = at + stored_size
  if kind == COMPRESSED_BLOCK then
    decompress_block(frame, bytes, at, next_byte - 1)
  elseif size > frame.room then
    refuse("too much output")
  elseif kind == RLE_BLOCK then
    frame.recent = frame.recent .. rep(sub(bytes, at, at), size)
  else
    frame.recent = frame.recent .. sub(bytes, at, next_byte - 1)
  end
  if #frame.recent > RECENT_SIZE then
    frame.settled, frame.recent = frame.settled .. frame.recent, ""
  end
  frame.room = frame.limit - #frame.settled - #frame.recent
  return header % 2 == 1, next_byte
end

-- Reads one frame after its magic number (section 3.1.1). Returns its content and the index of the next byte.
local function read_frame(bytes, at, limit)
  local content_size, largest_block, has_checksum
  content_size, largest_block, has_checksum, at = read_frame_header(bytes, at)
  local frame = {
    settled = "", recent = "", limit = limit, room = limit, largest_block = largest_block,
    last_offset = 1, second_offset = 4, third_offset = 8, -- the recently used offsets (section 3.1.1.5)
  }
  local done
  repeat
    done, at = read_block(frame, bytes, at)
  until done
  local content = frame.settled .. frame.recent
  if content_size and content_size ~= #content then
    refuse("content size mismatch")
  end
  if has_checksum then
    if little_endian(bytes, at, 4) ~= xxh64_low(content) then
      refuse("checksum mismatch")
    end
    at = at + 4
  end
  return content, at
end

local MAGIC = "\40\181\47\253"
local SKIPPABLE_MAGIC = "\42\77\24" -- after a byte of 0x50 to 0x5F (section 3.1.2)

local function read_frames(bytes, limit)
  local contents, at = {}, 1
  while at <= #bytes do
    local magic = sub(bytes, at, at + 3)
    if magic == MAGIC then
      local content
      content, at = read_frame(bytes, at + 4, limit)
      contents[#contents + 1] = content
      limit = limit - #content
    elseif sub(magic, 2) == SKIPPABLE_MAGIC and shift_right(byte(magic), 4) == 5 then
      at = at + 8 + little_endian(bytes, at + 4, 4)
      if at - 1 > #bytes then
        refuse("skippable frame truncated")
      end
    else
      refuse("no zstd frame")
    end
  end
  return table.concat(contents)
end

-- Decompresses all frames in the string `bytes` into at most `limit` bytes (itself at most 65,536). Returns the
-- content, or nil and why a node would refuse it.
local function decompress(bytes, limit)
  if limit > LARGEST_LIMIT then
    return nil, "limit above 65536"
  end
  local accepted, result = pcall(read_frames, bytes, limit)
  if accepted then
    return result
  end
  return nil, result
end

return { decompress = decompress }

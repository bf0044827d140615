-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Reads the first half of a compressed block: the literals, which are the bytes that aren't copied from earlier output
-- (RFC 8878, section 3.1.1.3.1).

local Bits = require("zstd_bits")
local Huffman = require("zstd_huffman")
local Inexact = require("zstd_inexact")

local byte, char, rep, sub = string.byte, string.char, string.rep, string.sub
local min = math.min
local unpack = table.unpack or unpack
local POWER, little_endian, refuse = Bits.POWER, Bits.little_endian, Bits.refuse
local shift_right = Bits.shift_right
local decode_huffman_stream, read_huffman_table = Huffman.decode_huffman_stream, Huffman.read_huffman_table
local decode_inexact_streams = Inexact.decode_inexact_streams

local RAW, RLE, COMPRESSED, TREELESS = 0, 1, 2, 3 -- the types of literals section; TREELESS reuses the last Huffman tree

-- Turns byte values into a string. It works in chunks, because unpack() is limited by the size of Lua's stack.
local function to_string(numbers, count)
  local parts = {}
  for from = 1, count, 4096 do
    parts[#parts + 1] = char(unpack(numbers, from, min(from + 4095, count)))
  end
  return table.concat(parts)
end

-- Returns the Huffman streams, each with its input (first..last) and its output (next_literal..last_literal). Four streams
-- come after a jump table with the sizes of the first three (section 3.1.1.3.1.6).
local function locate_streams(bytes, first, last, four_streams, count)
  if not four_streams then
    return { { bytes = bytes, first = first, last = last, next_literal = 1, last_literal = count } }
  end
  if last - first + 1 < 10 then
    refuse("jump table truncated")
  end
  local streams, start, share = {}, first + 6, shift_right(count + 3, 2)
  for index = 1, 4 do
    local size = index < 4 and little_endian(bytes, first + 2 * index - 2, 2) or last - start + 1
    if start + size - 1 > last then
      refuse("Huffman streams truncated")
    end
    streams[index] = {
      bytes = bytes, first = start, last = start + size - 1,
      next_literal = (index - 1) * share + 1, last_literal = index < 4 and index * share or count,
    }
    start = start + size
  end
  if streams[4].next_literal > count + 1 then
    refuse("too few literals for four streams")
  end
  return streams
end

-- Sections 3.1.1.3.1.5 and 3.1.1.3.1.6, Huffman-coded literals in first..last.
local function decode_huffman_literals(frame, bytes, first, last, treeless, four_streams, count)
  if not treeless then
    local compressed_size = last - first + 1
    frame.huffman, first = read_huffman_table(bytes, first, last)
    local huffman = frame.huffman -- zstd_inexact.lua needs to know which block the tree came with
    huffman.literal_count, huffman.compressed_size, huffman.four_streams = count, compressed_size, four_streams
  end
  if first > last then
    refuse("no Huffman streams")
  end
  local streams = locate_streams(bytes, first, last, four_streams, count)
  local literals = {}
  for _, stream in ipairs(streams) do
    local is_exact =
      decode_huffman_stream(bytes, stream.first, stream.last, frame.huffman, literals, stream.next_literal, stream.last_literal)
    if not is_exact then
      decode_inexact_streams(streams, frame.huffman, literals)
      break
    end
  end
  return to_string(literals, count)
end

-- Reads the header of the literals section (section 3.1.1.3.1.1). Returns its type, the number of literals, the size in
-- which they are stored, whether there are four streams, and the size of the header.
local function read_literals_header(bytes, first)
  local lead = byte(bytes, first)
  local kind = lead % 4
  local size_format = shift_right(lead, 2) % 4

  if kind == RAW or kind == RLE then
    local count, header_size = shift_right(lead, 3), 1
    if size_format % 2 == 1 then
      header_size = size_format == 1 and 2 or 3
      count = shift_right(little_endian(bytes, first, header_size), 4)
    end
    local stored_size = kind == RLE and 1 or count
    return kind, count, stored_size, false, header_size
  end

  local header_size, width = 3, 10 -- `width` is the number of bits in each of the two sizes
  if size_format == 2 then
    header_size, width = 4, 14
  elseif size_format == 3 then
    header_size, width = 5, 18
  end
  local sizes = shift_right(little_endian(bytes, first, header_size), 4)
  return kind, sizes % POWER[width], shift_right(sizes, width), size_format > 0, header_size
end

-- Returns how many bytes a block may produce.
-- libzstd: this isn't limited to the frame's largest block size, unless libzstd parks the literals in the output buffer,
-- 32 bytes past that size. It does so if there is room for them there, and it can't use them in place.
local function block_room(frame, count, literals_stay_in_place)
  local can_park_literals = frame.room > frame.largest_block + count + 64
  if can_park_literals and not literals_stay_in_place then
    return frame.largest_block + 32
  end
  return frame.room
end

-- Returns the literals, the index of the byte after them, and how many bytes this block may produce.
local function read_literals(frame, bytes, first, last)
  local kind, count, stored_size, four_streams, header_size = read_literals_header(bytes, first)
  local is_huffman_coded = kind == COMPRESSED or kind == TREELESS
  -- libzstd: insists on five bytes, even if the header and the streams need fewer.
  if is_huffman_coded and last - first + 1 < 5 then
    refuse("literals truncated")
  elseif count > min(frame.largest_block, frame.room) then
    refuse("too many literals")
  elseif kind == TREELESS and not frame.huffman then
    refuse("treeless literals without an earlier tree")
  elseif four_streams and count < 6 then
    refuse("too few literals for four streams")
  end
  local at = first + header_size
  local next_byte = at + stored_size
  if next_byte - 1 > last then
    refuse("literals truncated")
  end

  local literals_stay_in_place = kind == RAW and next_byte + 32 <= last + 1
  local room = block_room(frame, count, literals_stay_in_place)
  if kind == RAW then
    return sub(bytes, at, next_byte - 1), next_byte, room
  elseif kind == RLE then
    return rep(sub(bytes, at, at), count), next_byte, room
  end
  return decode_huffman_literals(frame, bytes, at, next_byte - 1, kind == TREELESS, four_streams, count), next_byte, room
end

return { read_literals = read_literals }

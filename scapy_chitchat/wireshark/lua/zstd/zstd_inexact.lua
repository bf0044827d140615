-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Handles *inexact* Huffman streams: those whose bits don't run out exactly at their last literal. A well-formed frame
-- never gets here.
--
-- The RFC calls such streams corrupt (section 4.2.2), but libzstd often accepts them, and then so does a node. Its fast
-- decoder for four streams doesn't check where each one ends, and just reads on into the bytes before it. To get the same
-- output and the same errors, this module follows that decoder step by step (HUF_decompress4X1/4X2_usingDTable_internal_fast).
-- On an x86-64 processor without BMI2, libzstd doesn't use that decoder, and rejects these frames.
--
-- Each stream is read backwards, through a 64-bit register. Here, stream 2 is partly read:
--
--   | jump table | stream 1 | stream 2                   | stream 3 | stream 4 |
--   ^ base                  ^ first    [register]       ^ last
--   |---------- register_offset ------>|
--   |---------- unread_bits ------------------>|
--
--   first, last                  the stream's own bytes, as indexes into `bytes`
--   base                         the index of the lowest byte that may be read: the jump table for the fast decoder, and
--                                otherwise `first`
--   unread_bits                  the read position, in bits above `base`. It's negative once we have read past `base`.
--   register_offset              where the fast decoder last loaded its register from, in bytes above `base`
--   next_literal, last_literal   the output that the stream still has to produce, as indexes into `literals`
--
-- For example, take a stream in bytes 27 to 46 whose last byte is 0x10, with the jump table at index 1. It starts with
-- 45 * 8 + 4 = 364 unread bits, and with bytes 39 to 46 in the register, so register_offset is 38. After a round that consumes
-- 20 bits, 344 are left. The next one is in byte 43, so the register is reloaded with bytes 36 to 43, at offset 35.
--
-- `huffman` describes the tree that all the streams share:
--
--   depth                        the length of the longest code, in bits (from zstd_huffman.lua, like the next two)
--   symbols                      maps the next `depth` bits to the symbol whose code they start with
--   lengths                      maps a symbol to the length of its code
--   four_streams, literal_count, compressed_size
--                                describe the block that the tree came with (from zstd_literals.lua)
--   uses_pairs                   whether libzstd would decode two symbols per lookup (set by decode_inexact_streams())
--
-- Start reading at decode_inexact_streams(). After a change, run test_mutated_frames_get_the_verdict_and_bytes_of_libzstd,
-- a `long` test in tests/wireshark/test_zstd.py.

local Bits = require("zstd_bits")

local byte = string.byte
local floor, max, min = math.floor, math.max, math.min
local POWER, highest_bit, refuse = Bits.POWER, Bits.highest_bit, Bits.refuse
local shift_right = Bits.shift_right

-- These are all fixed by the format or by libzstd.
local JUMP_TABLE_BYTES = 6
local REGISTER_BYTES, REGISTER_BITS = 8, 64
local LOOKUP_BITS = 11 -- how many bits a table lookup sees, unless the tree is deeper than that
local LOOKUPS_PER_ROUND = 5 -- what the fast decoder does in each stream before it reloads the register
local MAX_BYTES_PER_ROUND = 7 -- five lookups of 11 bits, rounded up

-- Choosing between single symbols and pairs -------------------------------------------------------------------------------

-- libzstd has one kind of table that yields a single symbol per lookup, and one that yields pairs. It picks the cheaper one
-- by these estimates (HUF_selectDecoder). The index is the compression ratio in sixteenths. Each row has the cost of
-- building the table and of decoding 256 symbols, first for single symbols and then for pairs.
local DECODER_COSTS = {
  [0] = { 0, 0, 1, 1 }, { 0, 0, 1, 1 }, { 150, 216, 381, 119 }, { 170, 205, 514, 112 }, { 177, 199, 539, 110 },
  { 197, 194, 644, 107 }, { 221, 192, 735, 107 }, { 256, 189, 881, 106 }, { 359, 188, 1167, 109 },
  { 582, 187, 1570, 114 }, { 688, 187, 1712, 122 }, { 825, 186, 1965, 136 }, { 976, 185, 2131, 150 },
  { 1180, 186, 2070, 175 }, { 1377, 185, 1731, 202 }, { 1412, 185, 1695, 202 },
}

local function pairs_are_cheaper(literal_count, compressed_size)
  local sixteenths = min(floor(compressed_size * 16 / literal_count), 15)
  local single_table, single_per_256, pair_table, pair_per_256 = (table.unpack or unpack)(DECODER_COSTS[sixteenths])
  local single_cost = single_table + single_per_256 * floor(literal_count / 256)
  local pair_cost = pair_table + pair_per_256 * floor(literal_count / 256)
  local memory_penalty = floor(pair_cost / 32) -- the table of pairs is larger
  return pair_cost + memory_penalty < single_cost
end

-- Positions in a stream ---------------------------------------------------------------------------------------------------

-- Returns the index of the byte that holds the bit at `position`, which counts from `base` and may be negative.
local function index_of_bit(stream, position)
  return stream.base + floor(position / 8)
end

-- Returns the index of the lowest byte in the register.
local function register_index(stream)
  return stream.base + stream.register_offset
end

-- Loads the register so that the byte at `top_index` is its highest.
local function load_register(stream, top_index)
  local lowest_index = top_index - REGISTER_BYTES + 1
  stream.register_offset = lowest_index - stream.base
end

-- Moves the register down, so that the next unread bit is in its highest byte.
local function reload_register(stream)
  load_register(stream, index_of_bit(stream, stream.unread_bits - 1))
end

-- Returns the position just above the bits that the next lookup sees. An exhausted stream wraps around to the top of its last
-- register, because libzstd shifts modulo 64. So 0 unread bits read as 64, and -3 as 61.
local function lookup_position(stream)
  if stream.unread_bits > 0 then
    return stream.unread_bits
  end
  local excess_bits = -stream.unread_bits
  return REGISTER_BITS - excess_bits % REGISTER_BITS
end

-- Returns the byte at `index`, or 0 if it is below `base` or beyond the end of the stream.
local function byte_or_zero(stream, index)
  if index < stream.base or index > stream.last then
    return 0
  end
  return byte(stream.bytes, index) or 0
end

-- Table lookups -----------------------------------------------------------------------------------------------------------

-- Returns the next `count` bits of a stream as a number, without consuming them.
--
-- If only some of them are left, the rest are zeros. With 3 unread bits and a count of 11, `bottom` is -8, so the lowest byte
-- is the one below `base`. Lua's % is never negative, so `bottom % 8` is the position within that byte even then.
local function peek_bits(stream, count)
  local bottom = lookup_position(stream) - count
  local lowest_index = index_of_bit(stream, bottom)

  local three_bytes = 0 -- a lookup has at most 12 bits, so it can't span more
  for index = lowest_index + 2, lowest_index, -1 do
    three_bytes = three_bytes * 256 + byte_or_zero(stream, index)
  end
  return shift_right(three_bytes, bottom % 8) % POWER[count]
end

-- Returns the next symbol and its length in bits, without consuming it. With a table of pairs, it also returns the symbol
-- after that and its length, if both fit in one lookup.
local function look_up(stream, huffman)
  local width = max(huffman.depth, LOOKUP_BITS)
  local spare_bits = width - huffman.depth -- our own table is indexed by just `depth` bits
  local bits = peek_bits(stream, width)
  local symbol = huffman.symbols[shift_right(bits, spare_bits)]
  local length = huffman.lengths[symbol]
  if huffman.uses_pairs then
    local bits_after_symbol = bits * POWER[length] % POWER[width] -- a shift to the left
    local second = huffman.symbols[shift_right(bits_after_symbol, spare_bits)]
    local second_length = huffman.lengths[second]
    if length + second_length <= width then
      return symbol, length, second, second_length
    end
  end
  return symbol, length
end

local function emit(stream, literals, symbol, length)
  literals[stream.next_literal] = symbol
  stream.next_literal = stream.next_literal + 1
  stream.unread_bits = stream.unread_bits - length
end

-- Decodes one symbol, or a pair if there is room for both. The caller must make sure that there is room for one.
local function decode_one_lookup(stream, huffman, literals)
  local symbol, length, second, second_length = look_up(stream, huffman)
  emit(stream, literals, symbol, length)
  if second and stream.next_literal <= stream.last_literal then
    emit(stream, literals, second, second_length)
  end
end

-- Puts the read position just below the stream's end mark, which is the highest set bit of its last byte.
local function start_reading(stream, base)
  local last_byte = byte(stream.bytes, stream.last)
  local bits_in_last_byte = 8 -- the fast decoder tolerates a missing end mark
  if last_byte ~= 0 then
    bits_in_last_byte = highest_bit(last_byte)
  end
  stream.base = base
  stream.unread_bits = (stream.last - base) * 8 + bits_in_last_byte
end

-- libzstd's strict decoder ------------------------------------------------------------------------------------------------

-- This decoder insists on exact streams, with one exception. If the last lookup finds a pair when only one literal is
-- missing, it consumes both symbols, and accepts the stream if the pair needs at least all the remaining bits.
local function decode_stream_strictly(stream, huffman, literals)
  if not huffman.uses_pairs then -- the exception can't apply, and we know that one of the streams is inexact
    refuse("Huffman stream does not end at its start")
  end
  while stream.next_literal < stream.last_literal do
    decode_one_lookup(stream, huffman, literals)
  end

  local pair_uses_up_the_stream = false
  local one_literal_is_missing = stream.next_literal == stream.last_literal
  if one_literal_is_missing and stream.unread_bits >= 0 then
    local symbol, length, second, second_length = look_up(stream, huffman)
    emit(stream, literals, symbol, length)
    pair_uses_up_the_stream = second ~= nil and stream.unread_bits <= second_length
  end

  local is_accepted = stream.unread_bits == 0 or pair_uses_up_the_stream
  if not is_accepted then
    refuse("Huffman stream does not end at its start")
  end
end

local function decode_strictly(streams, huffman, literals)
  for _, stream in ipairs(streams) do
    if stream.last < stream.first or byte(stream.bytes, stream.last) == 0 then
      refuse("bitstream without an end mark")
    end
    start_reading(stream, stream.first)
  end
  for _, stream in ipairs(streams) do
    decode_stream_strictly(stream, huffman, literals)
  end
end

-- libzstd's fast decoder --------------------------------------------------------------------------------------------------

local function can_decode_fast(streams, huffman)
  if #streams ~= 4 or huffman.depth > LOOKUP_BITS or streams[4].next_literal > streams[4].last_literal then
    return false
  end
  for _, stream in ipairs(streams) do
    if stream.last - stream.first + 1 < REGISTER_BYTES then
      return false
    end
  end
  return true
end

local function literals_left(stream)
  return stream.last_literal - stream.next_literal + 1
end

-- Returns how many rounds libzstd dares to run without checking any bounds.
local function safe_rounds(streams, huffman)
  -- It only measures the input left in the first stream, which is no guide once a stream has overtaken the one below it.
  for index = 2, 4 do
    if streams[index].register_offset < streams[index - 1].register_offset then
      return 0
    end
  end
  local rounds = floor(streams[1].register_offset / MAX_BYTES_PER_ROUND)

  if not huffman.uses_pairs then -- all streams produce output at the same rate, and the fourth has the least room
    return min(rounds, floor(literals_left(streams[4]) / LOOKUPS_PER_ROUND))
  end
  for _, stream in ipairs(streams) do
    rounds = min(rounds, floor(literals_left(stream) / (2 * LOOKUPS_PER_ROUND)))
  end
  return rounds
end

local function run_round(streams, huffman, literals)
  for _, stream in ipairs(streams) do
    for _ = 1, LOOKUPS_PER_ROUND do
      decode_one_lookup(stream, huffman, literals)
    end
    reload_register(stream)
  end
end

local function decode_fast(streams, huffman, literals)
  local jump_table = streams[1].first - JUMP_TABLE_BYTES
  for _, stream in ipairs(streams) do
    start_reading(stream, jump_table)
    load_register(stream, stream.last)
  end

  local rounds = safe_rounds(streams, huffman)
  while rounds ~= 0 do
    -- libzstd counts the fourth stream's output instead of the rounds, so with pairs it may run fewer of them.
    local stop = streams[4].next_literal + rounds * LOOKUPS_PER_ROUND
    repeat
      run_round(streams, huffman, literals)
    until streams[4].next_literal >= stop
    rounds = safe_rounds(streams, huffman)
  end

  -- Each stream is finished on its own. The only check is that it hasn't strayed more than a register below its start.
  for _, stream in ipairs(streams) do
    if register_index(stream) < stream.first - REGISTER_BYTES then
      refuse("Huffman stream read beyond its start")
    end
    while stream.next_literal <= stream.last_literal do
      decode_one_lookup(stream, huffman, literals)
    end
  end
end

-- Decodes all the streams again after one of them turned out to be inexact.
local function decode_inexact_streams(streams, huffman, literals)
  -- libzstd chooses the kind of table in the block that describes the tree, and later blocks reuse it.
  huffman.uses_pairs = huffman.four_streams and pairs_are_cheaper(huffman.literal_count, huffman.compressed_size)
  if can_decode_fast(streams, huffman) then
    decode_fast(streams, huffman, literals)
  else
    decode_strictly(streams, huffman, literals)
  end
end

return { decode_inexact_streams = decode_inexact_streams }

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
-- We add these fields to the streams from zstd_literals.lua:
--
--   first    the lowest byte that libzstd may read for this stream
--   unread   the read position, in bits above `first`
--   loaded   where libzstd has loaded its 64-bit register from, in bytes above `first`

local Bits = require("zstd_bits")

local byte = string.byte
local min, max = math.min, math.max
local POWER, highest_bit, refuse = Bits.POWER, Bits.highest_bit, Bits.refuse
local shift_right = Bits.shift_right

-- libzstd has one decoder that finds a single symbol per lookup, and one that finds pairs. It picks the cheaper one by
-- these estimates (HUF_selectDecoder). The index is the compression ratio in sixteenths. Each row has the cost of
-- building the table and of decoding 256 symbols, first for single symbols and then for pairs.
local DECODER_COSTS = {
  [0] = { 0, 0, 1, 1 }, { 0, 0, 1, 1 }, { 150, 216, 381, 119 }, { 170, 205, 514, 112 }, { 177, 199, 539, 110 },
  { 197, 194, 644, 107 }, { 221, 192, 735, 107 }, { 256, 189, 881, 106 }, { 359, 188, 1167, 109 },
  { 582, 187, 1570, 114 }, { 688, 187, 1712, 122 }, { 825, 186, 1965, 136 }, { 976, 185, 2131, 150 },
  { 1180, 186, 2070, 175 }, { 1377, 185, 1731, 202 }, { 1412, 185, 1695, 202 },
}

local function decodes_pairs(regenerated_size, compressed_size)
  local ratio = 15
  if compressed_size < regenerated_size then
    ratio = (compressed_size * 16 - compressed_size * 16 % regenerated_size) / regenerated_size
  end
  local costs, pages = DECODER_COSTS[ratio], shift_right(regenerated_size, 8)
  local single, pair = costs[1] + costs[2] * pages, costs[3] + costs[4] * pages
  return pair + shift_right(pair, 5) < single
end

-- Does one table lookup the way libzstd does. Returns a symbol and its length, followed by a second symbol and its length
-- if the decoder uses pairs and both fit. Bits below `stream.first` read as zeros until libzstd's 64-bit register is used
-- up, and then it wraps around to the register's top.
local function look_up(stream, huffman, unread)
  local window = max(huffman.depth, 11)
  local top = unread > 0 and unread or (unread - 1) % 64 + 1
  local skipped = (top - window) % 8
  local at = stream.first + (top - window - skipped) / 8
  local number = 0
  for index = at + 2, at, -1 do
    local inside = index >= stream.first and index <= stream.last
    number = number * 256 + (inside and byte(stream.bytes, index) or 0)
  end
  local code = shift_right(number, skipped) % POWER[window]
  local depth = huffman.depth
  local symbol = huffman.symbols[shift_right(code, window - depth)]
  local length = huffman.lengths[symbol]
  if huffman.uses_pairs then
    local second = huffman.symbols[shift_right(code * POWER[length] % POWER[window], window - depth)]
    if length + huffman.lengths[second] <= window then
      return symbol, length, second, huffman.lengths[second]
    end
  end
  return symbol, length
end

-- Decodes by lookups until stream.at reaches `stop`, never writing beyond stream.to.
local function decode_lookups(stream, huffman, literals, stop)
  while stream.at < stop do
    local symbol, length, second, second_length = look_up(stream, huffman, stream.unread)
    literals[stream.at] = symbol
    stream.at = stream.at + 1
    stream.unread = stream.unread - length
    if second and stream.at <= stream.to then
      literals[stream.at] = second
      stream.at = stream.at + 1
      stream.unread = stream.unread - second_length
    end
  end
end

-- Mimics libzstd's ordinary decoder, which insists on exact streams with one exception. When decoding pairs, it consumes
-- both symbols of the last lookup even if it only needs one, and accepts the stream if that uses up its bits.
local function decode_stream_strictly(stream, huffman, literals)
  if not huffman.uses_pairs then
    refuse("Huffman stream does not end at its start")
  end
  decode_lookups(stream, huffman, literals, stream.to)
  if stream.at == stream.to and stream.unread >= 0 then
    local symbol, length, second, second_length = look_up(stream, huffman, stream.unread)
    literals[stream.at] = symbol
    if second and stream.unread <= length + second_length then
      return
    end
    stream.unread = stream.unread - length
  end
  if stream.unread ~= 0 then
    refuse("Huffman stream does not end at its start")
  end
end

-- Returns how many rounds libzstd considers safe, given the input left in the first stream and the room for output.
local function safe_rounds(streams, huffman)
  local rounds = math.floor(streams[1].loaded / 7) -- a round consumes at most seven bytes
  local first_checked, max_per_round = 4, 5 -- with single symbols, all four streams produce output at the same rate
  if huffman.uses_pairs then
    first_checked, max_per_round = 1, 10
  end
  for index = first_checked, 4 do
    local room = streams[index].to + 1 - streams[index].at
    rounds = min(rounds, math.floor(room / max_per_round))
  end
  return rounds
end

-- Mimics libzstd's fast loop. A round is five lookups in each stream, and bounds are only checked between batches of rounds.
local function run_fast_loop(streams, huffman, literals)
  local fourth = streams[4]
  while true do
    local rounds = safe_rounds(streams, huffman)
    if rounds == 0 then
      return
    end
    for index = 2, 4 do
      if streams[index].loaded < streams[index - 1].loaded then
        return
      end
    end
    local stop = fourth.at + 5 * rounds
    repeat
      for _, stream in ipairs(streams) do
        for _ = 1, 5 do
          decode_lookups(stream, huffman, literals, stream.at + 1)
        end
        stream.loaded = -shift_right(64 - stream.unread, 3)
      end
    until fourth.at >= stop
  end
end

local function can_use_fast_loop(streams, huffman)
  if #streams ~= 4 or huffman.depth >= 12 or streams[4].at > streams[4].to then
    return false
  end
  for _, stream in ipairs(streams) do
    local size = stream.last - stream.own_first + 1
    if size < 8 then -- too short to fill the register
      return false
    end
  end
  return true
end

-- Decodes all the streams again after one of them turned out to be inexact.
local function decode_inexact_streams(streams, huffman, literals)
  if huffman.uses_pairs == nil then
    huffman.uses_pairs = decodes_pairs(huffman.regenerated_size, huffman.compressed_size)
  end
  local fast = can_use_fast_loop(streams, huffman)
  local lowest_byte = streams[1].own_first - 6 -- the start of the jump table
  for _, stream in ipairs(streams) do
    local final = byte(stream.bytes, stream.last) or 0
    if not fast and (final == 0 or stream.last < stream.own_first) then
      refuse("bitstream without an end mark")
    end
    stream.first = fast and lowest_byte or stream.own_first
    local bits_in_final_byte = final == 0 and 8 or highest_bit(final) -- the fast loop tolerates a missing end mark
    stream.unread = (stream.last - stream.first) * 8 + bits_in_final_byte
    stream.loaded = stream.last - 7 - stream.first
  end
  if not fast then
    for _, stream in ipairs(streams) do
      decode_stream_strictly(stream, huffman, literals)
    end
    return
  end
  run_fast_loop(streams, huffman, literals)
  for _, stream in ipairs(streams) do
    if stream.first + stream.loaded < stream.own_first - 8 then
      refuse("Huffman stream read beyond its start")
    end
    decode_lookups(stream, huffman, literals, stream.to + 1)
  end
end

return { decode_inexact_streams = decode_inexact_streams }

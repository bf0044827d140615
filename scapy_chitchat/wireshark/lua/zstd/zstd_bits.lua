-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The arithmetic and the bitstream reader for the zstd decoder (zstd.lua).
--
-- No bit operators work in every Lua version, so a shift is a division by a power of two and a mask is a remainder. The
-- idiom (x - x % unit) / unit is an integer division. All of this is exact below 2^53, so no number may grow beyond that.
--
-- zstd's bitstreams are read backwards, from the last byte to the first (section 4.1). For speed, a reader isn't an object
-- but three local variables:
--
--   bits        the bits that have been loaded but not read yet, with the next one on top
--   available   how many those are
--   position    the index of the next byte to load
--
-- Reading past the first byte just gives zeros. That way, a single check of unread_bits() at the end catches both streams
-- that are too short and streams that are too long.

local byte = string.byte

-- Powers of two by exponent. Unlike `^`, doubling gives integers in the Lua versions that have them.
local POWER = { [0] = 1 }
for exponent = 1, 52 do
  POWER[exponent] = POWER[exponent - 1] * 2
end

-- Abandons the whole input. Zstd.decompress() catches the error and returns the reason.
local function refuse(reason)
  error(reason, 0)
end

-- The position of the highest set bit of a number above zero.
local function highest_bit(number)
  local position = 0
  while POWER[position + 1] <= number do
    position = position + 1
  end
  return position
end

local HIGHEST_BIT = {}
for number = 1, 1023 do
  HIGHEST_BIT[number] = highest_bit(number)
end

-- `number` divided by 2^exponent, rounded down.
local function shift_right(number, exponent)
  return (number - number % POWER[exponent]) / POWER[exponent]
end

-- A little-endian number of up to six bytes.
local function little_endian(bytes, at, size)
  if at + size - 1 > #bytes then
    refuse("truncated")
  end
  local number = 0
  for index = at + size - 1, at, -1 do
    number = number * 256 + byte(bytes, index)
  end
  return number
end

-- Starts reading the stream in first..last, whose highest set bit is an end mark. Returns bits, available and position.
local function open_bitstream(bytes, first, last)
  local final = last >= first and byte(bytes, last) or 0
  if final == 0 then
    refuse("bitstream without an end mark")
  end
  local available = highest_bit(final)
  return final - POWER[available], available, last - 1
end

-- Loads three bytes at a time until REFILLED bits are available. That is enough for the most that we read at once, and
-- few enough to keep `bits` below 2^53.
local REFILLED = 26
local function refill(bytes, first, bits, available, position)
  while available < REFILLED do
    if position - 2 >= first then
      local low, middle, high = byte(bytes, position - 2, position)
      bits = bits * 16777216 + high * 65536 + middle * 256 + low
    else
      for index = position, position - 2, -1 do
        bits = bits * 256 + (index >= first and byte(bytes, index) or 0)
      end
    end
    position = position - 3
    available = available + 24
  end
  return bits, available, position
end

-- Takes the next `width` bits. Returns their value, and the new `bits` and `available`.
local function split(bits, available, width)
  available = available - width
  local rest = bits % POWER[available]
  return (bits - rest) / POWER[available], rest, available
end

-- Zero when the stream was read exactly to its start, negative when it was read beyond.
local function unread_bits(first, available, position)
  return (position - first + 1) * 8 + available
end

return {
  HIGHEST_BIT = HIGHEST_BIT,
  POWER = POWER,
  REFILLED = REFILLED,
  highest_bit = highest_bit,
  little_endian = little_endian,
  open_bitstream = open_bitstream,
  refill = refill,
  refuse = refuse,
  shift_right = shift_right,
  split = split,
  unread_bits = unread_bits,
}

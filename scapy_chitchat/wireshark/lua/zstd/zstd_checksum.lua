-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Computes a frame's content checksum, which is the low 32 bits of XXH64 with a seed of zero (RFC 8878, section 3.1.1).
--
-- A 64-bit number is passed around as two 32-bit halves, `high` and `low`. Products are built from 16-bit pieces, to stay
-- below 2^53.

local Bits = require("zstd_bits")

local byte = string.byte
local POWER, little_endian, shift_right = Bits.POWER, Bits.little_endian, Bits.shift_right

local TWO_32, TWO_16 = 4294967296, 65536

local function add64(high, low, other_high, other_low)
  local sum = low + other_low
  local carried = sum % TWO_32
  return (high + other_high + (sum - carried) / TWO_32) % TWO_32, carried
end

-- Multiplies two 32-bit numbers. Returns the low 32 bits of the product, and then the high 32 bits.
local function multiply32(number, factor)
  local bottom = number % TWO_16
  local upper = (number - bottom) / TWO_16 * factor
  local upper_bottom = upper % TWO_16
  local sum = bottom * factor + upper_bottom * TWO_16
  local low = sum % TWO_32
  return low, (sum - low) / TWO_32 + (upper - upper_bottom) / TWO_16
end

local function multiply64(high, low, factor_high, factor_low)
  local product, above = multiply32(low, factor_low)
  local cross, other_cross = multiply32(high, factor_low), multiply32(low, factor_high)
  return (above + cross + other_cross) % TWO_32, product
end

local function rotate64(high, low, count)
  if count >= 32 then
    high, low, count = low, high, count - 32
  end
  local unit, factor = POWER[32 - count], POWER[count]
  local high_rest, low_rest = high % unit, low % unit
  return high_rest * factor + (low - low_rest) / unit, low_rest * factor + (high - high_rest) / unit
end

local function xor32(left, right)
  local result, unit = 0, 1
  for _ = 1, 32 do
    local left_bit, right_bit = left % 2, right % 2
    if left_bit ~= right_bit then
      result = result + unit
    end
    left, right, unit = (left - left_bit) / 2, (right - right_bit) / 2, unit * 2
  end
  return result
end

local function xor64(high, low, other_high, other_low)
  return xor32(high, other_high), xor32(low, other_low)
end

-- XXH64's five primes.
local PRIME = {
  { 0x9E3779B1, 0x85EBCA87 }, { 0xC2B2AE3D, 0x27D4EB4F }, { 0x165667B1, 0x9E3779F9 }, { 0x85EBCA77, 0xC2B2AE63 },
  { 0x27D4EB2F, 0x165667C5 },
}

local function multiply_by_prime(high, low, index)
  return multiply64(high, low, PRIME[index][1], PRIME[index][2])
end

-- One lane's step: adds eight bytes of input.
local function xxh64_round(high, low, input_high, input_low)
  high, low = add64(high, low, multiply_by_prime(input_high, input_low, 2))
  high, low = rotate64(high, low, 31)
  return multiply_by_prime(high, low, 1)
end

-- Hashes the content 32 bytes at a time, in four lanes. Returns the combined state, and the index of the first leftover byte.
local function xxh64_lanes(content)
  if #content < 32 then
    return PRIME[5][1], PRIME[5][2], 1
  end
  local highs, lows = { 0, PRIME[2][1], 0, 0 }, { 0, PRIME[2][2], 0, 0 }
  highs[1], lows[1] = add64(PRIME[1][1], PRIME[1][2], PRIME[2][1], PRIME[2][2])
  highs[4], lows[4] = TWO_32 - 1 - PRIME[1][1], TWO_32 - PRIME[1][2] -- minus PRIME1
  local at = 1
  while at + 31 <= #content do
    for lane = 1, 4 do
      local a, b, c, d, e, f, g, h = byte(content, at, at + 7)
      local input_low, input_high = a + b * 256 + c * 65536 + d * 16777216, e + f * 256 + g * 65536 + h * 16777216
      highs[lane], lows[lane] = xxh64_round(highs[lane], lows[lane], input_high, input_low)
      at = at + 8
    end
  end
  local high, low = 0, 0
  for lane, count in ipairs({ 1, 7, 12, 18 }) do
    high, low = add64(high, low, rotate64(highs[lane], lows[lane], count))
  end
  for lane = 1, 4 do
    high, low = xor64(high, low, xxh64_round(0, 0, highs[lane], lows[lane]))
    high, low = multiply_by_prime(high, low, 1)
    high, low = add64(high, low, PRIME[4][1], PRIME[4][2])
  end
  return high, low, at
end

-- The low four bytes of XXH64 with a seed of zero.
local function xxh64_low(content)
  local high, low, at = xxh64_lanes(content)
  high, low = add64(high, low, 0, #content)
  while at + 7 <= #content do
    high, low = xor64(high, low, xxh64_round(0, 0, little_endian(content, at + 4, 4), little_endian(content, at, 4)))
    high, low = rotate64(high, low, 27)
    high, low = multiply_by_prime(high, low, 1)
    high, low = add64(high, low, PRIME[4][1], PRIME[4][2])
    at = at + 8
  end
  if at + 3 <= #content then
    high, low = xor64(high, low, multiply_by_prime(0, little_endian(content, at, 4), 1))
    high, low = rotate64(high, low, 23)
    high, low = multiply_by_prime(high, low, 2)
    high, low = add64(high, low, PRIME[3][1], PRIME[3][2])
    at = at + 4
  end
  for index = at, #content do
    high, low = xor64(high, low, multiply_by_prime(0, byte(content, index), 5))
    high, low = rotate64(high, low, 11)
    high, low = multiply_by_prime(high, low, 1)
  end

  -- The final mix: h ^= h >> 33; h *= PRIME2; h ^= h >> 29; h *= PRIME3; h ^= h >> 32.
  low = xor32(low, shift_right(high, 1))
  high, low = multiply_by_prime(high, low, 2)
  high, low = xor64(high, low, shift_right(high, 29), high % POWER[29] * 8 + shift_right(low, 29))
  high, low = multiply_by_prime(high, low, 3)
  return xor32(low, high)
end

return { xxh64_low = xxh64_low }

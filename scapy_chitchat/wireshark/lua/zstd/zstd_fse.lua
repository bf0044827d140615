-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Builds the decoding tables for Finite State Entropy coding (RFC 8878, section 4.1).
--
-- An FSE decoder is a state machine with 2^accuracy states. Each state stands for a symbol, and a more probable symbol has
-- more states. To decode one symbol:
--
--   symbol = fse.symbols[state]
--   number = fse.numbers[state]
--   state  = fse.bases[number] + (the next fse.widths[number] bits of the stream)
--
-- The states of a symbol with probability p have the *numbers* p, p + 1, ... 2p - 1. For example, with an accuracy of 5, a
-- symbol with probability 3 has three of the 32 states. Number 3 reads 4 bits and leads to states 16 to 31, while numbers 4
-- and 5 read 3 bits and lead to states 0 to 7 and 8 to 15.
--
-- zstd_huffman.lua and zstd_sequences.lua each have this step written out in their own loop.

local Bits = require("zstd_bits")

local byte = string.byte
local min, max = math.min, math.max
local HIGHEST_BIT, POWER, refuse = Bits.HIGHEST_BIT, Bits.POWER, Bits.refuse
local shift_right = Bits.shift_right

local MIN_ACCURACY, MAX_ACCURACY = 5, 9
local MAX_VALUE_BITS = MAX_ACCURACY + 1 -- the most that one probability takes in a table description

-- Unlike the other bitstreams, a table description is read forwards, lowest bit first. Returns its bits from bit number
-- `position` onwards, padded with zeros, and how many that is (at least 41).
local function look_ahead(bytes, first, last, position)
  local skipped = position % 8
  local at = first + (position - skipped) / 8
  local a, b, c, d, e, f = byte(bytes, at, min(at + 5, last))
  local bits = (a or 0) + (b or 0) * 256 + (c or 0) * 65536 + (d or 0) * 16777216
  bits = bits + (e or 0) * 4294967296 + (f or 0) * 1099511627776
  return (bits - bits % POWER[skipped]) / POWER[skipped], 48 - skipped
end

-- libzstd: when a malformed description runs past its end, reading continues four bytes before that end. The result can
-- still be a valid table, which libzstd accepts.
local function wrap(position, total_bits)
  if position >= total_bits then
    return position - 32
  end
  return position
end

-- A probability of zero is followed by two-bit codes that count further zeros, where 3 means "three, and another code
-- follows". Returns the count and the new position.
local function read_zero_run(bytes, first, last, position, total_bits)
  local zeros = 0
  local bits = look_ahead(bytes, first, last, position)
  while bits % 0x1000000 == 0xFFFFFF do -- twelve codes of 3 in a row
    zeros = zeros + 36
    position = wrap(position + 24, total_bits)
    bits = look_ahead(bytes, first, last, position)
  end
  repeat
    local code = bits % 4
    bits = (bits - code) / 4
    position = position + 2
    zeros = zeros + code
  until code < 3
  return zeros, position
end

local PROBABILITIES = {}

-- Reads an FSE table description (section 4.1.1). Returns the probability of each symbol, the number of symbols, the
-- accuracy log, and the index of the next byte. A probability of -1 means "less than one". The next call overwrites the
-- probabilities.
local function read_distribution(bytes, first, last, largest_accuracy, largest_symbol)
  local powers, highest_bits, probabilities = POWER, HIGHEST_BIT, PROBABILITIES -- locals are faster than upvalues
  local total_bits = max(last - first + 1, 8) * 8 -- libzstd pads a shorter description to eight bytes
  local bits, available = look_ahead(bytes, first, last, 0)
  local accuracy = bits % 16 + MIN_ACCURACY -- the first four bits
  if accuracy > largest_accuracy then
    refuse("FSE accuracy too large")
  end
  bits = (bits - bits % 16) / 16
  available = available - 4
  local position = 4 -- in bits from the start of the description

  local remaining = POWER[accuracy] + 1 -- the probability that is still unassigned, plus one
  local symbol = 0
  while remaining > 1 do
    if symbol > largest_symbol then
      refuse("FSE table with too many symbols")
    end
    if position >= total_bits or available < MAX_VALUE_BITS then
      position = wrap(position, total_bits)
      bits, available = look_ahead(bytes, first, last, position)
    end

    -- Each value is a probability plus one, stored in just enough bits for the probability that is still unassigned.
    -- For example, if `remaining` is 5, the values 0 and 1 take two bits, and 2 to 5 take three.
    local width = highest_bits[remaining]
    local half = powers[width]
    local short_values = 2 * half - 1 - remaining -- this many of the smallest values take one bit less
    local value = bits % half
    if value >= short_values then
      value = bits % (2 * half)
      width = width + 1
      if value >= half then
        value = value - short_values
      end
    end
    local unit = powers[width]
    bits = (bits - bits % unit) / unit
    available = available - width
    position = position + width

    local probability = value - 1
    probabilities[symbol] = probability
    symbol = symbol + 1
    if probability > 0 then
      remaining = remaining - probability
    elseif probability < 0 then
      remaining = remaining - 1
    else
      local zeros
      zeros, position = read_zero_run(bytes, first, last, wrap(position, total_bits), total_bits)
      available = 0 -- `bits` is out of date now
      for _ = 1, zeros do
        probabilities[symbol] = 0
        symbol = symbol + 1
      end
    end
  end

  local next_byte = first + shift_right(position + 7, 3)
  if next_byte > last + 1 then
    refuse("FSE table truncated")
  end
  return probabilities, symbol, accuracy, next_byte
end

-- A state's width and base depend only on the accuracy and on the state's `number`, so we compute them all in advance.
local STEPS = {}
for accuracy = 0, MAX_ACCURACY do
  local widths, bases = {}, {}
  for number = 1, 2 * POWER[accuracy] - 1 do
    widths[number] = accuracy - HIGHEST_BIT[number]
    bases[number] = number * POWER[widths[number]] - POWER[accuracy]
  end
  STEPS[accuracy] = { widths = widths, bases = bases }
end

-- Returns an empty decoding table of the largest size. Callers reuse it, because creating one costs more than filling it.
local function new_fse_table()
  local symbols, numbers = {}, {}
  for state = 0, POWER[MAX_ACCURACY] - 1 do
    symbols[state], numbers[state] = 0, 0
  end
  return { symbols = symbols, numbers = numbers }
end

local NEXT_NUMBERS = {} -- scratch space: by symbol, the number for its next state

-- Fills in a decoding table, and returns it (section 4.1.1, "From normalized distribution to decoding tables").
local function build_fse_table(fse, probabilities, symbol_count, accuracy)
  local size = POWER[accuracy]
  local symbols, numbers, next_numbers = fse.symbols, fse.numbers, NEXT_NUMBERS

  -- Symbols with a probability of "less than one" get one state each, from the end of the table.
  local first_reserved = size
  for symbol = 0, symbol_count - 1 do
    local probability = probabilities[symbol]
    if probability < 0 then
      first_reserved = first_reserved - 1
      symbols[first_reserved] = symbol
      probability = 1
    end
    next_numbers[symbol] = probability
  end

  -- The others are scattered over the remaining states.
  local step = shift_right(size, 1) + shift_right(size, 3) + 3
  local position = 0
  for symbol = 0, symbol_count - 1 do
    for _ = 1, probabilities[symbol] do
      symbols[position] = symbol
      repeat
        position = (position + step) % size
      until position < first_reserved
    end
  end

  for state = 0, size - 1 do
    local symbol = symbols[state]
    local number = next_numbers[symbol]
    numbers[state] = number
    next_numbers[symbol] = number + 1
  end
  fse.accuracy, fse.widths, fse.bases = accuracy, STEPS[accuracy].widths, STEPS[accuracy].bases
  return fse
end

-- The table of a single symbol, which takes no bits (section 3.1.1.3.2.1, RLE_Mode).
local function build_rle_table(symbol)
  local steps = STEPS[0]
  return { accuracy = 0, symbols = { [0] = symbol }, numbers = { [0] = 1 }, widths = steps.widths, bases = steps.bases }
end

return {
  build_fse_table = build_fse_table,
  build_rle_table = build_rle_table,
  new_fse_table = new_fse_table,
  read_distribution = read_distribution,
}

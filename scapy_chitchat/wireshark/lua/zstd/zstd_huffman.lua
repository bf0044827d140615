-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Decodes Huffman-coded literals (RFC 8878, section 4.2).
--
-- A tree is described by a *weight* for each byte value. A symbol with weight w takes up 2^(w-1) cells of the decoding
-- table, and weight 0 means that it doesn't occur. For example, the weights a=2, b=1, c=1 give the table [b, c, a, a],
-- which is indexed by the next two bits. So b is 00, c is 01, and a is just 1.

local Bits = require("zstd_bits")
local Fse = require("zstd_fse")

local byte = string.byte
local POWER, highest_bit, open_bitstream = Bits.POWER, Bits.highest_bit, Bits.open_bitstream
local refill, refuse, shift_right = Bits.refill, Bits.refuse, Bits.shift_right
local split, unread_bits = Bits.split, Bits.unread_bits
local build_fse_table, new_fse_table, read_distribution = Fse.build_fse_table, Fse.new_fse_table, Fse.read_distribution

-- libzstd: by accuracy, the highest symbol that fits in its workspace for the weights' table. Valid weights stop at 12.
local LARGEST_WEIGHT_SYMBOL = { [5] = 91, [6] = 11 }
local WEIGHTS_TABLE = new_fse_table()

-- Reads FSE-compressed weights into `weights`, and returns how many there are (section 4.2.1.2). Two states take turns
-- until the bits run out.
local function read_fse_weights(bytes, first, last, weights)
  local probabilities, symbol_count, accuracy, at = read_distribution(bytes, first, last, 6, 255)
  if symbol_count - 1 > LARGEST_WEIGHT_SYMBOL[accuracy] then
    refuse("Huffman weights with too many symbols")
  end
  local fse = build_fse_table(WEIGHTS_TABLE, probabilities, symbol_count, accuracy)
  local symbols, numbers, widths, bases, powers = fse.symbols, fse.numbers, fse.widths, fse.bases, POWER
  local bits, available, position = refill(bytes, at, open_bitstream(bytes, at, last))
  local state, other
  state, bits, available = split(bits, available, accuracy)
  other, bits, available = split(bits, available, accuracy)
  if unread_bits(at, available, position) < 0 then
    refuse("Huffman weights truncated")
  end
  local count = 0
  repeat
    if count > 253 then
      refuse("too many Huffman weights")
    elseif available < 6 then
      bits, available, position = refill(bytes, at, bits, available, position)
    end
    weights[count] = symbols[state]
    count = count + 1
    local number = numbers[state]
    available = available - widths[number]
    local unit = powers[available]
    local rest = bits % unit
    state, other = other, bases[number] + (bits - rest) / unit
    bits = rest
  until position < at and unread_bits(at, available, position) < 0
  weights[count] = symbols[state]
  return count + 1
end

-- Reads the weights of all symbols but the last into `weights`. Returns how many there are, and the index of the next
-- byte (section 4.2.1.1). They are either FSE-compressed, or stored as four bits each.
local function read_weights(bytes, first, last, weights)
  if first > last then
    refuse("Huffman tree truncated")
  end
  local header = byte(bytes, first)
  local is_compressed = header < 128
  local size = is_compressed and header or shift_right(header - 126, 1)
  if first + size > last then
    refuse("Huffman tree truncated")
  end
  if is_compressed then
    return read_fse_weights(bytes, first + 1, first + size, weights), first + size + 1
  end
  for index = 1, size do
    local pair = byte(bytes, first + index)
    weights[2 * index - 2] = shift_right(pair, 4)
    weights[2 * index - 1] = pair % 16
  end
  return header - 127, first + size + 1
end

-- Works out the last symbol's weight, which is whatever brings the number of table cells up to a power of two (section
-- 4.2.1). Sets spans[weight] to the number of cells for all symbols of that weight, and returns the depth of the tree.
-- libzstd: accepts 12-bit codes, although the RFC only allows 11. At least two symbols must have the longest code.
local function complete_weights(weights, count, spans)
  for weight = 0, 12 do
    spans[weight] = 0
  end
  for symbol = 0, count - 1 do
    local weight = weights[symbol]
    if weight > 12 then
      refuse("Huffman weight too large")
    end
    spans[weight] = spans[weight] + 1
  end
  local sum = 0
  for weight = 1, 12 do
    spans[weight] = spans[weight] * POWER[weight - 1]
    sum = sum + spans[weight]
  end
  if sum == 0 then
    refuse("Huffman tree without symbols")
  end
  local depth = highest_bit(sum) + 1
  local missing = POWER[depth] - sum
  local last_weight = highest_bit(missing) + 1
  if depth > 12 or POWER[last_weight - 1] ~= missing then
    refuse("Huffman weights do not make a tree")
  end
  spans[last_weight] = spans[last_weight] + missing
  if spans[1] < 2 or spans[1] % 2 == 1 then
    refuse("Huffman weights do not make a tree")
  end
  weights[count] = last_weight
  return depth
end

-- The decoding table: `symbols` maps the next `depth` bits to a symbol, and `lengths` maps that symbol to the number of
-- bits it really uses. One table is enough, because we finish each frame before starting the next.
local HUFFMAN = { symbols = {}, lengths = {} }
for code = 0, 4095 do
  HUFFMAN.symbols[code] = 0
end
local WEIGHTS, SPANS = {}, {} -- scratch space

-- Reads a tree description, and returns the decoding table and the index of the next byte (section 4.2.1.3).
local function read_huffman_table(bytes, first, last)
  local weights, spans, symbols, lengths, powers = WEIGHTS, SPANS, HUFFMAN.symbols, HUFFMAN.lengths, POWER
  local count, next_byte = read_weights(bytes, first, last, weights)
  local depth = complete_weights(weights, count, spans)

  local next_cell = spans -- converted in place: by weight, the first cell that is still free
  local start = 0
  for weight = 1, depth do
    local span = spans[weight]
    next_cell[weight] = start
    start = start + span
  end

  for symbol = 0, count do
    local weight = weights[symbol]
    if weight > 0 then
      local from = next_cell[weight]
      local next_from = from + powers[weight - 1]
      for code = from, next_from - 1 do
        symbols[code] = symbol
      end
      next_cell[weight] = next_from
      lengths[symbol] = depth + 1 - weight
    end
  end
  HUFFMAN.depth = depth
  return HUFFMAN, next_byte
end

-- Decodes one stream into literals[from..to], and returns whether that used up its bits exactly (section 4.2.2).
local function decode_huffman_stream(bytes, first, last, huffman, literals, from, to)
  if last < first or byte(bytes, last) == 0 then
    return false
  end
  local bits, available, position = open_bitstream(bytes, first, last)
  local symbols, lengths, depth = huffman.symbols, huffman.lengths, huffman.depth
  local powers, get = POWER, byte
  for index = from, to do
    if available < depth then
      if position - 4 >= first then -- a faster refill(): five bytes at once, and no call
        local a, b, c, d, e = get(bytes, position - 4, position)
        bits = bits * 1099511627776 + e * 4294967296 + d * 16777216 + c * 65536 + b * 256 + a
        available = available + 40
        position = position - 5
      else
        bits, available, position = refill(bytes, first, bits, available, position)
      end
    end
    local unit = powers[available - depth]
    local symbol = symbols[(bits - bits % unit) / unit]
    literals[index] = symbol
    available = available - lengths[symbol]
    bits = bits % powers[available]
  end
  return unread_bits(first, available, position) == 0
end

return { decode_huffman_stream = decode_huffman_stream, read_huffman_table = read_huffman_table }

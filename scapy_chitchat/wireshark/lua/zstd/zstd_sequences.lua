-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Reads and executes the second half of a compressed block: the sequences (RFC 8878, section 3.1.1.3.2).
--
-- A sequence says "append so many literals, and then copy so many bytes from so far back". Its three values are the literal
-- length (ll), the match length (ml) and the offset (of). Each is stored as an FSE-coded *code* plus some extra bits, and
-- all three share one bitstream.
--
-- For example, with the literals "abcd", the sequence (ll 3, offset 3, ml 5) gives "abc" and then "abcab". The leftover "d" is
-- appended after the last sequence.
--
-- Appending to a Lua string copies it, so a frame's output is kept in two parts, `settled .. recent`. We append to the short
-- `recent`, and only move that to `settled` once it exceeds RECENT_SIZE bytes.

local Bits = require("zstd_bits")
local Fse = require("zstd_fse")

local byte, rep, sub = string.byte, string.rep, string.sub
local ceil, min = math.ceil, math.min
local POWER, REFILLED, little_endian = Bits.POWER, Bits.REFILLED, Bits.little_endian
local open_bitstream, refill, refuse = Bits.open_bitstream, Bits.refill, Bits.refuse
local shift_right, split, unread_bits = Bits.shift_right, Bits.split, Bits.unread_bits
local build_fse_table, build_rle_table, new_fse_table = Fse.build_fse_table, Fse.build_rle_table, Fse.new_fse_table
local read_distribution = Fse.read_distribution

local RECENT_SIZE = 1024 -- too high makes each append slow, and too low copies `settled` too often

local LONG_COUNT_BASE = 0x7F00 -- a sequence count in three bytes starts where those in two bytes end
local PREDEFINED_MODE, RLE_MODE, FSE_MODE = 0, 1, 2 -- the fourth mode repeats the previous block's table

-- Builds the table for turning a code into a length, which is its baseline plus some extra bits (section 3.1.1.3.2.1.1).
-- The first `plain` codes have no extra bits, and count up from `minimum`. `listed` has the extra bits of the others.
local function length_codes(plain, minimum, listed)
  local baselines, extras, baseline = {}, {}, plain + minimum
  for code = 0, plain - 1 do
    baselines[code], extras[code] = code + minimum, 0
  end
  for index, extra in ipairs(listed) do
    local code = plain + index - 1
    baselines[code], extras[code] = baseline, extra
    baseline = baseline + POWER[extra]
  end
  return { baselines = baselines, extras = extras }
end

local LITERAL_LENGTH_CODES = length_codes(16, 0, { 1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16 })
local MATCH_LENGTH_CODES = length_codes(32, 3, { 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16 })

-- Section 3.1.1.3.2.2, default distributions.
local function default_table(accuracy, listed)
  local probabilities = {}
  for index, probability in ipairs(listed) do
    probabilities[index - 1] = probability
  end
  return build_fse_table(new_fse_table(), probabilities, #listed, accuracy)
end

-- The three codes in a sequence. `own` is filled in when a block describes a table, and `default` is the predefined one.
local LITERAL_LENGTHS = {
  name = "literal_lengths", largest_code = 35, largest_accuracy = 9, own = new_fse_table(),
  default = default_table(6, {
    4, 3, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 2, 1, 1, 1, 1, 1, -1, -1, -1, -1,
  }),
}
local OFFSETS = {
  name = "offsets", largest_code = 31, largest_accuracy = 8, own = new_fse_table(),
  default = default_table(5, {
    1, 1, 1, 1, 1, 1, 2, 2, 2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, -1, -1, -1, -1, -1,
  }),
}
local MATCH_LENGTHS = {
  name = "match_lengths", largest_code = 52, largest_accuracy = 9, own = new_fse_table(),
  default = default_table(6, {
    1, 4, 3, 2, 2, 2, 2, 2, 2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1,
    1, 1, 1, 1, 1, 1, 1, 1, 1, -1, -1, -1, -1, -1, -1, -1,
  }),
}

-- Section 3.1.1.3.2.1, sequences section header: the number of sequences, and the index of the byte after it.
local function read_sequence_count(bytes, first, last)
  if first > last then
    refuse("sequences truncated")
  end
  local lead = byte(bytes, first)
  if lead < 128 then
    return lead, first + 1
  end
  local size = lead == 255 and 3 or 2
  if first + size - 1 > last then
    refuse("sequences truncated")
  end
  if size == 3 then
    return little_endian(bytes, first + 1, 2) + LONG_COUNT_BASE, first + 3
  end
  return (lead - 128) * 256 + byte(bytes, first + 1), first + 2
end

-- Sets frame[code.name] to the FSE table for one of the three codes, and returns the index of the next byte (section
-- 3.1.1.3.2.1, "Symbol compression modes").
local function read_sequence_table(frame, bytes, first, last, code, mode)
  if mode == PREDEFINED_MODE then
    frame[code.name] = code.default
  elseif mode == RLE_MODE then
    if first > last or byte(bytes, first) > code.largest_code then
      refuse("sequence code out of range")
    end
    frame[code.name] = build_rle_table(byte(bytes, first))
    return first + 1
  elseif mode == FSE_MODE then
    local probabilities, symbol_count, accuracy, next_byte =
      read_distribution(bytes, first, last, code.largest_accuracy, code.largest_code)
    frame[code.name] = build_fse_table(code.own, probabilities, symbol_count, accuracy)
    return next_byte
  elseif not frame[code.name] then
    refuse("no sequence table to repeat")
  end
  return first
end

-- The offset values 1 to 3 refer to the three most recently used offsets (section 3.1.1.5). In a sequence without literals,
-- they mean the second, the third, and the last minus one instead. Returns the new three, starting with the one to use now.
local function repeat_offset(value, without_literals, last_offset, second_offset, third_offset)
  if without_literals then
    value = value + 1
  end
  if value == 1 then
    return last_offset, second_offset, third_offset
  elseif value == 2 then
    return second_offset, last_offset, third_offset
  elseif value == 3 then
    return third_offset, last_offset, second_offset
  elseif last_offset == 1 then
    refuse("offset of zero")
  end
  return last_offset - 1, last_offset, second_offset
end

-- Returns the `length` bytes that start `offset` bytes before the end of the output. If a match is longer than its
-- offset, it repeats itself.
local function match(settled, recent, offset, length)
  local from, size = #recent - offset + 1, min(offset, length)
  local piece
  if from > 0 then
    piece = sub(recent, from, from + size - 1)
  else
    from = from + #settled
    piece = sub(settled, from, from + size - 1)
    if #piece < size then
      piece = piece .. sub(recent, 1, size - #piece)
    end
  end
  if size < length then
    local times = ceil(length / size)
    return sub(rep(piece, times), 1, length)
  end
  return piece
end

-- Decodes the `count` sequences in first..last, and appends their output to the frame (sections 3.1.1.3.2.1.2 and
-- 3.1.1.4). `room` is how many bytes this block may produce.
--
-- This is the hottest loop in the decoder, and function calls would cost more than its actual work. So it is deliberately
-- one long function that keeps everything in locals, and writes split() out. These lines read `width` bits:
--
--   available = available - width
--   unit = powers[available]
--   rest = bits % unit              -- the bits that remain
--   value = (bits - rest) / unit
--
-- zstd_fse.lua explains the `symbols`, `numbers`, `widths` and `bases` of a table.
local function execute_sequences(frame, literals, room, bytes, first, last, count)
  local ll, of, ml = frame.literal_lengths, frame.offsets, frame.match_lengths
  local ll_symbols, ll_numbers, ll_widths, ll_bases = ll.symbols, ll.numbers, ll.widths, ll.bases
  local of_symbols, of_numbers, of_widths, of_bases = of.symbols, of.numbers, of.widths, of.bases
  local ml_symbols, ml_numbers, ml_widths, ml_bases = ml.symbols, ml.numbers, ml.widths, ml.bases
  local ll_baselines, ll_extras = LITERAL_LENGTH_CODES.baselines, LITERAL_LENGTH_CODES.extras
  local ml_baselines, ml_extras = MATCH_LENGTH_CODES.baselines, MATCH_LENGTH_CODES.extras
  local powers, substring = POWER, sub

  local settled, recent = frame.settled, frame.recent
  local settled_size, literals_size = #settled, #literals
  local used = 0 -- how many literals have been copied
  local last_offset, second_offset, third_offset = frame.last_offset, frame.second_offset, frame.third_offset
  local bits, available, position = refill(bytes, first, open_bitstream(bytes, first, last))
  local ll_state, of_state, ml_state, extra, unit, rest
  ll_state, bits, available = split(bits, available, ll.accuracy)
  of_state, bits, available = split(bits, available, of.accuracy)
  ml_state, bits, available = split(bits, available, ml.accuracy)

  for sequences_left = count - 1, 0, -1 do
    -- 1. Each state gives a code, and each code plus its extra bits gives a value.
    local ll_code, of_code, ml_code = ll_symbols[ll_state], of_symbols[of_state], ml_symbols[ml_state]
    if of_code > 16 then -- the offset would be larger than any output that we allow
      refuse("offset beyond the start of the frame")
    elseif available < REFILLED then
      bits, available, position = refill(bytes, first, bits, available, position)
    end
    available = available - of_code
    unit = powers[available]
    rest = bits % unit
    local offset = powers[of_code] + (bits - rest) / unit
    bits = rest
    local literal_length, match_length = ll_baselines[ll_code], ml_baselines[ml_code]
    if ml_code > 31 or ll_code > 15 then -- lower codes have no extra bits
      bits, available, position = refill(bytes, first, bits, available, position)
      extra, bits, available = split(bits, available, ml_extras[ml_code])
      match_length = match_length + extra
      bits, available, position = refill(bytes, first, bits, available, position)
      extra, bits, available = split(bits, available, ll_extras[ll_code])
      literal_length = literal_length + extra
    end

    -- 2. Advance the three states, except after the last sequence. To save assignments, `bits` and `rest` swap roles
    -- in the second of the three reads.
    if sequences_left > 0 then
      if available < REFILLED then
        bits, available, position = refill(bytes, first, bits, available, position)
      end
      local ll_number, ml_number, of_number = ll_numbers[ll_state], ml_numbers[ml_state], of_numbers[of_state]
      available = available - ll_widths[ll_number]
      unit = powers[available]
      rest = bits % unit
      ll_state = ll_bases[ll_number] + (bits - rest) / unit
      available = available - ml_widths[ml_number]
      unit = powers[available]
      bits = rest % unit
      ml_state = ml_bases[ml_number] + (rest - bits) / unit
      available = available - of_widths[of_number]
      unit = powers[available]
      rest = bits % unit
      of_state = of_bases[of_number] + (bits - rest) / unit
      bits = rest
    end

    -- 3. Turn the offset value into a real offset.
    if offset > 3 then
      offset = offset - 3
      last_offset, second_offset, third_offset = offset, last_offset, second_offset
    else
      last_offset, second_offset, third_offset =
        repeat_offset(offset, literal_length == 0, last_offset, second_offset, third_offset)
      offset = last_offset
    end

    -- 4. Copy the literals and the match. Usually the match lies entirely in `settled` or entirely in `recent`.
    room = room - literal_length - match_length
    local used_next = used + literal_length
    if room < 0 or used_next > literals_size then
      refuse("sequence beyond its literals or its output")
    end
    local produced = settled_size + #recent
    local from = produced + literal_length - offset -- where the match starts in the whole output, counting from 0
    if from < 0 then
      refuse("offset beyond the start of the frame")
    elseif from + match_length <= settled_size then
      recent = recent .. substring(literals, used + 1, used_next) .. substring(settled, from + 1, from + match_length)
    elseif from >= settled_size and from + match_length <= produced then
      from = from - settled_size
      recent = recent .. substring(literals, used + 1, used_next) .. substring(recent, from + 1, from + match_length)
    else
      recent = recent .. substring(literals, used + 1, used_next)
      recent = recent .. match(settled, recent, offset, match_length)
    end
    used = used_next
    if #recent > RECENT_SIZE then
      settled, recent = settled .. recent, ""
      settled_size = #settled
    end
  end

  if unread_bits(first, available, position) ~= 0 then
    refuse("sequences do not end at their start")
  elseif room < literals_size - used then
    refuse("too much output")
  end
  frame.settled, frame.recent = settled, recent .. sub(literals, used + 1)
  frame.last_offset, frame.second_offset, frame.third_offset = last_offset, second_offset, third_offset
end

-- Reads the sequences section in at..last, and appends the block's content to the frame's output.
local function read_sequences(frame, literals, room, bytes, at, last)
  local count
  count, at = read_sequence_count(bytes, at, last)
  if count == 0 then
    if at <= last then
      refuse("bytes after a block without sequences")
    end
    frame.recent = frame.recent .. literals
    return
  end
  if at > last or byte(bytes, at) % 4 ~= 0 then
    refuse("sequences truncated, or reserved bits in their header")
  elseif count * 3 > room then -- a match has at least three bytes
    refuse("too much output")
  end
  local modes = byte(bytes, at)
  at = read_sequence_table(frame, bytes, at + 1, last, LITERAL_LENGTHS, shift_right(modes, 6))
  at = read_sequence_table(frame, bytes, at, last, OFFSETS, shift_right(modes, 4) % 4)
  at = read_sequence_table(frame, bytes, at, last, MATCH_LENGTHS, shift_right(modes, 2) % 4)
  execute_sequences(frame, literals, room, bytes, at, last, count)
end

return { RECENT_SIZE = RECENT_SIZE, read_sequences = read_sequences }

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Helpers for reading numbers, strings and addresses, and for formatting them.

local Constants = require("constants")
local byte, find, format, gsub, sub, add = string.byte, string.find, string.format, string.gsub, string.sub, TreeItem.add
local add_packet_field, set_generated = TreeItem.add_packet_field, TreeItem.set_generated

local ADDRESS_SIZES = { [4] = 4, [6] = 16 } -- by IP version
local LONGEST_LABEL = 80 -- bytes of a string that are shown in a label

-- The little-endian number in `size` bytes, at most four, from offset `at`.
local function little_endian(bytes, at, size)
  local a, b, c, d = byte(bytes, at + 1, at + size)
  return a + (b or 0) * 256 + (c or 0) * 65536 + (d or 0) * 16777216
end

-- The big-endian number in `size` bytes, at most four, from offset `at`.
local function big_endian(bytes, at, size)
  local number = 0
  for index = at + 1, at + size do
    number = number * 256 + byte(bytes, index)
  end
  return number
end

-- Returns the high and low 32 bits of the little-endian 64-bit number at offset `at`. Lua 5.2 can't hold it in one number.
local function halves(bytes, at)
  if not at then
    return 0, 0 -- the message's protocol version has removed this number
  end
  local a, b, c, d, e, f, g, h = byte(bytes, at + 1, at + 8)
  return e + f * 256 + g * 65536 + h * 16777216, a + b * 256 + c * 65536 + d * 16777216
end

-- Formats the little-endian 64-bit number at offset `at` in decimal.
local function decimal(bytes, at)
  local high, low = halves(bytes, at)
  if high == 0 and low < 2147483648 then
    return format("%d", low)
  elseif high < 2097152 then -- below 2^53
    return format("%.0f", high * 4294967296 + low)
  end
  return tostring(UInt64.new(low, high))
end

-- The multi-byte sequences that Rust accepts as UTF-8, which excludes surrogates and overlong forms.
local SEQUENCES = {
  "^[\194-\223][\128-\191]",
  "^\224[\160-\191][\128-\191]", "^[\225-\236\238\239][\128-\191][\128-\191]", "^\237[\128-\159][\128-\191]",
  "^\240[\144-\191][\128-\191][\128-\191]", "^[\241-\243][\128-\191][\128-\191][\128-\191]",
  "^\244[\128-\143][\128-\191][\128-\191]",
}

local MAX_MEMOIZED = 10000

-- Returns a table in which looking up a string gives compute(string). Results for short strings are cached, because the same
-- names appear in every message.
local function memo(compute)
  local count = 0
  return setmetatable({}, {
    __index = function(kept, text)
      local result = compute(text)
      if count < MAX_MEMOIZED and #text <= LONGEST_LABEL then
        kept[text], count = result, count + 1
      end
      return result
    end,
  })
end

local IS_PLAIN = memo(function(text)
  return find(text, "^[ -~]*$") ~= nil
end)

-- Returns the offset of the first byte that isn't valid UTF-8, or nil if the whole string is valid.
local function utf8_error(text)
  local at = not IS_PLAIN[text] and find(text, "[\128-\255]")
  while at do
    local sequence
    for _, pattern in ipairs(SEQUENCES) do
      sequence = sequence or string.match(text, pattern, at)
    end
    if not sequence then
      return at - 1
    end
    at = find(text, "[\128-\255]", at + #sequence)
  end
  return nil
end

local function escaped(text)
  return (gsub(text, ".", function(one)
    return format("\\x%02x", byte(one))
  end))
end

-- Makes a string from the wire safe to show on one line. It is shortened to `longest` bytes, and control characters,
-- text-direction marks and invalid UTF-8 are escaped.
local function printable(text, longest)
  longest = longest or LONGEST_LABEL
  local shortened = #text > longest
  if shortened then
    local last = longest
    while last > 0 and byte(text, last + 1) >= 128 and byte(text, last + 1) < 192 do -- don't split a character
      last = last - 1
    end
    text = sub(text, 1, last)
  end
  if not IS_PLAIN[text] then
    if utf8_error(text) then
      text = gsub(text, "[\128-\255]", escaped)
    end
    text = gsub(text, "[%z\1-\31\127]", escaped)
    text = gsub(text, "\194[\128-\159]", escaped) -- U+0080 to U+009F: control characters
    text = gsub(text, "\216\156", escaped) -- U+061C: the Arabic letter mark
    text = gsub(text, "\226\128[\142\143\168-\174]", escaped) -- U+200E, U+200F, U+2028 to U+202E: marks, separators
    text = gsub(text, "\226\129[\166-\169]", escaped) -- U+2066 to U+2069: isolates
  end
  return shortened and text .. "..." or text
end

-- Like printable(), but shortens a key in the middle, because keys tend to share a prefix and end with an ID.
local function short_key(key)
  if #key <= Constants.KEY_HEAD + #"..." + Constants.KEY_TAIL then
    return printable(key)
  end
  local tail = gsub(sub(key, -Constants.KEY_TAIL), "^[\128-\191]+", "")
  return printable(key, Constants.KEY_HEAD) .. printable(tail)
end

-- "1 key", "2 keys"
local function plural(count, noun)
  return format(count == 1 and "%d %s" or "%d %ss", count, noun)
end

-- "250 ms", "2.5 s"
local function duration_text(seconds)
  if seconds < 1 then
    return format("%.0f ms", seconds * 1000)
  end
  return format("%.1f s", seconds)
end

-- Formats an IP address of 4 or 16 bytes so that a port can follow it: 10.0.0.1 or [::1].
local function format_address(raw)
  if #raw == 4 then
    return format("%d.%d.%d.%d", byte(raw, 1, 4))
  end
  -- With a colon at each end, as in ":0:0:0:0:0:0:0:1:", every group looks the same.
  local text = ":" .. gsub(raw, "..", function(group)
    return format("%x:", big_endian(group, 0, 2))
  end)
  for zeros = 8, 2, -1 do -- the longest run of zeros is left out
    local first, last = find(text, string.rep(":0", zeros) .. ":", 1, true)
    if first then
      text = sub(text, 1, first) .. sub(text, last)
      break
    end
  end
  text = gsub(text, "^:(%x)", "%1")
  text = gsub(text, "(%x):$", "%1")
  return "[" .. text .. "]"
end

local ADDRESS_TEXTS = memo(format_address)

local function address_text(raw)
  return ADDRESS_TEXTS[raw]
end

-- Adds a string field. If we don't pass a value, Wireshark assumes ASCII. But a value that we pass ends at its first NUL, and
-- invalid UTF-8 in it isn't replaced, so those strings go through Wireshark's own UTF-8 decoder.
local function add_text(tree, field, span, text)
  if not IS_PLAIN[text] and find(text, "[%z\128-\255]") then
    local leaf = add_packet_field(tree, field, span, ENC_UTF_8)
    return find(text, "%z") and leaf:append_text(Constants.AFTER_NUL) or leaf
  end
  return add(tree, field, span, text)
end

-- Adds a field that isn't on the wire, unless its value is nil or false.
local function add_generated(tree, field, value)
  if value then
    set_generated(add(tree, field, value), true)
  end
end

-- By the 8 bytes of a number: its date, or false. Wireshark copies an NSTime when it adds one, so they can be shared.
local TIMES = memo(function(raw)
  local digits = decimal(raw, 0)
  local is_time = #digits == 10 or #digits == 19
  return is_time and NSTime.new(tonumber(sub(digits, 1, 10)), tonumber(sub(digits, 11)) or 0)
end)

-- Shows a 64-bit number as a date, if it has as many digits as a current Unix time in seconds or nanoseconds.
local function add_time(tree, field, bytes, at)
  add_generated(tree, field, TIMES[sub(bytes, at + 1, at + 8)])
end

return {
  little_endian = little_endian, big_endian = big_endian, halves = halves, decimal = decimal, utf8_error = utf8_error,
  printable = printable, plural = plural, address_text = address_text, add_text = add_text, add_generated = add_generated,
  add_time = add_time, memo = memo, short_key = short_key, duration_text = duration_text, ADDRESS_SIZES = ADDRESS_SIZES,
}

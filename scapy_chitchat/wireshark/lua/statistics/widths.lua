-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Measures valid UTF-8 text in the columns of a terminal, where an accent takes none and an ideograph takes two.

local Constants = require("constants")
local Values = require("values")

local byte, format, gmatch, gsub, sub = string.byte, string.format, string.gmatch, string.gsub, string.sub

local CHARACTER = "()([^\128-\191][\128-\191]*)" -- its position, and its bytes
local NOT_ASCII = "[\192-\255][\128-\191]*"

-- `bounds` has the first and last code point of each range (widths.py).
local function is_among(code_point, bounds)
  for index = 2, #bounds, 2 do
    if code_point <= bounds[index] then
      return code_point >= bounds[index - 1]
    end
  end
  return false
end

local function code_point_of(character)
  local code_point = byte(character) % 2 ^ (7 - #character)
  for index = 2, #character do
    code_point = code_point * 64 + byte(character, index) % 64
  end
  return code_point
end

-- Escapes the characters that look like nothing or like a space, as in \u{200b}, so that you can tell strings apart.
local function made_visible(text)
  return (gsub(text, NOT_ASCII, function(character)
    local code_point = code_point_of(character)
    return is_among(code_point, Constants.INVISIBLE) and format("\\u{%x}", code_point)
  end))
end

local WIDTHS = Values.memo(function(character)
  local code_point = code_point_of(character)
  if is_among(code_point, Constants.ZERO_WIDTH) then
    return 0
  end
  return is_among(code_point, Constants.DOUBLE_WIDTH) and 2 or 1
end)

local function width_of(text)
  local width = #text
  for character in gmatch(text, NOT_ASCII) do
    width = width - #character + WIDTHS[character]
  end
  return width
end

-- Returns as many whole characters from the start of a text as fit in `room` columns.
local function head_of(text, room)
  for position, character in gmatch(text, CHARACTER) do
    room = room - width_of(character)
    if room < 0 then
      return sub(text, 1, position - 1)
    end
  end
  return text
end

return { head_of = head_of, made_visible = made_visible, width_of = width_of }

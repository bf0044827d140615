-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The two ends of a frame, whatever Wireshark displays for them.
--
-- Lua gets an address only as it is displayed, which may be a resolved name. But it can compare addresses, so the number
-- behind a name is found bit by bit.

local Names, Values = require("names"), require("values")
local char, find, sub = string.char, string.find, string.sub

local function address_of(bytes)
  local text = Values.address_text(bytes)
  return #bytes == 4 and Address.ip(text) or Address.ipv6(sub(text, 2, -2))
end

local function bytes_of(address)
  local bytes, size = "", address <= Address.ip("255.255.255.255") and 4 or 16
  while #bytes < size do
    local value = 0
    for _, bit in ipairs({ 128, 64, 32, 16, 8, 4, 2, 1 }) do
      if address_of(bytes .. char(value + bit) .. string.rep("\0", size - #bytes - 1)) <= address then
        value = value + bit
      end
    end
    bytes = bytes .. char(value)
  end
  return bytes
end

local IS_IPV4 = Values.memo(function(shown)
  return find(shown, "^[0-9.]*$") ~= nil
end)

local resolved = {} -- by name: each address that has it, and its host

-- An address as it is written before a port.
local function host_of(address)
  local shown = tostring(address)
  if IS_IPV4[shown] then
    return shown
  elseif find(shown, ":", 1, true) then
    return "[" .. shown .. "]"
  end
  resolved[shown] = resolved[shown] or {}
  for other, host in pairs(resolved[shown]) do
    if other == address then
      return host
    end
  end
  resolved[shown][address] = Values.address_text(bytes_of(address))
  return resolved[shown][address]
end

-- The sender and the receiver of a frame (names.lua). The ports are those of the frame unless they are given.
local function speakers_of(pinfo, source_port, destination_port)
  local from = Names.speaker_at(host_of(pinfo.src), source_port or pinfo.src_port)
  return from, Names.speaker_at(host_of(pinfo.dst), destination_port or pinfo.dst_port)
end

return { speakers_of = speakers_of }

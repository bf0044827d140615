-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Finds the sender and receiver of a frame, even when name resolution is turned on.
--
-- Lua can only read an address the way Wireshark displays it, which may be a host name. It can compare addresses, though, so we
-- recover the IP address behind a name with a binary search.

local Names, Values = require("names"), require("values")
local char, find, sub = string.char, string.find, string.sub

local function address_of(bytes)
  local text = Values.address_text(bytes)
  return #bytes == 4 and Address.ip(text) or Address.ipv6(sub(text, 2, -2))
end

-- Returns the 4 or 16 bytes of an address. Each bit, from the top down, is set if that doesn't overshoot.
local function bytes_of(address)
  local is_ipv4 = address <= Address.ip("255.255.255.255")
  local size = is_ipv4 and 4 or 16
  local bytes = ""
  while #bytes < size do
    local padding = string.rep("\0", size - #bytes - 1)
    local value = 0
    for _, bit in ipairs({ 128, 64, 32, 16, 8, 4, 2, 1 }) do
      if address_of(bytes .. char(value + bit) .. padding) <= address then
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

local resolved = {} -- by host name, then by Address object: the numeric form. Several addresses can share a name.

-- Returns the numeric form of an address, such as 10.0.0.1 or [::1].
local function host_of(address)
  local shown = tostring(address)
  if IS_IPV4[shown] then
    return shown
  elseif find(shown, ":", 1, true) then
    return "[" .. shown .. "]"
  end
  resolved[shown] = resolved[shown] or {}
  for other, host in pairs(resolved[shown]) do -- equal addresses are different objects, so we can't just look it up
    if other == address then
      return host
    end
  end
  resolved[shown][address] = Values.address_text(bytes_of(address))
  return resolved[shown][address]
end

-- Returns the speakers (names.lua) that sent and received a frame. The ports default to those that Wireshark found.
local function speakers_of(pinfo, source_port, destination_port)
  local from = Names.speaker_at(host_of(pinfo.src), source_port or pinfo.src_port)
  return from, Names.speaker_at(host_of(pinfo.dst), destination_port or pinfo.dst_port)
end

return { speakers_of = speakers_of }

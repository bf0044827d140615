-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Registers our UDP ports. Wireshark only keeps one dissector per port, so we remember whose place we took. That lets us pass on
-- the datagrams that aren't ours, and give a port back when the preference changes.

local Constants, Fields, Protocol = require("constants"), require("fields"), require("protocol")
local PROTOCOL, DEFAULT_PORTS, PREFS = Fields.PROTOCOL, Protocol.DEFAULT_PORTS, Protocol.PREFS
local ONE_WAY_PORTS = Constants.ONE_WAY_PORTS
local UDP_PORTS = DissectorTable.get("udp.port")

-- Returns the set of ports in a range such as "7280,8000-8010".
local function ports_in(range)
  local ports = {}
  for first, last in string.gmatch(range, "(%d+)%-?(%d*)") do
    for port = tonumber(first), tonumber(last) or tonumber(first) do
      ports[port] = true
    end
  end
  return ports
end

local IS_DEFAULT_PORT = ports_in(DEFAULT_PORTS)

local ORIGINAL_OWNERS = {} -- by default port: the dissector that had it before this file was loaded
for port in pairs(IS_DEFAULT_PORT) do
  ORIGINAL_OWNERS[port] = UDP_PORTS:get_dissector(port)
end

-- Registering

local applied_range
local taken = {} -- by port: { previous_owner = a dissector or nil }

-- Wireshark returns a new object for each lookup, so dissectors can only be compared by name.
local function belongs_to(port, dissector)
  return tostring(UDP_PORTS:get_dissector(port)) == tostring(dissector)
end

local function take(port)
  taken[port] = { previous_owner = UDP_PORTS:get_dissector(port) }
  UDP_PORTS:add(port, PROTOCOL)
end

local function give_back(port)
  local previous_owner = taken[port].previous_owner
  taken[port] = nil
  if previous_owner then
    UDP_PORTS:add(port, previous_owner)
  else
    UDP_PORTS:remove(port, PROTOCOL)
  end
end

-- Applies the `ports` preference. There can be work to do even if it hasn't changed, because a port that we had to leave alone
-- becomes available when the user removes its Decode As entry.
local function register()
  local wanted = ports_in(PREFS.ports)
  local has_changed = PREFS.ports ~= applied_range
  applied_range = PREFS.ports

  local our_dissector = Dissector.get(string.lower(PROTOCOL.name))
  for port in pairs(taken) do
    local is_outdated = has_changed or not wanted[port]
    if is_outdated and belongs_to(port, our_dissector) then
      give_back(port)
    end
  end

  if PREFS.ports == DEFAULT_PORTS then
    for port in pairs(wanted) do
      if not taken[port] and belongs_to(port, ORIGINAL_OWNERS[port]) then -- Decode As and later plugins take precedence
        take(port)
      end
    end
  elseif has_changed then
    for port in pairs(wanted) do
      take(port)
    end
  end
end

-- Sharing the default ports

-- Whether other protocols may be using this port too. They do use the default ports, but a user who has set the ports or
-- chosen one with Decode As wants everything on them decoded.
local function is_shared(pinfo)
  local matched = pinfo.match_uint -- not a port if we were called for a conversation
  local is_called_by_port = matched == pinfo.src_port or matched == pinfo.dst_port
  if is_called_by_port and not IS_DEFAULT_PORT[matched] then
    return false
  end
  return PREFS.ports == DEFAULT_PORTS and (IS_DEFAULT_PORT[pinfo.src_port] or IS_DEFAULT_PORT[pinfo.dst_port])
end

local function is_bound(port, side)
  return IS_DEFAULT_PORT[port] and (ONE_WAY_PORTS[port] or side) == side
end

-- Whether the Scapy layer is only bound to this port for the opposite direction. That is never the case for chitchat itself.
local function is_wrong_direction(pinfo)
  if not ONE_WAY_PORTS[pinfo.match_uint] or PREFS.ports ~= DEFAULT_PORTS then
    return false
  end
  return not (is_bound(pinfo.src_port, "sport") or is_bound(pinfo.dst_port, "dport"))
end

-- An extractor makes Wireshark build a tree for every frame, so we only create it if there is somebody to pass datagrams to.
local data_lengths = next(ORIGINAL_OWNERS) and Field.new("data.len")

-- Lua isn't told when a dissector declines a datagram. The only sign is that Wireshark has shown all of it as Data.
local function was_declined(tvb)
  for _, length in ipairs({ data_lengths() }) do
    if length.value == tvb:len() then
      return true
    end
  end
  return false
end

-- In Wireshark 4.0, a C dissector that runs into the end of a truncated packet throws an exception straight through Lua, which
-- stops working after a hundred of them. So we have to present the packet as complete. This was fixed by 4.4.
local LEAKS_EXCEPTIONS = string.find(get_version(), "^4%.[0-3]%.")

-- Offers a datagram to its port's original owner. Returns its size, or 0 if UDP should go on to try other dissectors.
local function pass_on(tvb, pinfo, tree)
  local owner = ORIGINAL_OWNERS[pinfo.match_uint]
  if not owner or tvb:len() == 0 then
    return 0
  end
  if LEAKS_EXCEPTIONS then
    tvb = tvb():tvb()
  end
  pcall(owner.call, owner, tvb, pinfo, tree) -- this raises for a malformed packet, which Wireshark has already marked
  return was_declined(tvb) and 0 or tvb:len()
end

return { register = register, is_shared = is_shared, is_wrong_direction = is_wrong_direction, pass_on = pass_on }

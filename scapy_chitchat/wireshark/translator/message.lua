-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Reads a whole message, and registers the dissector with Wireshark.

-- Reads the outermost layer straight into the protocol's own subtree.
local function read_first(r, target)
  local layer = layer_at(r, target)
  if layer.read then
    layer.read(r, r.values)
  else
    read_layer(r, layer)
  end
end

local PORTS_BY_TYPE = { [2] = PORTS.tcp, [3] = PORTS.udp } -- by pinfo.port_type

local function is_bound(ports, port, side)
  return ports.taken[port] and (ports.one_way[port] or side) == side
end

-- Whether the Scapy layer is only bound to this port for the opposite direction.
local function is_wrong_direction(ports, pinfo)
  if not ports.one_way[pinfo.match_uint] then
    return false
  end
  return not (is_bound(ports, pinfo.src_port, "sport") or is_bound(ports, pinfo.dst_port, "dport"))
end

-- In Wireshark 4.0, a C dissector that runs into the end of a truncated packet throws an exception straight through Lua, which
-- stops working after a hundred of them. So we have to present the packet as complete. This was fixed by 4.4.
local LEAKS_EXCEPTIONS = string.find(get_version(), "^4%.[0-3]%.")

-- The names of all the loaded dissectors that were generated like this one, as a set that their files share.
local GENERATED = package.loaded.generated_from_scapy or {}
package.loaded.generated_from_scapy = GENERATED

-- Hands a message to the dissector that had its port before us, or else shows it as Data. If we declined it instead, a heuristic
-- dissector could claim the whole conversation, including our own direction.
local function pass_on(ports, tvb, pinfo, tree)
  local data = Dissector.get("data")
  local owner = ports.taken[pinfo.match_uint].previous_owner or data
  if not GENERATED[tostring(owner)] then
    if ports == PORTS.tcp then
      owner = data -- Lua can't pass on TCP's details of the segment, and some of Wireshark's dissectors crash without them
    elseif LEAKS_EXCEPTIONS then
      tvb = tvb():tvb()
    end
  end
  pcall(owner.call, owner, tvb, pinfo, tree) -- this raises for a malformed packet, which Wireshark has already marked
  return tvb:len()
end

function PROTOCOL.dissector(tvb, pinfo, tree)
  local size = tvb:len()
  if size == 0 then
    return 0
  end
  local ports = PORTS_BY_TYPE[pinfo.port_type]
  if ports and is_wrong_direction(ports, pinfo) then
    return pass_on(ports, tvb, pinfo, tree)
  end
  pinfo.cols.protocol, pinfo.cols.info = PROTOCOL.name, NAME
  local root = tree:add(PROTOCOL, tvb:range(0, size))
  root:set_text(NAME)
  local r = {
    bytes = tvb:raw(0, size), tvb = tvb, pinfo = pinfo,
    at = 0, start = 0, stop = size,
    tree = root, root = tree,
    values = {}, depth = 0,
    cut = tvb:reported_len() > size or pinfo.fragmented or pinfo.in_error_pkt,
  }
  within(r, size, read_first, FIRST)
  within(r, size - r.at, show_rest, F.padding)
  return size
end

-- This dissector takes its ports from other dissectors. For any other port, choose it with Analyze, Decode As.
for transport, ports in pairs(PORTS) do
  local known = DissectorTable.get(transport .. ".port")
  known:add_for_decode_as(PROTOCOL)
  ports.taken = {}
  for _, port in ipairs(ports.all) do
    ports.taken[port] = { previous_owner = known:get_dissector(port) }
    known:add(port, PROTOCOL)
    GENERATED[tostring(known:get_dissector(port))] = true
  end
end

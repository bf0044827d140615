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
local function is_wrong_direction(pinfo, port)
  local ports = PORTS_BY_TYPE[pinfo.port_type]
  if not (ports and ports.one_way[port]) then
    return false
  end
  return not (is_bound(ports, pinfo.src_port, "sport") or is_bound(ports, pinfo.dst_port, "dport"))
end

-- In Wireshark 4.0, a C dissector that runs into the end of a truncated packet throws an exception straight through Lua, which
-- stops working after a hundred of them. So we have to present the packet as complete. This was fixed by 4.4.
local LEAKS_EXCEPTIONS = string.find(get_version(), "^4%.[0-3]%.")

-- All the loaded dissectors that were generated like this one, by name, in a table that their files share. Each has its
-- `passes_on` function there, or just `true` if an older version wrote it.
local GENERATED = package.loaded.generated_from_scapy or {}
package.loaded.generated_from_scapy = GENERATED

-- Returns whether we would pass on a message that we get through `port`, and who had that port before us.
local function passes_on(pinfo, port)
  if not is_wrong_direction(pinfo, port) then
    return false
  end
  return true, PORTS_BY_TYPE[pinfo.port_type].taken[port].previous_owner
end

-- Returns the dissector, if any, that ends up with a message that `dissector` gets through `port`.
local function recipient(dissector, pinfo, port)
  local ask = GENERATED[tostring(dissector)]
  if type(ask) ~= "function" then
    return dissector
  end
  local is_passed_on, previous_owner = ask(pinfo, port)
  if not is_passed_on then
    return dissector
  end
  if PORTS_BY_TYPE[pinfo.port_type] == PORTS.tcp and not GENERATED[tostring(previous_owner)] then
    return nil -- Lua can't pass on TCP's details of the segment, and some of Wireshark's dissectors crash without them
  end
  return recipient(previous_owner, pinfo, port)
end

-- Finds a dissector for a message in the wrong direction. Returns its size, or 0 to make Wireshark try the other port.
-- We only decline it if that port has a taker. Otherwise, a heuristic dissector could claim the whole conversation, including
-- our own direction.
local function pass_on(tvb, pinfo, tree)
  local ports, port = PORTS_BY_TYPE[pinfo.port_type], pinfo.match_uint
  local other_port = port == pinfo.src_port and pinfo.dst_port or pinfo.src_port
  local owner = recipient(ports.taken[port].dissector, pinfo, port)
  local other = recipient(ports.table:get_dissector(other_port), pinfo, other_port)

  if not GENERATED[tostring(owner)] then
    local has_declined = ports == PORTS.udp and other_port < port -- UDP tries the lower port first
    local is_only_taker = other and not owner and not has_declined
    if GENERATED[tostring(other)] or is_only_taker then
      return 0
    end
    if LEAKS_EXCEPTIONS then
      tvb = tvb():tvb()
    end
  end
  if owner and can_hand_over() then
    hand_over(owner, tvb, pinfo, tree)
  else
    Dissector.get("data"):call(tvb, pinfo, tree)
  end
  return tvb:len()
end

function PROTOCOL.dissector(tvb, pinfo, tree)
  local size = tvb:len()
  if size == 0 then
    return 0
  end
  if USED.depth == 0 or USED.frame ~= pinfo.number then -- an exception may have ended the last frame at any depth
    USED.frame, USED.depth, USED.layers, USED.handovers = pinfo.number, 0, 0, 0
  end
  if is_wrong_direction(pinfo, pinfo.match_uint) then
    return pass_on(tvb, pinfo, tree)
  end
  pinfo.cols.protocol, pinfo.cols.info = PROTOCOL.name, NAME
  local root = tree:add(PROTOCOL, tvb:range(0, size))
  root:set_text(NAME)
  local r = {
    bytes = tvb:raw(0, size), tvb = tvb, pinfo = pinfo,
    at = 0, start = 0, stop = size,
    tree = root, root = tree,
    values = {}, marks = {},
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
  ports.table, ports.taken = known, {}
  for _, port in ipairs(ports.all) do
    local previous_owner = known:get_dissector(port)
    known:add(port, PROTOCOL)
    ports.taken[port] = { dissector = known:get_dissector(port), previous_owner = previous_owner }
    GENERATED[tostring(known:get_dissector(port))] = passes_on
  end
end

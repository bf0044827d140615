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

function PROTOCOL.dissector(tvb, pinfo, tree)
  local size = tvb:len()
  if size == 0 then
    return 0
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
for name, ports in pairs(PORTS) do
  local known = DissectorTable.get(name)
  known:add_for_decode_as(PROTOCOL)
  for _, port in ipairs(ports) do
    known:add(port, PROTOCOL)
  end
end

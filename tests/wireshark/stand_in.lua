-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- A mock of Wireshark's Lua API, for trying the dissector on a version of Lua (5.3 or newer) that none of our tsharks has:
--
--     lua5.5 stand_in.lua DISSECTOR < DATAGRAMS
--
-- Each input line has a frame number, a time, the source and its port, the destination and its port, and the payload in hex.
-- The datagrams are dissected in two passes, as by `tshark -2 -V`. Each output line has a frame number, a field's filter
-- name, and the text of its value in hex.

local function nothing() end

local function itself(self)
  return self
end

local function hex(text)
  return (text:gsub(".", function(char) return ("%02x"):format(char:byte()) end))
end

-- Returns a table in which every key exists, with the value make(key).
local function with_every_key(make)
  return setmetatable({}, { __index = function(_, name) return make(name) end })
end

local function name_itself(name)
  return name
end

-- Constants and registration

base, frametype, ftypes = with_every_key(function() return 0 end), with_every_key(name_itself), with_every_key(name_itself)
expert = { group = with_every_key(name_itself), severity = with_every_key(name_itself) }
ENC_UTF_8, ENC_ASCII, ENC_NA, ENC_BIG_ENDIAN, ENC_LITTLE_ENDIAN, MENU_TOOLS_UNSORTED = 2, 0, 0, 0, 0x80000000, 0
set_plugin_info, register_menu, register_stat_cmd_arg, gui_enabled = nothing, nothing, nothing, nothing
register_postdissector = nothing
function get_version() return "4.6.0" end
Dissector = { get = nothing }
Pref = with_every_key(function() return function(_, default) return default end end)
ProtoField = with_every_key(function(kind) return function(name) return { name = name, kind = kind } end end)
ProtoExpert = { new = function(name) return { name = name } end }

local protocol -- set when the dissector registers for its ports
local udp_ports = { add = function(_, _, added) protocol = added end, remove = nothing, get_dissector = function() return nil end }
DissectorTable = { get = function() return udp_ports end }

local inits = {} -- Wireshark calls every function that was ever assigned to `init`
function Proto(name)
  return setmetatable({ name = name:upper(), prefs = {}, register_heuristic = nothing }, {
    __newindex = function(self, key, value)
      if key == "init" then inits[#inits + 1] = value else rawset(self, key, value) end
    end,
  })
end

-- Values

local function unsigned(number)
  if number >= 0 then return tostring(number) end
  local tens = (number >> 1) // 5
  return tens .. number - tens * 10
end

local function shown_as(text)
  return setmetatable({}, { __tostring = function() return text end })
end

local function class(new)
  return setmetatable({ new = new }, { __call = function(_, ...) return new(...) end })
end

UInt64 = class(function(low, high) return shown_as(unsigned((high or 0) << 32 | low)) end)
NSTime = class(function(seconds, nanoseconds) return shown_as(("%d.%09d"):format(seconds or 0, nanoseconds or 0)) end)

-- Bytes: one class stands in for Tvb, TvbRange and ByteArray

local Bytes = {}
Bytes.__index = Bytes
Tvb, TvbRange = Bytes, Bytes

local function bytes_of(data)
  return setmetatable({ data = data }, Bytes)
end

function Bytes:raw(at, size)
  at = at or 0
  size = (not size or size == -1) and #self.data - at or size
  assert(at >= 0 and size >= 0 and at + size <= #self.data, "Range is out of bounds")
  return self.data:sub(at + 1, at + size)
end

function Bytes:range(at, size) return bytes_of(self:raw(at, size)) end
function Bytes:len() return #self.data end
function Bytes:uint() return (string.unpack(">I" .. #self.data, self.data)) end
function Bytes:le_uint() return (string.unpack("<I" .. #self.data, self.data)) end
function Bytes:le_uint64() return shown_as(unsigned(self:le_uint())) end
Bytes.__call, Bytes.reported_len, Bytes.captured_len, Bytes.string = Bytes.range, Bytes.len, Bytes.len, Bytes.raw
Bytes.tvb, Bytes.bytes = itself, itself
ByteArray = { new = bytes_of }

-- The tree: there is only one item, which prints whatever is added to it

local printed_frame -- nil in the first pass

TreeItem = { referenced = function() return true end }
TreeItem.__index = TreeItem
for name in ("set_text append_text prepend_text set_generated set_hidden set_len add_expert_info"):gmatch("%S+") do
  TreeItem[name] = itself
end

local function adding(read_number)
  return function(item, field, range, value)
    if getmetatable(range) ~= Bytes then
      value = range
    elseif value == nil and field.kind then
      value = field.kind:find("^uint") and unsigned(read_number(range)) or range.data
    end
    if printed_frame and field.name then
      print(printed_frame, field.name, hex(tostring(value or "")))
    end
    return item
  end
end

TreeItem.add, TreeItem.add_le = adding(Bytes.uint), adding(Bytes.le_uint)
TreeItem.add_proto_expert_info, TreeItem.add_tvb_expert_info = TreeItem.add, TreeItem.add

function TreeItem:add_packet_field(field, range, encoding)
  return (encoding & ENC_LITTLE_ENDIAN ~= 0 and self.add_le or self.add)(self, field, range)
end

local function columns()
  local column = with_every_key(function() return nothing end)
  return setmetatable({}, { __index = function() return column end, __newindex = nothing })
end

-- Main

dofile(arg[1])
for _, init in ipairs(inits) do
  init()
end

local lines = {}
for line in io.lines() do
  lines[#lines + 1] = line
end
for pass = 1, 2 do
  for _, line in ipairs(lines) do
    local frame, time, src, src_port, dst, dst_port, payload = line:match(("(%S+) "):rep(6) .. "(%x*)")
    local pinfo = {
      number = tonumber(frame), rel_ts = tonumber(time), abs_ts = tonumber(time), visited = pass == 2, cols = columns(),
      src = src, src_port = tonumber(src_port), dst = dst, dst_port = tonumber(dst_port),
      in_error_pkt = false, fragmented = false,
    }
    local data = payload:gsub("..", function(pair) return string.char(tonumber(pair, 16)) end)
    printed_frame = pinfo.visited and frame or nil
    protocol.dissector(bytes_of(data), pinfo, setmetatable({ visible = pinfo.visited }, TreeItem))
  end
end

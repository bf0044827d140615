-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Feeds packets to the statistics (statistics.lua), and offers each of them as `tshark -q -z chitchat,NAME` and as a window
-- under Tools > Chitchat.
--
-- The tap only exists once someone asks for a statistic. Its filter mentions every field that the statistic reads, which makes
-- the dissector add those fields. Extractors (Field.new) would be simpler, but they have to exist before the first packet, so
-- they would slow down every dissection even if nobody wanted statistics.

local Addresses = require("addresses")
local Constants = require("constants")
local Protocol = require("protocol")
local Statistics = require("statistics")
local Tables = require("tables")

local format, match, concat = string.format, string.match, table.concat

local UDP_HEADER_SIZE = 8
local MISSING_NOTICE = "Not shown: %s.\nTo see them, turn on the chitchat.analyze_conversations preference.\n\n"

-- Maps "chitchat.type" to "type", for every field that some statistic reads.
local SHORT_NAMES = { chitchat = "chitchat", ["udp.length"] = "udp.length" }
for _, statistic in ipairs(Statistics) do
  for _, name in ipairs(statistic.fields) do
    SHORT_NAMES["chitchat." .. name] = name
  end
end

-- Returns a filter that matches every chitchat message and mentions the statistic's fields.
local function tap_filter(statistic, user_filter)
  local mentioned = { "chitchat", "udp.length" }
  for _, name in ipairs(statistic.fields) do
    table.insert(mentioned, "chitchat." .. name)
  end
  local filter = format("chitchat && !icmp && !icmpv6 && (%s)", concat(mentioned, " || "))
  if user_filter then
    return format("%s && (%s)", filter, user_filter)
  end
  return filter
end

-- Returns the size of a message as it was sent. If we only have its start, the UDP header still has the full length.
local function message_size(latest)
  local udp_length = latest["udp.length"] -- the innermost one, and nil for an exported PDU
  local sent = udp_length and udp_length.value - UDP_HEADER_SIZE - Protocol.PREFS.skip_bytes or 0
  return math.max(sent, latest.chitchat.len)
end

-- Passes the current packet to a collector.
local function feed(collector, pinfo, node)
  local from, to = Addresses.speakers_of(pinfo)
  local packet = { frame = pinfo.number, time = pinfo.rel_ts, node = node, latest = {}, from = from, to = to }
  local on_field = collector.on_field or {}
  for _, field_info in ipairs({ all_field_infos() }) do
    local name = SHORT_NAMES[field_info.name]
    if name then
      packet.latest[name] = field_info
      if on_field[name] then
        on_field[name](packet)
      end
    end
  end
  packet.size = message_size(packet.latest)
  if collector.on_packet then
    collector.on_packet(packet)
  end
end

local function render(statistic, collector, write)
  if Protocol.PREFS.analyze_conversations or not statistic.missing then
    return collector.render(write)
  end
  local notice = format(MISSING_NOTICE, statistic.missing)
  return statistic.all_missing and notice or notice .. collector.render(write)
end

-- Starts collecting a statistic, and returns the tap. `write` formats a table (tables.lua), and `show` is called with the text
-- whenever it has changed. Raises an error if the filter is invalid.
local function start_tap(statistic, node, user_filter, write, show)
  if user_filter then
    Listener.new("frame", user_filter):remove() -- check it alone first, so that an error only quotes what the user typed
  end
  local tap = Listener.new("frame", tap_filter(statistic, user_filter))
  local collector = statistic.start(node)
  local has_changed = true
  function tap.packet(pinfo)
    feed(collector, pinfo, node)
    has_changed = true
  end
  function tap.reset()
    collector = statistic.start(node)
    has_changed = true
  end
  function tap.draw()
    if has_changed then
      has_changed = false
      show(render(statistic, collector, write))
    end
  end
  return tap
end

-- tshark ------------------------------------------------------------------------------------------------------------------

-- Splits "chitchat,NAME[=NODE][,FILTER]" into the node and the filter. Either may be nil.
local function parse_argument(argument)
  local node, filter = match(argument, "^chitchat,%a+=([^,]*),?(.*)$")
  if not node then
    filter = match(argument, "^chitchat,%a+,?(.*)$")
  end
  return node, filter ~= "" and filter or nil
end

local function start_in_tshark(statistic, argument)
  local node, filter = parse_argument(argument)
  if node and not statistic.by_node then
    report_failure(format("-z %s: this table cannot be filtered by node", argument))
    return
  end
  local ok, failure = pcall(start_tap, statistic, node, filter, Tables.for_terminal, io.write)
  if not ok then
    local without_location = match(failure, "Filter.*")
    report_failure(format("-z %s: %s", argument, without_location or failure))
  end
end

-- The Wireshark GUI -------------------------------------------------------------------------------------------------------

-- Asks Wireshark to run all packets past the taps again. Returns false if no packets came, which is also what happens while it
-- is still loading a capture.
local function retap()
  local saw_packet = false
  local probe = Listener.new("frame")
  function probe.packet()
    saw_packet = true
  end
  retap_packets()
  probe:remove()
  return saw_packet
end

-- Opens a window with a statistic over the packets that match the current display filter.
local function open_window(statistic)
  local window = TextWindow.new("Chitchat: " .. statistic.title)
  local filter = match(get_filter() or "", "%S.*")
  local heading = filter and format("Display filter: %s\n\n", filter) or ""
  local function show(text)
    window:set(heading .. text)
  end

  local is_valid, tap = pcall(start_tap, statistic, nil, filter, Tables.for_window, show)
  if not is_valid then
    tap = nil
    show("This filter is invalid. Correct or clear it, and open this window again.")
  end
  local function stop_tap()
    if tap then
      tap:remove()
      tap = nil
    end
  end
  window:set_atclose(function()
    stop_tap()
    window = nil -- until now, this reference kept the window from being garbage-collected, which would have closed it
  end)
  if statistic.button then
    window:add_button("Show only: " .. statistic.button, function()
      set_filter(Constants.FILTERS[statistic.button])
      apply_filter()
    end)
  end

  if not tap then
    return
  end
  local saw_packets = retap()
  if not saw_packets and window then
    -- A pass that is already running builds no trees, and Wireshark aborts if it meets a tap with a filter.
    stop_tap()
    window:set("No capture is open, or Wireshark is still reading it. Reopen this window once the capture has loaded.")
  end
end

for _, statistic in ipairs(Statistics) do
  local function start(argument)
    start_in_tshark(statistic, argument)
  end
  register_stat_cmd_arg("chitchat," .. statistic.name, start)
  if statistic.name == "messages" then
    register_stat_cmd_arg("chitchat,tree", start) -- the name that people know from dns,tree
  end
  register_menu("Chitchat/" .. statistic.title, function()
    open_window(statistic)
  end, MENU_TOOLS_UNSORTED)
end

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Statistics over the messages of a capture: `tshark -q -z chitchat,members` prints them, Wireshark shows them in a window
-- (Tools, Chitchat). It is the same tap, which is only there from when somebody asks.
--
-- A tap sees the fields that its filter names, because the dissector then shows these. An extractor (Field.new) would have
-- to be there before the first packet, and be looked for in each, whether or not anybody wants statistics.

local Addresses, Constants, Conversation = require("addresses"), require("constants"), require("conversation")
local Fields, Names, Pairing, Protocol = require("fields"), require("names"), require("pairing"), require("protocol")
local Tables, Values, Verdicts = require("tables"), require("values"), require("verdicts")
local BAD_CLUSTER, IS_REQUEST, NAMES = Constants.BAD_CLUSTER, Pairing.IS_REQUEST, Fields.NAMES
local EXPERTS = Protocol.EXPERTS
local format, gsub, sub, concat = string.format, string.gsub, string.sub, table.concat

-- Of each statistic: name, title, fields (all that it reads, by filter names without "chitchat."), start. Some have `show`,
-- the name of a filter for the messages concerned, or `by_node`: they can be had of one node.
--
-- start(node) gives functions: `on`, by name of a field, called when it comes; `finish`, called behind each packet; and `text`,
-- which gets a writer of tables.lua. The first two get the packet: frame, time (seconds in the capture), size, the speakers
-- `from` and `to`, node (the one that is asked for, if any), and `last`, the fields that came so far by name.
-- Fields come in the order of the tree: an item is complete with its last one, and what a Node operation says holds for the
-- operations up to the next.
local STATISTICS = {}

local function new_statistic(name, title, fields)
  local new = { name = name, title = title, fields = fields }
  STATISTICS[#STATISTICS + 1] = new
  return new
end

local function value(packet, name)
  local info = packet.last[name]
  return info and info.value
end

-- The whole text of a field. `printable` gets single characters, because it shortens, and keys may differ only at their end.
local function words(packet, name)
  return (gsub(value(packet, name) or "", "[^ -~][\128-\191]?[\128-\191]?[\128-\191]?", Values.printable))
end

local function key_of(...)
  return concat({ ... }, "\0")
end

-- A generation_id, as a date where it counts seconds since 1970, or thousandths and so on.
local function generation_text(generation_id)
  local digits = tostring(generation_id)
  local seconds = #digits >= 10 and (#digits - 10) % 3 == 0 and tonumber(sub(digits, 1, 10))
  if not seconds or seconds < Constants.EARLIEST_TIME or seconds >= 4102444800 then -- from 2015 to 2099
    return digits
  end
  return os.date("!%Y-%m-%d %H:%M:%SZ", seconds)
end

-- The row of this key, made of `new` where there is none.
local function row_of(rows, key, new)
  rows[key] = rows[key] or new
  return rows[key]
end

local ENDS = { "from", "to" }

-- Groups entries into rows. An entry has a `frame`, perhaps a `kind`, and any of the speakers `from` and `to`. A row has the
-- `entries` with the same `kind` and the same `ends`: the addresses, and the names of their owners at those frames. Later frames
-- can reveal a name, so this is done only when the table is written.
local function grouped(entries)
  local rows = {}
  for _, entry in ipairs(entries) do
    local key, ends = tostring(entry.kind), {}
    for _, column in ipairs(ENDS) do
      local speaker = entry[column]
      if speaker then
        ends[column] = { address = speaker.address, name = Names.name_at(speaker, entry.frame) or speaker.address }
        key = key_of(key, speaker.address, ends[column].name)
      end
    end
    table.insert(row_of(rows, key, { kind = entry.kind, ends = ends, entries = {} }).entries, entry)
  end
  return rows
end

-- The grouped entries, with the labels `from` and `to`. A name that was at several addresses gets the address too. With `node`,
-- gives only the rows from or to that node.
local function rows_by_node(entries, node)
  local rows, chosen, first_at, has_moved = grouped(entries), {}, {}, {}
  for _, row in pairs(rows) do
    for _, owner in pairs(row.ends) do
      first_at[owner.name] = first_at[owner.name] or owner.address
      has_moved[owner.name] = has_moved[owner.name] or first_at[owner.name] ~= owner.address
    end
  end
  for key, row in pairs(rows) do
    for column, owner in pairs(row.ends) do
      row[column] = has_moved[owner.name] and format("%s (%s)", owner.name, owner.address) or owner.name
      if node == owner.name then
        chosen[key] = row
      end
    end
  end
  return node and chosen or rows
end

local LONGEST_NAME, LONGEST_VALUE = 200, 80 -- bytes that are shown of a name or key, and of a value

local function shortened(text, longest)
  longest = longest or LONGEST_NAME
  if #text <= longest then
    return text
  end
  return gsub(sub(text, 1, longest), "[\192-\255][\128-\191]*$", "") .. "..."
end

---------------------------------------------------------------------------------------------------------------------------

local messages = new_statistic("messages", "Messages and bytes", { "type", "version" })

local function count_message(row, size)
  row.Count, row.Bytes = (row.Count or 0) + 1, (row.Bytes or 0) + size
  row.Max = math.max(row.Max or 0, size)
  row.Average = math.floor(row.Bytes / row.Count + 0.5)
end

function messages.start()
  local by_type, entries = {}, {}
  return {
    finish = function(packet)
      local kind = NAMES.type[value(packet, "type")] or "unknown"
      local version = NAMES.version[value(packet, "version")] or "unknown"
      count_message(row_of(by_type, kind .. version, { type = kind, version = version }), packet.size)
      entries[#entries + 1] = { frame = packet.frame, from = packet.from, to = packet.to, size = packet.size }
    end,
    text = function(write)
      local by_pair = rows_by_node(entries)
      for _, row in pairs(by_pair) do
        for _, entry in ipairs(row.entries) do
          count_message(row, entry.size)
        end
      end
      local columns = { "Count", "Bytes", "Average", "Max" }
      local types = Tables.sorted(by_type, "-Count", "type", "version")
      local pairs = Tables.sorted(by_pair, "from", "-Count", "to")
      return write("Messages by type", "Type", columns, types, function(row)
        return format("%s (%s)", row.type, row.version)
      end) .. write("Messages by node", "Source / Destination", columns, pairs, function(row)
        return row.from, row.to
      end)
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local answers = new_statistic("answers", "Answers and response times", { "type" })
answers.by_node, answers.show = true, "Unanswered"

-- The times that half, 90 % and 99 % of the answers took at most, and the longest, in milliseconds.
local function add_times(row)
  table.sort(row.times)
  for name, share in pairs({ Median = 0.5, ["90%"] = 0.9, ["99%"] = 0.99, Max = 1 }) do
    row[name] = row.times[math.ceil(#row.times * share)]
  end
end

local COLUMN_OF = { ["in time"] = "Answered", late = "Late", unanswered = "Unanswered" }

-- Counts what has become of a row's requests by now.
local function count_outcomes(row)
  row.times, row.Sent, row.Answered, row.Late, row.Refused, row.Unanswered, row.Unknown = {}, 0, 0, 0, 0, 0, 0
  for _, request in ipairs(row.entries) do
    if not Pairing.original_of(request, true) then
      local result, seconds = Pairing.outcome(request, true)
      local column = seconds and request.response.kind == BAD_CLUSTER and "Refused" or COLUMN_OF[result] or "Unknown"
      row.Sent, row[column] = row.Sent + 1, row[column] + 1
      row.times[#row.times + 1] = seconds and math.floor(seconds * 1e9 + 0.5) / 1e6
    end
  end
end

function answers.start(node)
  local requests = {}
  return {
    finish = function(packet)
      local sighting = Pairing.sighting_in(packet.frame)
      if sighting and IS_REQUEST[sighting.kind] then
        requests[#requests + 1] = sighting
      end
    end,
    text = function(write)
      local chosen, timed, missed = rows_by_node(requests, node), {}, {} -- missed: late and unanswered requests by destination
      for _, row in pairs(chosen) do
        row.type = NAMES.type[row.kind]
        count_outcomes(row)
        missed[row.to] = (missed[row.to] or 0) + row.Unanswered + row.Late
      end
      for key, row in pairs(chosen) do
        add_times(row)
        row.missed, timed[key], chosen[key] = missed[row.to], row.Max and row, row.Sent > 0 and row or nil
      end
      local function text(title, columns, sorted)
        return write(title, "Request / Source", columns, sorted, function(row)
          return format("%s to %s", row.type, row.to), row.from
        end)
      end
      local late = Conversation.duration(Pairing.late_after())
      return text(
        format("Requests (Late: over %s; Refused: BadCluster; Unknown: can't tell)", late),
        { "Sent", "Answered", "Late", "Refused", "Unanswered", "Unknown" },
        Tables.sorted(chosen, "-missed", "to", "type", "-Unanswered", "from")
      ) .. text("Response times (ms)", { "Median", "90%", "99%", "Max" }, Tables.sorted(timed, "to", "type", "from"))
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local members = new_statistic("members", "Cluster members", {
  "cluster_id", "node_digest.node_id", "node_digest.generation_id", "node_digest.ip_version", "node_digest.ip",
  "node_digest.ipv6", "node_digest.port", "node_digest.heartbeat", "node_digest.last_gc_version", "node_digest.max_version",
})
members.by_node = true

local function take_entry(runs, packet)
  local function told(name)
    return value(packet, "node_digest." .. name)
  end
  local node, run, heartbeat = words(packet, "node_digest.node_id"), told("generation_id"), told("heartbeat")
  if packet.node and node ~= packet.node then
    return
  end
  local is_v4 = told("ip_version") == 4
  local address = format(is_v4 and "%s:%s" or "[%s]:%s", tostring(told(is_v4 and "ip" or "ipv6")), told("port"))
  local row = row_of(runs, key_of(node, tostring(run), address), {
    node = node, run = run, address = address, cluster = "", Frame = packet.frame, Heartbeat = heartbeat,
    ["Last Beat"] = packet.time,
  })
  packet.entries = packet.entries or {}
  table.insert(packet.entries, row)
  if row.Heartbeat < heartbeat then
    row.Heartbeat, row["Last Beat"] = heartbeat, packet.time
  end
  for column, name in pairs({ ["Max Version"] = "max_version", ["GC Version"] = "last_gc_version" }) do
    if not row[column] or row[column] < told(name) then
      row[column] = told(name)
    end
  end
end

function members.start()
  local runs = {}
  return {
    on = {
      ["node_digest.max_version"] = function(packet)
        take_entry(runs, packet)
      end,
      cluster_id = function(packet) -- stands behind the digest
        for _, row in ipairs(packet.entries or {}) do
          row.cluster = words(packet, "cluster_id")
        end
      end,
    },
    text = function(write)
      local title = "Nodes in digests (Frame: first seen; Last Beat: last heartbeat increase, in s)"
      local columns = { "Frame", "Heartbeat", "Last Beat", "Max Version", "GC Version" }
      local sorted = Tables.sorted(runs, "cluster", "node", "run", "address")
      return write(title, "Cluster / Node / Generation", columns, sorted, function(row)
        local cluster = row.cluster == "" and "(cluster unknown)" or shortened(row.cluster)
        return cluster, format("%s (%s)", shortened(row.node), row.address), generation_text(row.run)
      end)
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local KEY_VALUE = {
  "node_op.node_id", "node_op.generation_id", "key_value_op", "key_value_op.key", "key_value_op.value",
  "key_value_op.version", "key_value_op.status",
}
local keys = new_statistic("keys", "Keys by node", KEY_VALUE)
keys.by_node = true

-- Statistics over key-values: `take` is called with each, and the node and run that it is of.
local function on_key_value(take)
  return {
    ["key_value_op.status"] = function(packet)
      local node = words(packet, "node_op.node_id")
      if not packet.node or node == packet.node then
        take(packet, node, value(packet, "node_op.generation_id"))
      end
    end,
  }
end

local function key_text(row)
  if row.status == "Delete" then
    return shortened(row.key) .. " [deleted]"
  end
  local mark = row.status == "DeleteAfterTtl" and " [TTL]" or ""
  return format("%s = %s%s", shortened(row.key), shortened(row.value, LONGEST_VALUE), mark)
end

function keys.start()
  local rows = {}
  local function take(packet, node, run)
    local key, version = words(packet, "key_value_op.key"), value(packet, "key_value_op.version")
    local row = row_of(rows, key_of(node, tostring(run), key), { node = node, run = run, key = key, Changes = 0, Sent = 0 })
    row.Sent = row.Sent + 1
    if not row.Version or row.Version < version then
      row.Frame, row.Version, row.Changes = packet.frame, version, row.Changes + 1
      row.value = words(packet, "key_value_op.value")
      row.status = NAMES.key_value_op_status[value(packet, "key_value_op.status")]
    end
  end
  return {
    on = on_key_value(take),
    text = function(write)
      local columns, sorted = { "Frame", "Version", "Changes", "Sent" }, Tables.sorted(rows, "node", "run", "key")
      local title = "Last value of each key (Frame: where this value first appeared)"
      return write(title, "Node (Generation) / Key", columns, sorted, function(row)
        return format("%s (%s)", shortened(row.node), generation_text(row.run)), key_text(row)
      end)
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local prefixes = new_statistic("prefixes", "Bytes by key prefix", KEY_VALUE)
prefixes.by_node = true

function prefixes.start()
  local rows = {}
  local function take(packet, node)
    local key = words(packet, "key_value_op.key")
    local prefix = string.match(key, "^[^:/]*[:/]") or key
    local row = row_of(rows, prefix, { prefix = prefix, Keys = 0, Sent = 0, Bytes = 0, known = {} })
    local last = packet.last["key_value_op.status"]
    row.Sent, row.Bytes = row.Sent + 1, row.Bytes + last.offset + last.len - packet.last.key_value_op.offset
    if not row.known[key_of(node, key)] then
      row.known[key_of(node, key)] = true
      row.Keys = row.Keys + 1
    end
  end
  return {
    on = on_key_value(take),
    text = function(write)
      local title = "Key-values by prefix (up to the first : or /), in bytes before compression"
      return write(title, "Prefix", { "Keys", "Sent", "Bytes" }, Tables.sorted(rows, "-Bytes", "prefix"), function(row)
        return shortened(row.prefix)
      end)
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local resets = new_statistic("resets", "Resets", { "finding", "finding.node" })
resets.by_node, resets.show = true, "Resets"

function resets.start()
  local entries = {}
  return {
    on = {
      ["finding.node"] = function(packet)
        local node = value(packet, "finding.node")
        if value(packet, "finding") == "reset" and (not packet.node or node == packet.node) then
          table.insert(entries, { kind = node, frame = packet.frame, time = packet.time, from = packet.from, to = packet.to })
        end
      end,
    },
    text = function(write)
      local rows = rows_by_node(entries)
      for _, row in pairs(rows) do
        row.node, row.Count = row.kind, #row.entries
        row["First (s)"], row["Last (s)"] = row.entries[1].time, row.entries[row.Count].time
      end
      local title = "Resets (the destination discards its copy of the node)"
      local columns, sorted = { "Count", "First (s)", "Last (s)" }, Tables.sorted(rows, "node", "to", "from")
      return write(title, "Node / Destination / Source", columns, sorted, function(row)
        return shortened(row.node), "to " .. row.to, "from " .. row.from
      end)
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local findings = new_statistic("findings", "Findings by node", { "type", "finding", "finding.node" })
findings.show = "Findings"

local RANKS = { Error = 1, Warning = 2, Note = 3 }
local VERDICTS = { -- later frames change them, and the names of their nodes
  ["no-response"] = true, ["destination-silent"] = true, ["late-response"] = true, ["not-yet-seen"] = true,
  ["response-not-captured"] = true, ["bad-cluster"] = true,
}

-- The entry for a finding about a `node`, or about the speaker `to`, or about a packet between `from` and `to`.
local function finding_entry(code, frame, about)
  return { kind = key_of(code, about.node), code = code, frame = frame, node = about.node, from = about.from, to = about.to }
end

local function verdict_entries(sightings)
  local entries = {}
  for _, sighting in ipairs(sightings) do
    local code = sighting.kind == BAD_CLUSTER and "bad-cluster"
      or IS_REQUEST[sighting.kind] and Verdicts.verdict(sighting, true)
    if code then
      entries[#entries + 1] = finding_entry(code, sighting.frame, { to = sighting.to })
    end
    if Verdicts.lateness(sighting) then
      entries[#entries + 1] = finding_entry("late-response", sighting.frame, { to = sighting.from })
    end
  end
  return entries
end

local function count_frames(entries)
  local count, last = 0, nil
  for _, entry in ipairs(entries) do
    count, last = count + (entry.frame == last and 0 or 1), entry.frame
  end
  return count
end

function findings.start()
  local found, sightings = {}, {}
  return {
    on = {
      finding = function(packet)
        packet[#packet + 1] = { code = value(packet, "finding") }
      end,
      ["finding.node"] = function(packet)
        packet[#packet].node = value(packet, "finding.node")
      end,
    },
    finish = function(packet)
      for _, each in ipairs(packet) do
        if not VERDICTS[each.code] then
          local about = each.node and { node = each.node } or { from = packet.from, to = packet.to }
          found[#found + 1] = finding_entry(each.code, packet.frame, about)
        end
      end
      sightings[#sightings + 1] = Pairing.sighting_in(packet.frame)
    end,
    text = function(write)
      local entries = verdict_entries(sightings)
      for _, entry in ipairs(found) do
        entries[#entries + 1] = entry
      end
      local rows = rows_by_node(entries)
      for _, row in pairs(rows) do
        local first = row.entries[1]
        row.code, row.rank, row.Count = first.code, RANKS[EXPERTS[first.code].severity], count_frames(row.entries)
        row.node = first.node or row.from and format("from %s to %s", row.from, row.to) or row.to
      end
      local sorted = Tables.sorted(rows, "rank", "code", "-Count", "node")
      return write("Messages with findings", "Finding / Node", { "Count" }, sorted, function(row)
        local expert = EXPERTS[row.code]
        return format("%s (%s): %s", expert.severity, row.code, expert.meaning), row.node
      end)
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------
-- The tap
---------------------------------------------------------------------------------------------------------------------------

-- What a packet must be, and which fields the dissector is to show.
local function filter_of(statistic, more)
  local named = { "chitchat" }
  for _, name in ipairs(statistic.fields) do
    named[#named + 1] = "chitchat." .. name
  end
  local filter = format("chitchat && !icmp && !icmpv6 && (%s)", concat(named, " || "))
  return more and format("%s && (%s)", filter, more) or filter
end

local SHORT = { chitchat = "" } -- by filter name: what the tables call the field
for _, each in ipairs(STATISTICS) do
  for _, name in ipairs(each.fields) do
    SHORT["chitchat." .. name] = name
  end
end

local function walk(packet, on)
  for _, info in ipairs({ all_field_infos() }) do
    local name = SHORT[info.name]
    if name then
      packet.last[name] = info
      if on[name] then
        on[name](packet)
      end
    end
  end
end

-- Gathers from now on; `show` gets the text. Raises an error for a filter that is none.
local function gather(statistic, node, filter, write, show)
  if filter then
    Listener.new("frame", filter):remove() -- the error shall speak of this one, not of the whole
  end
  local tap = Listener.new("frame", filter_of(statistic, filter))
  local gathered = statistic.start(node)
  local changed = true
  function tap.packet(pinfo)
    local from, to = Addresses.speakers_of(pinfo)
    local packet = { frame = pinfo.number, time = pinfo.rel_ts, node = node, last = {}, from = from, to = to }
    walk(packet, gathered.on or {})
    packet.size = packet.last[""].len
    if gathered.finish then
      gathered.finish(packet)
    end
    changed = true
  end
  function tap.reset()
    gathered, changed = statistic.start(node), true
  end
  function tap.draw()
    if changed then
      changed = false
      show(gathered.text(write))
    end
  end
  return tap
end

-- tshark -z chitchat,NAME[=NODE][,FILTER]
local function gather_for_tshark(statistic, argument)
  local node, filter = string.match(argument, "^chitchat,%a+=([^,]*),?(.*)$")
  filter = filter or string.match(argument, "^chitchat,%a+,?(.*)$")
  local worked, trouble = false, "this table cannot be filtered by node"
  if not node or statistic.by_node then
    worked, trouble = pcall(gather, statistic, node, filter ~= "" and filter or nil, Tables.for_terminal, io.write)
  end
  if not worked then
    report_failure(format("-z %s: %s", argument, string.match(trouble, "Filter.*") or trouble))
  end
end

local FILTERS = Constants.FILTERS -- by the label of their buttons

-- Lets Wireshark go through its packets again; gives whether it did. It does not while it reads a capture.
local function read_again()
  local reads = false
  local tap = Listener.new("frame")
  function tap.packet()
    reads = true
  end
  retap_packets()
  tap:remove()
  return reads
end

-- A window counts the packets that match the display filter at the time when it is opened.
local function open_window(statistic)
  local window = TextWindow.new("Chitchat: " .. statistic.title)
  local filter = string.match(get_filter() or "", "%S.*")
  local heading = filter and format("Display filter: %s\n\n", filter) or ""
  local is_valid, tap = pcall(gather, statistic, nil, filter, Tables.for_window, function(text)
    window:set(heading .. text)
  end)
  if not is_valid then
    tap = nil
    window:set(heading .. "This filter is invalid. Correct or clear it, and open this window again.")
  end
  local function stop()
    if tap then
      tap:remove()
      tap = nil
    end
  end
  window:set_atclose(function()
    stop()
    window = nil -- up to here it was held: Wireshark closes a window that Lua forgets
  end)
  if statistic.show then
    window:add_button("Show only: " .. statistic.show, function()
      set_filter(FILTERS[statistic.show])
      apply_filter()
    end)
  end
  if tap and not read_again() and window then
    -- a tap with a filter must not meet the pass that goes on: that has no trees, and Wireshark would end itself
    stop()
    window:set("No capture is open, or Wireshark is still reading it. Reopen this window once the capture has loaded.")
  end
end

for _, each in ipairs(STATISTICS) do
  register_stat_cmd_arg("chitchat," .. each.name, function(argument)
    gather_for_tshark(each, argument)
  end)
  register_menu("Chitchat/" .. each.title, function()
    open_window(each)
  end, MENU_TOOLS_UNSORTED)
end

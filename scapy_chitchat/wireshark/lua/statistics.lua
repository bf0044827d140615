-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Statistics over the messages of a capture: `tshark -q -z chitchat,members` prints them, Wireshark shows them in a window
-- (Tools, Chitchat). It is the same tap, which is only there from when somebody asks.
--
-- A tap sees the fields that its filter names, because the dissector then shows these. An extractor (Field.new) would have
-- to be there before the first packet, and be looked for in each, whether or not anybody wants statistics.

local Addresses, Constants, Conversation = require("addresses"), require("constants"), require("conversation")
local Exchanges, Fields, Names, Protocol = require("exchanges"), require("fields"), require("names"), require("protocol")
local Tables, Values, Verdicts = require("tables"), require("values"), require("verdicts")
local BAD_CLUSTER, CAPTURE, IS_REQUEST, NAMES = Conversation.BAD_CLUSTER, Exchanges.CAPTURE, Exchanges.IS_REQUEST, Fields.NAMES
local EXPERTS = Protocol.EXPERTS
local format, gsub, sub, concat = string.format, string.gsub, string.sub, table.concat

-- Of each statistic: name, title, fields (all that it reads, by filter names without "chitchat."), start. Some have `show`,
-- the name of a filter for the messages concerned, or `by_node`: they can be had of one node.
--
-- start(node) gives functions: `on`, by name of a field, called when it comes; `finish`, called behind each message; and `text`.
-- They get the message: frame, time (seconds in the capture), size, speakers (`from` and `to`),
-- pair (both as a key), node (the one that is asked for, if any), and `last`, the fields that came so far by name.
-- Fields come in the order of the tree: an item is complete with its last one, and what a Node operation says holds for the
-- operations up to the next.
local STATISTICS = {}

local function new_statistic(name, title, fields)
  local new = { name = name, title = title, fields = fields }
  STATISTICS[#STATISTICS + 1] = new
  return new
end

local function value(message, name)
  local info = message.last[name]
  return info and info.value
end

-- The whole text of a field. `printable` gets single characters, because it shortens, and keys may differ only at their end.
local function words(message, name)
  return (gsub(value(message, name) or "", "[^ -~][\128-\191]?[\128-\191]?[\128-\191]?", Values.printable))
end

local function key_of(...)
  return concat({ ... }, "\0")
end

-- A generation_id, as a date where it counts seconds since 1970, or thousandths and so on.
local function generation_text(generation_id)
  local digits = tostring(generation_id)
  local seconds = #digits >= 10 and (#digits - 10) % 3 == 0 and tonumber(sub(digits, 1, 10))
  if not seconds or seconds < 1420070400 or seconds >= 4102444800 then -- from 2015 to 2099
    return digits
  end
  return os.date("!%Y-%m-%d %H:%M:%SZ", seconds)
end

-- Gives the rows `from` and `to`: the name of the node as far as it is known by now, else the address. A name that was at
-- several addresses gets the address too. With `node`, returns only the rows from or to that node.
local function with_names(rows, node)
  local chosen, first_at, has_moved = {}, {}, {}
  for _, row in pairs(rows) do
    for _, speaker in pairs(row.speakers) do
      local name = Names.name_at(speaker, math.huge) or speaker
      first_at[name] = first_at[name] or speaker
      has_moved[name] = has_moved[name] or first_at[name] ~= speaker
    end
  end
  for key, row in pairs(rows) do
    for column, speaker in pairs(row.speakers) do
      local name, address = Names.name_at(speaker, math.huge), speaker.address
      row[column] = has_moved[name] and format("%s (%s)", name, address) or name or address
      if not node or node == (name or address) then
        chosen[key] = row
      end
    end
  end
  return chosen
end

-- The row of this key, made of `new` where there is none.
local function row_of(rows, key, new)
  rows[key] = rows[key] or new
  return rows[key]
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
  local by_type, by_pair = {}, {}
  return {
    finish = function(message)
      local kind = NAMES.type[value(message, "type")] or "unknown"
      local version = NAMES.version[value(message, "version")] or "unknown"
      count_message(row_of(by_type, kind .. version, { type = kind, version = version }), message.size)
      count_message(row_of(by_pair, message.pair, { speakers = message.speakers }), message.size)
    end,
    text = function()
      local columns = { "Count", "Bytes", "Average", "Max" }
      local types = Tables.sorted(by_type, "-Count", "type", "version")
      local pairs = Tables.sorted(with_names(by_pair), "from", "-Count", "to")
      return Tables.text("Messages by type", "Type", columns, types, function(row)
        return format("%s (%s)", row.type, row.version)
      end) .. Tables.text("Messages by node", "Source / Destination", columns, pairs, function(row)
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
  for _, request in ipairs(row.requests) do
    if not Exchanges.original_of(request, true) then
      local result, seconds = Verdicts.outcome(request, true)
      local column = seconds and request.response.kind == BAD_CLUSTER and "Refused" or COLUMN_OF[result] or "Unknown"
      row.Sent, row[column] = row.Sent + 1, row[column] + 1
      row.times[#row.times + 1] = seconds and math.floor(seconds * 1e9 + 0.5) / 1e6
    end
  end
end

function answers.start(node)
  local rows = {}
  return {
    finish = function(message)
      local seen = CAPTURE.messages[message.frame]
      if seen and IS_REQUEST[seen.kind] then
        local new = { type = NAMES.type[seen.kind], speakers = message.speakers, requests = {} }
        table.insert(row_of(rows, seen.kind .. message.pair, new).requests, seen)
      end
    end,
    text = function()
      local chosen, timed, missed = with_names(rows, node), {}, {} -- missed: late and unanswered requests by destination
      for _, row in pairs(chosen) do
        count_outcomes(row)
        missed[row.to] = (missed[row.to] or 0) + row.Unanswered + row.Late
      end
      for key, row in pairs(chosen) do
        add_times(row)
        row.missed, timed[key], chosen[key] = missed[row.to], row.Max and row, row.Sent > 0 and row or nil
      end
      local function text(title, columns, sorted)
        return Tables.text(title, "Request / Source", columns, sorted, function(row)
          return format("%s to %s", row.type, row.to), row.from
        end)
      end
      local late = Conversation.duration(Verdicts.late_after())
      return text(
        format("Requests (Late: over %s; Refused: BadCluster; Unknown: not provable)", late),
        { "Sent", "Answered", "Late", "Refused", "Unanswered", "Unknown" },
        Tables.sorted(chosen, "-missed", "to", "type", "-Unanswered", "from")
      ) .. text("Response times (ms)", { "Median", "90%", "99%", "Max" }, Tables.sorted(timed, "to", "type", "from"))
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local members = new_statistic("members", "Members of the cluster", {
  "cluster_id", "node_digest.node_id", "node_digest.generation_id", "node_digest.ip_version", "node_digest.ip",
  "node_digest.ipv6", "node_digest.port", "node_digest.heartbeat", "node_digest.last_gc_version", "node_digest.max_version",
})
members.by_node = true

local function take_entry(runs, message)
  local function told(name)
    return value(message, "node_digest." .. name)
  end
  local node, run, heartbeat = words(message, "node_digest.node_id"), told("generation_id"), told("heartbeat")
  if message.node and node ~= message.node then
    return
  end
  local is_v4 = told("ip_version") == 4
  local address = format(is_v4 and "%s:%s" or "[%s]:%s", tostring(told(is_v4 and "ip" or "ipv6")), told("port"))
  local row = row_of(runs, key_of(node, tostring(run), address), {
    node = node, run = run, address = address, cluster = "", Frame = message.frame, Heartbeat = heartbeat,
    ["Last Beat"] = message.time,
  })
  message.entries = message.entries or {}
  table.insert(message.entries, row)
  if row.Heartbeat < heartbeat then
    row.Heartbeat, row["Last Beat"] = heartbeat, message.time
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
      ["node_digest.max_version"] = function(message)
        take_entry(runs, message)
      end,
      cluster_id = function(message) -- stands behind the digest
        for _, row in ipairs(message.entries or {}) do
          row.cluster = words(message, "cluster_id")
        end
      end,
    },
    text = function()
      local title = "Nodes in digests (Frame: the first; Last Beat: when the heartbeat last rose, s)"
      local columns = { "Frame", "Heartbeat", "Last Beat", "Max Version", "GC Version" }
      local sorted = Tables.sorted(runs, "cluster", "node", "run", "address")
      return Tables.text(title, "Cluster / Node / Generation", columns, sorted, function(row)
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
local keys = new_statistic("keys", "Keys of nodes", KEY_VALUE)
keys.by_node = true

-- Statistics over key-values: `take` is called with each, and the node and run that it is of.
local function on_key_value(take)
  return {
    ["key_value_op.status"] = function(message)
      local node = words(message, "node_op.node_id")
      if not message.node or node == message.node then
        take(message, node, value(message, "node_op.generation_id"))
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
  local function take(message, node, run)
    local key, version = words(message, "key_value_op.key"), value(message, "key_value_op.version")
    local row = row_of(rows, key_of(node, tostring(run), key), { node = node, run = run, key = key, Changes = 0, Sent = 0 })
    row.Sent = row.Sent + 1
    if not row.Version or row.Version < version then
      row.Frame, row.Version, row.Changes = message.frame, version, row.Changes + 1
      row.value = words(message, "key_value_op.value")
      row.status = NAMES.key_value_op_status[value(message, "key_value_op.status")]
    end
  end
  return {
    on = on_key_value(take),
    text = function()
      local columns, sorted = { "Frame", "Version", "Changes", "Sent" }, Tables.sorted(rows, "node", "run", "key")
      local title = "Last value of each key (Frame: the first with this value)"
      return Tables.text(title, "Node (Generation) / Key", columns, sorted, function(row)
        return format("%s (%s)", shortened(row.node), generation_text(row.run)), key_text(row)
      end)
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local prefixes = new_statistic("prefixes", "Bytes by prefix of keys", KEY_VALUE)
prefixes.by_node = true

function prefixes.start()
  local rows = {}
  local function take(message, node)
    local key = words(message, "key_value_op.key")
    local prefix = string.match(key, "^[^:/]*[:/]") or key
    local row = row_of(rows, prefix, { prefix = prefix, Keys = 0, Sent = 0, Bytes = 0, known = {} })
    local last = message.last["key_value_op.status"]
    row.Sent, row.Bytes = row.Sent + 1, row.Bytes + last.offset + last.len - message.last.key_value_op.offset
    if not row.known[key_of(node, key)] then
      row.known[key_of(node, key)] = true
      row.Keys = row.Keys + 1
    end
  end
  return {
    on = on_key_value(take),
    text = function()
      local title = "Key-values by prefix (up to the first : or /), in bytes before compression"
      return Tables.text(title, "Prefix", { "Keys", "Sent", "Bytes" }, Tables.sorted(rows, "-Bytes", "prefix"), function(row)
        return shortened(row.prefix)
      end)
    end,
  }
end

---------------------------------------------------------------------------------------------------------------------------

local resets = new_statistic("resets", "Resets", { "finding", "finding.node" })
resets.by_node, resets.show = true, "Resets"

function resets.start()
  local rows = {}
  return {
    on = {
      ["finding.node"] = function(message)
        local node = value(message, "finding.node")
        if value(message, "finding") == "reset" and (not message.node or node == message.node) then
          local new = { node = node, speakers = message.speakers, Count = 0, ["First (s)"] = message.time }
          local row = row_of(rows, key_of(node, message.pair), new)
          row.Count, row["Last (s)"] = row.Count + 1, message.time
        end
      end,
    },
    text = function()
      local title = "Resets (the destination discards its copy of the node)"
      local columns, sorted = { "Count", "First (s)", "Last (s)" }, Tables.sorted(with_names(rows), "node", "to", "from")
      return Tables.text(title, "Node / Destination / Source", columns, sorted, function(row)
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

function findings.start()
  local found, exchanges = {}, {} -- the frames with a finding, by code and node; what is known of each message
  -- `about`: the name of a node, or else speakers: `to` for a finding about that end, and `from` too for one about a message.
  local function note(rows, code, about, frame)
    local node = type(about) == "string" and about or nil
    local new = { code = code, rank = RANKS[EXPERTS[code].severity], to = node, speakers = node and {} or about, Count = 0 }
    local row = row_of(rows, key_of(code, node or about.to.address, not node and about.from and about.from.address or ""), new)
    row.Count, row.last = row.Count + (row.last == frame and 0 or 1), frame
  end
  local function note_verdicts(rows, seen)
    local link, frame = seen.link, seen.frame
    local code = seen.kind == BAD_CLUSTER and "bad-cluster" or IS_REQUEST[seen.kind] and Verdicts.verdict(seen, true)
    if code then
      note(rows, code, { to = link.to }, frame)
    end
    if Verdicts.lateness(seen) then
      note(rows, "late-response", { to = link.from }, frame)
    end
  end
  return {
    on = {
      finding = function(message)
        message[#message + 1] = { code = value(message, "finding") }
      end,
      ["finding.node"] = function(message)
        message[#message].node = value(message, "finding.node")
      end,
    },
    finish = function(message)
      for _, each in ipairs(message) do
        if not VERDICTS[each.code] then
          note(found, each.code, each.node or message.speakers, message.frame)
        end
      end
      exchanges[#exchanges + 1] = CAPTURE.messages[message.frame]
    end,
    text = function()
      local rows = {}
      for key, row in pairs(found) do
        rows[key] = row
      end
      for _, seen in ipairs(exchanges) do
        note_verdicts(rows, seen)
      end
      with_names(rows)
      for _, row in pairs(rows) do
        row.node = row.from and format("from %s to %s", row.from, row.to) or row.to
      end
      local sorted = Tables.sorted(rows, "rank", "code", "-Count", "node")
      return Tables.text("Messages with findings", "Finding / Node", { "Count" }, sorted, function(row)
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

local function walk(message, on)
  for _, info in ipairs({ all_field_infos() }) do
    local name = SHORT[info.name]
    if name then
      message.last[name] = info
      if on[name] then
        on[name](message)
      end
    end
  end
end

-- Gathers from now on; `show` gets the text. Raises an error for a filter that is none.
local function gather(statistic, node, filter, show)
  if filter then
    Listener.new("frame", filter):remove() -- the error shall speak of this one, not of the whole
  end
  local tap = Listener.new("frame", filter_of(statistic, filter))
  local gathered = statistic.start(node)
  local changed = true
  function tap.packet(pinfo)
    local link = Addresses.link_of(pinfo)
    local message = {
      frame = pinfo.number, time = pinfo.rel_ts, node = node, last = {},
      speakers = { from = link.from, to = link.to }, pair = key_of(link.from.address, link.to.address),
    }
    walk(message, gathered.on or {})
    message.size = message.last[""].len
    if gathered.finish then
      gathered.finish(message)
    end
    changed = true
  end
  function tap.reset()
    gathered, changed = statistic.start(node), true
  end
  function tap.draw()
    if changed then
      changed = false
      show(gathered.text())
    end
  end
  return tap
end

-- tshark -z chitchat,NAME[=NODE][,FILTER]
local function gather_for_tshark(statistic, argument)
  local node, filter = string.match(argument, "^chitchat,%a+=([^,]*),?(.*)$")
  filter = filter or string.match(argument, "^chitchat,%a+,?(.*)$")
  local worked, trouble = false, "this table cannot be limited to a node"
  if not node or statistic.by_node then
    worked, trouble = pcall(gather, statistic, node, filter ~= "" and filter or nil, io.write)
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

local function open_window(statistic)
  local window = TextWindow.new("Chitchat: " .. statistic.title)
  local tap = gather(statistic, nil, nil, function(text)
    window:set(text)
  end)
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
  if not read_again() and window then
    -- a tap with a filter must not meet the pass that goes on: that has no trees, and Wireshark would end itself
    stop()
    window:set("No capture is open, or Wireshark is still reading it. Open this window again when it has finished.")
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

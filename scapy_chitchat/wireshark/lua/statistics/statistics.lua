-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Defines the statistics, such as `tshark -q -z chitchat,members`. tap.lua runs them. The "prefixes" statistic is the simplest
-- one to copy from. Each has:
--
--   name, title   for the -z option, and for the menu
--   fields        the fields that it reads, as filter names without "chitchat."
--   by_node       true if it can be limited to one node, as in `-z chitchat,keys=alice`
--   button        optional: the label of a display filter (Constants.FILTERS) that its window has a button for
--   missing       optional: what it can't show when the `analyze_conversations` preference is off
--   all_missing   true if that leaves nothing to show
--   start(node)   returns a fresh *collector*
--
-- A collector has up to three members:
--
--   on_field        functions by field name, each called with the packet whenever that field occurs
--   on_packet       called with the packet after its last field
--   render(write)   returns the text; `write` formats one table (tables.lua)
--
-- A packet has its `frame`, `time`, `size` (in on_packet only), the speakers `from` and `to`, the `node` that was asked for,
-- and the `latest` occurrence of each field so far. Fields arrive in tree order. So to handle a whole item, such as a digest
-- entry, wait for its last field and read the others from `latest`.
--
-- In a row, capitalized keys such as `Count` or `["Last Beat"]` are the columns that get printed.

local Aliases = require("aliases")
local Constants = require("constants")
local Fields = require("fields")
local Flows = require("flows")
local Grouping = require("grouping")
local Protocol = require("protocol")
local Sightings = require("sightings")
local Silence = require("silence")
local Tables = require("tables")
local Values = require("values")
local Verdicts = require("verdicts")

local format, gsub, sub, insert = string.format, string.gsub, string.sub, table.insert
local key_of, row_of, rows_by_node = Grouping.key_of, Grouping.row_of, Grouping.rows_by_node
local BAD_CLUSTER, IS_REQUEST = Constants.BAD_CLUSTER, Flows.IS_REQUEST
local EXPERTS, NAMES = Protocol.EXPERTS, Fields.NAMES

local MAX_NAME_LENGTH = Grouping.MAX_NAME_LENGTH
local MAX_VALUE_LENGTH = 80 -- bytes shown of a value
local YEAR_2100 = 4102444800
local UNUSUAL_CHARACTER = "[^ -~][\128-\191]?[\128-\191]?[\128-\191]?" -- anything but printable ASCII, with its UTF-8 tail

local function field_value(packet, name)
  local field_info = packet.latest[name]
  return field_info and field_info.value
end

-- Returns a string field, escaped but at its full length, since keys may only differ at the end. Values.printable() would
-- shorten it, so we call that on one character at a time.
local function field_text(packet, name)
  return (gsub(field_value(packet, name) or "", UNUSUAL_CHARACTER, Values.printable))
end

local function is_selected(packet, node)
  return not packet.node or node == packet.node
end

local function shortened(text, max_length)
  max_length = max_length or MAX_NAME_LENGTH
  if #text <= max_length then
    return text
  end
  local head = gsub(sub(text, 1, max_length), "[\192-\255][\128-\191]*$", "") -- don't end in the middle of a character
  return head .. "..."
end

-- Formats a generation ID as a date if it looks like a Unix time in seconds, milliseconds, microseconds or nanoseconds.
local function generation_text(generation_id)
  local digits = tostring(generation_id)
  local fraction_digits = #digits - 10
  if fraction_digits < 0 or fraction_digits % 3 ~= 0 then
    return digits
  end
  local seconds = tonumber(sub(digits, 1, 10))
  if seconds < Constants.EARLIEST_TIME or seconds >= YEAR_2100 then
    return digits
  end
  return os.date("!%Y-%m-%d %H:%M:%SZ", seconds)
end

-- Messages ----------------------------------------------------------------------------------------------------------------

local messages = { name = "messages", title = "Messages and bytes", fields = { "type", "version" }, missing = "node names" }

local MESSAGE_COLUMNS = { "Count", "Bytes", "Average", "Max" }

local function count_message(row, size)
  row.Count = (row.Count or 0) + 1
  row.Bytes = (row.Bytes or 0) + size
  row.Max = math.max(row.Max or 0, size)
  row.Average = math.floor(row.Bytes / row.Count + 0.5)
end

local function render_messages_by_type(write, rows)
  local sorted = Tables.sorted(rows, "-Count", "type", "version")
  return write("Messages by type", "Type", MESSAGE_COLUMNS, sorted, function(row)
    return format("%s (%s)", row.type, row.version)
  end)
end

local function render_messages_by_node(write, entries)
  local rows = rows_by_node(entries)
  for _, row in pairs(rows) do
    for _, entry in ipairs(row.entries) do
      count_message(row, entry.size)
    end
  end
  local sorted = Tables.sorted(rows, "from", "-Count", "to")
  return write("Messages by node", "Source / Destination", MESSAGE_COLUMNS, sorted, function(row)
    return row.from, row.to
  end)
end

function messages.start()
  local rows_by_type, entries = {}, {}
  local function on_packet(packet)
    local kind = NAMES.type[field_value(packet, "type")] or "unknown"
    local version = NAMES.version[field_value(packet, "version")] or "unknown"
    local row = row_of(rows_by_type, kind .. version, { type = kind, version = version })
    count_message(row, packet.size)
    insert(entries, { frame = packet.frame, from = packet.from, to = packet.to, size = packet.size })
  end
  local function render(write)
    return render_messages_by_type(write, rows_by_type) .. render_messages_by_node(write, entries)
  end
  return { on_packet = on_packet, render = render }
end

-- Answers -----------------------------------------------------------------------------------------------------------------

local answers = {
  name = "answers", title = "Answers and response times", fields = { "type" }, by_node = true, button = "Unanswered",
  missing = "answers and response times", all_missing = true,
}

local OUTCOME_COLUMNS = { "Sent", "Answered", "Late", "Refused", "Unanswered", "Unknown" }
local COLUMN_BY_OUTCOME = { ["in time"] = "Answered", late = "Late", unanswered = "Unanswered" }
local TIME_COLUMNS = { "Median", "90%", "99%", "Max" }
local QUANTILES = { Median = 0.5, ["90%"] = 0.9, ["99%"] = 0.99, Max = 1 }

-- Fills in a row's outcome columns and, if any of its requests were answered, its time columns.
local function tally_requests(row)
  for _, column in ipairs(OUTCOME_COLUMNS) do
    row[column] = 0
  end
  local milliseconds = {}
  for _, request in ipairs(row.entries) do
    local is_copy = Verdicts.original_of(request, true)
    if not is_copy then
      local outcome, seconds = Verdicts.outcome(request, true)
      local column = COLUMN_BY_OUTCOME[outcome] or "Unknown"
      if seconds then
        insert(milliseconds, math.floor(seconds * 1e9 + 0.5) / 1e6)
        if request.response.kind == BAD_CLUSTER then
          column = "Refused"
        end
      end
      row.Sent = row.Sent + 1
      row[column] = row[column] + 1
    end
  end

  table.sort(milliseconds)
  for column, quantile in pairs(QUANTILES) do
    row[column] = milliseconds[math.ceil(#milliseconds * quantile)]
  end
end

local function request_labels(row)
  return format("%s to %s", row.type, row.to), row.from
end

local function render_answers(write, requests, node)
  local rows, timed_rows = {}, {}
  local problems_by_destination = {} -- so that the least responsive node comes first
  for key, row in pairs(rows_by_node(requests, node)) do
    row.type = NAMES.type[row.kind]
    tally_requests(row)
    problems_by_destination[row.to] = (problems_by_destination[row.to] or 0) + row.Unanswered + row.Late
    if row.Sent > 0 then
      rows[key] = row
    end
    if row.Max then
      timed_rows[key] = row
    end
  end
  for _, row in pairs(rows) do
    row.problems = problems_by_destination[row.to]
  end

  local limit = Values.duration_text(Silence.late_after())
  local title = format("Requests (Late: over %s; Refused: BadCluster; Unknown: can't tell)", limit)
  local worst_first = Tables.sorted(rows, "-problems", "to", "type", "-Unanswered", "from")
  local by_name = Tables.sorted(timed_rows, "to", "type", "from")
  return write(title, "Request / Source", OUTCOME_COLUMNS, worst_first, request_labels)
    .. write("Response times (ms)", "Request / Source", TIME_COLUMNS, by_name, request_labels)
end

function answers.start(node)
  local requests = {} -- sightings, which already have the fields that grouping.lua needs
  local function on_packet(packet)
    local sighting = Sightings.get(packet.frame)
    if sighting and IS_REQUEST[sighting.kind] then
      insert(requests, sighting)
    end
  end
  local function render(write)
    return render_answers(write, requests, node)
  end
  return { on_packet = on_packet, render = render }
end

-- Members -----------------------------------------------------------------------------------------------------------------

local members = {
  name = "members", title = "Cluster members", by_node = true,
  fields = {
    "cluster_id", "node_digest.node_id", "node_digest.generation_id", "node_digest.ip_version", "node_digest.ip",
    "node_digest.ipv6", "node_digest.port", "node_digest.heartbeat", "node_digest.last_gc_version", "node_digest.max_version",
  },
}

local function advertised_address(packet)
  local port = field_value(packet, "node_digest.port")
  if field_value(packet, "node_digest.ip_version") == 4 then
    return format("%s:%s", tostring(field_value(packet, "node_digest.ip")), port)
  end
  return format("[%s]:%s", tostring(field_value(packet, "node_digest.ipv6")), port)
end

-- Versions are UInt64 objects, which math.max() doesn't accept.
local function keep_highest(row, column, version)
  if not row[column] or row[column] < version then
    row[column] = version
  end
end

-- Adds the current digest entry to its generation's row, and returns that row.
local function update_member(rows, packet, node)
  local generation_id = field_value(packet, "node_digest.generation_id")
  local heartbeat = field_value(packet, "node_digest.heartbeat")
  local address = advertised_address(packet)
  local row = row_of(rows, key_of(node, tostring(generation_id), address), {
    node = node, generation_id = generation_id, address = address, cluster = "",
    Frame = packet.frame, Heartbeat = heartbeat, ["Last Beat"] = packet.time,
  })
  if row.Heartbeat < heartbeat then
    row.Heartbeat = heartbeat
    row["Last Beat"] = packet.time
  end
  keep_highest(row, "Max Version", field_value(packet, "node_digest.max_version"))
  keep_highest(row, "GC Version", field_value(packet, "node_digest.last_gc_version"))
  return row
end

local function member_labels(row)
  local cluster = row.cluster == "" and "(cluster unknown)" or shortened(row.cluster)
  return cluster, format("%s (%s)", shortened(row.node), row.address), generation_text(row.generation_id)
end

function members.start()
  local rows = {}
  local function on_digest_entry(packet)
    local node = field_text(packet, "node_digest.node_id")
    if is_selected(packet, node) then
      packet.member_rows = packet.member_rows or {}
      insert(packet.member_rows, update_member(rows, packet, node))
    end
  end
  local function on_cluster_id(packet) -- in a Syn, this comes after the digest
    local cluster = field_text(packet, "cluster_id")
    for _, row in ipairs(packet.member_rows or {}) do
      row.cluster = cluster
    end
  end
  local function render(write)
    local title = "Nodes in digests (Frame: first seen; Last Beat: last heartbeat increase, in s)"
    local columns = { "Frame", "Heartbeat", "Last Beat", "Max Version", "GC Version" }
    for _, row in pairs(rows) do
      row.cluster = Aliases.name_of(row.cluster)
    end
    local sorted = Tables.sorted(rows, "cluster", "node", "generation_id", "address")
    return write(title, "Cluster / Node / Generation", columns, sorted, member_labels)
  end
  return { on_field = { ["node_digest.max_version"] = on_digest_entry, cluster_id = on_cluster_id }, render = render }
end

-- Keys --------------------------------------------------------------------------------------------------------------------

local KEY_VALUE_FIELDS = {
  "node_op.node_id", "node_op.generation_id", "key_value_op", "key_value_op.key", "key_value_op.value",
  "key_value_op.version", "key_value_op.status",
}

-- Returns an `on_field` table that calls handle(packet, node, node_number) for each key-value. It belongs to the latest Node
-- operation.
local function for_each_key_value(handle)
  local numbers = Grouping.numbering()
  local function on_node_id(packet)
    packet.section_node = field_text(packet, "node_op.node_id")
    packet.section_number = numbers[packet.section_node]
  end
  local function on_last_field(packet)
    if not packet.section_node then
      on_node_id(packet) -- a malformed delta can start with a key-value, which we list under an empty name
    end
    if is_selected(packet, packet.section_node) then
      handle(packet, packet.section_node, packet.section_number)
    end
  end
  return { ["node_op.node_id"] = on_node_id, ["key_value_op.status"] = on_last_field }
end

local keys = { name = "keys", title = "Keys by node", fields = KEY_VALUE_FIELDS, by_node = true }

local function key_labels(row)
  local owner = format("%s (%s)", shortened(row.node), generation_text(row.generation_id))
  if Constants.DELETES_KEY_BY_NAME[row.status] then
    return owner, shortened(row.key) .. " [deleted]"
  end
  local tag = row.status == "DeleteAfterTtl" and " [TTL]" or ""
  return owner, format("%s = %s%s", shortened(row.key), shortened(row.value, MAX_VALUE_LENGTH), tag)
end

function keys.start()
  local rows = {}
  local function on_key_value(packet, node, node_number)
    local generation_id = field_value(packet, "node_op.generation_id")
    local key = field_text(packet, "key_value_op.key")
    local version = field_value(packet, "key_value_op.version")
    local row = row_of(rows, key_of(node_number, tostring(generation_id), key), {
      node = node, generation_id = generation_id, key = key, Changes = 0, Sent = 0,
    })
    row.Sent = row.Sent + 1
    if not row.Version or row.Version < version then
      row.Frame = packet.frame
      row.Version = version
      row.Changes = row.Changes + 1
      row.value = field_text(packet, "key_value_op.value")
      row.status = NAMES.key_value_op_status[field_value(packet, "key_value_op.status")]
    end
  end
  local function render(write)
    local title = "Last value of each key (Frame: where this value first appeared)"
    local sorted = Tables.sorted(rows, "node", "generation_id", "key")
    return write(title, "Node (Generation) / Key", { "Frame", "Version", "Changes", "Sent" }, sorted, key_labels)
  end
  return { on_field = for_each_key_value(on_key_value), render = render }
end

-- Prefixes ----------------------------------------------------------------------------------------------------------------

local prefixes = { name = "prefixes", title = "Bytes by key prefix", fields = KEY_VALUE_FIELDS, by_node = true }

-- Measures the current key-value from its start to the end of its last field, because Wireshark 4.0 doesn't update the length
-- of a subtree that isn't visible.
local function key_value_size(packet)
  local last_field = packet.latest["key_value_op.status"]
  return last_field.offset + last_field.len - packet.latest.key_value_op.offset
end

function prefixes.start()
  local rows = {}
  local function on_key_value(packet, _, node_number)
    local key = field_text(packet, "key_value_op.key")
    local prefix = string.match(key, "^[^:/]*[:/]") or key
    local row = row_of(rows, prefix, { prefix = prefix, Keys = 0, Sent = 0, Bytes = 0, seen = {} })
    row.Sent = row.Sent + 1
    row.Bytes = row.Bytes + key_value_size(packet)
    if not row.seen[key_of(node_number, key)] then
      row.seen[key_of(node_number, key)] = true
      row.Keys = row.Keys + 1
    end
  end
  local function render(write)
    local title = "Key-values by prefix (up to the first : or /), in bytes before compression"
    return write(title, "Prefix", { "Keys", "Sent", "Bytes" }, Tables.sorted(rows, "-Bytes", "prefix"), function(row)
      return shortened(row.prefix)
    end)
  end
  return { on_field = for_each_key_value(on_key_value), render = render }
end

-- Resets ------------------------------------------------------------------------------------------------------------------

local resets = {
  name = "resets", title = "Resets", fields = { "finding", "finding.node" }, by_node = true, button = "Resets",
  missing = "resets", all_missing = true,
}

local function render_resets(write, entries)
  local rows = rows_by_node(entries)
  for _, row in pairs(rows) do
    row.node = row.kind
    row.Count = #row.entries
    row["First (s)"] = row.entries[1].time
    row["Last (s)"] = row.entries[row.Count].time
  end
  local title = "Resets (the destination discards its copy of the node)"
  local sorted = Tables.sorted(rows, "node", "to", "from")
  return write(title, "Node / Destination / Source", { "Count", "First (s)", "Last (s)" }, sorted, function(row)
    return shortened(row.node), "to " .. row.to, "from " .. row.from
  end)
end

function resets.start()
  local entries = {}
  local function on_finding_node(packet)
    local node = field_value(packet, "finding.node")
    if field_value(packet, "finding") == "reset" and is_selected(packet, node) then
      insert(entries, { kind = node, frame = packet.frame, time = packet.time, from = packet.from, to = packet.to })
    end
  end
  local function render(write)
    return render_resets(write, entries)
  end
  return { on_field = { ["finding.node"] = on_finding_node }, render = render }
end

-- Findings ----------------------------------------------------------------------------------------------------------------

local findings = {
  name = "findings", title = "Findings by node", fields = { "type", "finding", "finding.node" }, button = "Findings",
  missing = "late or missing responses, restarts, resets, shared node IDs,\nand the names of senders and receivers",
}

local SEVERITY_ORDER = { Error = 1, Warning = 2, Note = 3 }

-- Later frames can change these findings or the names of their nodes. So we ignore them as they go by, and work them out from
-- the sightings at the end. Without conversation analysis there are no sightings, and "bad-cluster" is final as it is.
local IS_VERDICT = {
  ["no-response"] = true, ["destination-silent"] = true, ["late-response"] = true, ["not-yet-seen"] = true,
  ["response-not-captured"] = true, ["bad-cluster"] = true,
}

-- `subject` is { node = a name }, { to = a speaker }, or { from = a speaker, to = a speaker } for the message itself.
local function finding_entry(code, frame, subject)
  local kind = key_of(code, subject.node)
  return { kind = kind, code = code, frame = frame, node = subject.node, from = subject.from, to = subject.to }
end

local function verdict_entries(sightings)
  local entries = {}
  for _, sighting in ipairs(sightings) do
    local code
    if sighting.kind == BAD_CLUSTER then
      code = "bad-cluster"
    elseif IS_REQUEST[sighting.kind] then
      code = Verdicts.verdict(sighting, true)
    end
    if code then
      insert(entries, finding_entry(code, sighting.frame, { to = sighting.to }))
    end
    if Verdicts.lateness(sighting) then
      insert(entries, finding_entry("late-response", sighting.frame, { to = sighting.from }))
    end
  end
  return entries
end

local function count_distinct_frames(entries)
  local count = 0
  local previous_frame
  for _, entry in ipairs(entries) do
    if entry.frame ~= previous_frame then
      count = count + 1
    end
    previous_frame = entry.frame
  end
  return count
end

local function subject_text(row)
  local node = row.entries[1].node
  if node then
    return node
  elseif row.from then
    return format("from %s to %s", row.from, row.to)
  end
  return row.to
end

local function render_findings(write, sightings, other_entries)
  local entries = verdict_entries(sightings)
  for _, entry in ipairs(other_entries) do
    insert(entries, entry)
  end
  local rows = rows_by_node(entries)
  for _, row in pairs(rows) do
    row.code = row.entries[1].code
    row.severity = SEVERITY_ORDER[EXPERTS[row.code].severity]
    row.subject = subject_text(row)
    row.Count = count_distinct_frames(row.entries)
  end
  local sorted = Tables.sorted(rows, "severity", "code", "-Count", "subject")
  return write("Messages with findings", "Finding / Node", { "Count" }, sorted, function(row)
    local expert = EXPERTS[row.code]
    return format("%s (%s): %s", expert.severity, row.code, expert.meaning), row.subject
  end)
end

function findings.start()
  local entries, sightings = {}, {}
  local function on_finding(packet)
    packet.findings = packet.findings or {}
    insert(packet.findings, { code = field_value(packet, "finding") })
  end
  local function on_finding_node(packet)
    packet.findings[#packet.findings].node = field_value(packet, "finding.node")
  end
  local function on_packet(packet)
    local sighting = Sightings.get(packet.frame)
    for _, finding in ipairs(packet.findings or {}) do
      if not (sighting and IS_VERDICT[finding.code]) then
        local subject = finding.node and { node = finding.node } or { from = packet.from, to = packet.to }
        insert(entries, finding_entry(finding.code, packet.frame, subject))
      end
    end
    if sighting then
      insert(sightings, sighting)
    end
  end
  local function render(write)
    return render_findings(write, sightings, entries)
  end
  return { on_field = { finding = on_finding, ["finding.node"] = on_finding_node }, on_packet = on_packet, render = render }
end

return { messages, answers, members, keys, prefixes, resets, findings }

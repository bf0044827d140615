-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Reports findings, and has the helpers that the generated code calls for a bad field. There are four ways to report one:
--
--   report()      adds it to the tree and the Info column straight away
--   remark()      holds it back, because it only matters if a node accepts the message
--   refuse()      reports an error that makes a node drop the message, although we can keep reading
--   break_off()   does the same when we can't tell where the next field starts, so reading stops

local Constants, Fields, Protocol, Values = require("constants"), require("fields"), require("protocol"), require("values")
local F, EXPERTS = Fields.F, Protocol.EXPERTS
local byte, find, format, sub, concat, add = string.byte, string.find, string.format, string.sub, table.concat, TreeItem.add
local set_hidden = TreeItem.set_hidden

local MAX_REMARKS = 1000 -- per message, because each one takes several tree items

-- Adds a flag such as "[Late response] " to the Info column, unless it's already there. With a `node` and a `suffix`, it becomes
-- "[Late response: node-0, 2.5 s] ".
local function add_flag(message, flag, node, suffix)
  if node then
    message.flag_counts = message.flag_counts or {}
    local count = (message.flag_counts[flag] or 0) + 1
    message.flag_counts[flag] = count
    if count > Constants.MAX_NAMED then
      return
    end
    local subject = Values.printable(node)
    if suffix then
      subject = subject .. ", " .. suffix
    end
    flag = format("%s: %s] ", sub(flag, 1, -3), subject)
  end
  if not find(message.flags, flag, 1, true) then
    message.flags = message.flags .. flag
  end
end

-- Adds a finding to the tree, and its flag to the Info column. A finding has a `code`, and optionally:
--
--   item     the tree item to attach it to; by default, the whole message
--   detail   the specifics. They get their own line, because Wireshark groups findings by their text.
--   node     the node that it is about
--   suffix   what follows that node in the flag
local function report(message, finding)
  if message.pinfo.in_error_pkt then
    return -- an ICMP error only quotes the start of a message
  end
  local code, node = finding.code, finding.node
  local item = finding.item or message.root
  local definition = EXPERTS[code]
  item:add_proto_expert_info(definition.expert)
  set_hidden(add(item, F.finding, code), true)
  set_hidden(add(item, F.finding_severity, definition.severity), true)
  if definition.severity == "Error" then
    set_hidden(add(item, F.malformed, code), true)
  end
  Values.add_generated(item, F.finding_meaning, definition.meaning)
  Values.add_generated(item, F.finding_node, node and Values.printable(node))
  Values.add_generated(item, F.finding_detail, finding.detail)
  add_flag(message, definition.flag, node, finding.suffix)
end

-- Only the first error in a message is reported, because that's where a node would stop.
local function refuse(message, code, item, detail)
  message.refusals = message.refusals + 1
  if not message.error_code then
    message.error_code = code
    report(message, { code = code, item = item, detail = detail })
  end
end

-- Holds a finding back until report_remarks(). `detail` is a format string for the remaining arguments. Returns the finding, so
-- that the caller can set its `node` and `suffix`.
local function remark(message, code, item, detail, ...)
  local finding = { code = code, item = item }
  message.remarks = message.remarks or {}
  if #message.remarks < MAX_REMARKS then
    finding.detail = format(detail, ...)
    table.insert(message.remarks, finding)
  end
  return finding
end

local function report_remarks(message)
  for _, finding in ipairs(message.remarks) do
    report(message, finding)
  end
end

-- Returns the position to append to a detail if it is inside a stream, and otherwise "".
local function where(reader, at)
  return reader.stream and format(" (at byte %d of the decompressed %s)", at, reader.stream) or ""
end

-- Leaves the start of the unreadable bytes in reader.at. Returns nil, which a layer's function passes on to its caller.
local function break_off(reader, at, tree, code, detail)
  refuse(reader.message, code, tree, detail .. where(reader, at))
  reader.at = at
  return nil
end

-- Whether we only have the start of a message: because of the snap length, because an ICMP error is quoting it, or because it's
-- a first fragment that IP hasn't reassembled.
local function is_cut(message)
  return message.is_captured_short or message.pinfo.in_error_pkt or message.pinfo.fragmented
end

-- Reports a field that runs past the end of the bytes. If the message is truncated, that isn't the sender's fault.
local function too_short(reader, at, tree, name, size, code)
  if is_cut(reader.message) and not reader.stream then
    code = "cut"
  end
  local detail = format("%s needs %s, found %d", name, Values.plural(size, "byte"), reader.stop - at)
  return break_off(reader, at, tree, code or "field-short", detail)
end

-- A node checks that there are at least `room` bytes before it looks at the magic number.
local function need_room(reader, at, tree, room, code)
  if reader.stop - at < room and not is_cut(reader.message) then
    refuse(reader.message, code, tree, format("a header needs at least %d bytes, found %d", room, reader.stop - at))
  end
end

local function wrong_magic(reader, leaf, name, value, expected, code)
  refuse(reader.message, code, leaf, format("%s is %d, not %d", name, value, expected))
end

local function check_text(reader, at, leaf, name, text)
  local bad_offset = Values.utf8_error(text)
  if bad_offset then
    refuse(reader.message, "bad-utf8", leaf, format("%s is not valid UTF-8%s", name, where(reader, at + bad_offset)))
  end
end

-- Returns "type is 9; expected one of 0 (Syn), 1 (SynAck)"
local function describe_unknown(reader, at, what, names)
  local known = {}
  for value, name in pairs(names) do
    known[#known + 1] = value .. " (" .. name .. ")"
  end
  table.sort(known)
  return format("%s %d; expected one of %s", what, byte(reader.bytes, at + 1), concat(known, ", "))
end

local function unknown_value(reader, at, leaf, name, names, code)
  refuse(reader.message, code, leaf, describe_unknown(reader, at, name .. " is", names) .. where(reader, at))
end

-- Reports a value that only a later protocol version has. `first_versions` has that version for each such value.
local function check_first_version(reader, at, leaf, name, first_versions, code)
  local value = byte(reader.bytes, at + 1)
  if reader.message.values.version < (first_versions[value] or 0) then
    refuse(reader.message, code, leaf, format("%s %d needs version %d%s", name, value, first_versions[value], where(reader, at)))
  end
end

local function break_at_value(reader, at, tree, name, names, code)
  return break_off(reader, at, tree, code, describe_unknown(reader, at, name .. " is", names))
end

local function break_at_ip_version(reader, at, tree, name, code)
  return break_off(reader, at, tree, code, format("%s is %d, not 4 or 6", name, byte(reader.bytes, at + 1)))
end

return {
  break_at_ip_version = break_at_ip_version,
  break_at_value = break_at_value,
  break_off = break_off,
  check_first_version = check_first_version,
  check_text = check_text,
  describe_unknown = describe_unknown,
  need_room = need_room,
  refuse = refuse,
  remark = remark,
  report = report,
  report_remarks = report_remarks,
  too_short = too_short,
  unknown_value = unknown_value,
  where = where,
  wrong_magic = wrong_magic,
}

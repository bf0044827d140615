-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- How findings are reported, and what is wrong with single fields.
--
-- There are two kinds of trouble. Where only a value is refused, refuse() notes it and reading goes on. Where the framing
-- is lost, break_off() also notes the place in reader.at, and the function of the layer returns nil.

local Constants, Fields, Protocol, Values = require("constants"), require("fields"), require("protocol"), require("values")
local F, EXPERTS = Fields.F, Protocol.EXPERTS
local byte, find, format, sub, concat, add = string.byte, string.find, string.format, string.sub, table.concat, TreeItem.add
local set_hidden = TreeItem.set_hidden

local MAX_REMARKS = 1000 -- of one message: each takes several items of the tree

-- Adds the flag of a finding to Info, once. With a `node`, it reads "[Late response: node-0, 2.5 s]"; `more` is its last part.
local function add_flag(message, flag, node, more)
  if node then
    message.flag_counts = message.flag_counts or {}
    local named = (message.flag_counts[flag] or 0) + 1 -- so many nodes have had this flag
    message.flag_counts[flag] = named
    local about = Values.printable(node) .. (more and ", " .. more or "")
    flag = named <= Constants.MAX_NAMED and format("%s: %s] ", sub(flag, 1, -3), about) or ""
  end
  if not find(message.flags, flag, 1, true) then
    message.flags = message.flags .. flag
  end
end

-- Puts a finding into the tree, and its flag into Info. A finding has a `code`, and may have these fields:
--
--   item     the item of the tree that gets it; by default, the message
--   detail   a line of its own, because Wireshark groups findings by their text
--   node     the node that it is about
--   more     the words after that node in Info
local function report(message, finding)
  if message.pinfo.in_error_pkt then
    return -- an ICMP error only quotes the start of a message
  end
  local code, node = finding.code, finding.node
  local on, known = finding.item or message.root, EXPERTS[code]
  on:add_proto_expert_info(known.expert)
  set_hidden(add(on, F.finding, code), true)
  set_hidden(add(on, F.finding_severity, known.severity), true)
  if known.severity == "Error" then
    set_hidden(add(on, F.malformed, code), true)
  end
  Values.add_generated(on, F.finding_meaning, known.meaning)
  Values.add_generated(on, F.finding_node, node and Values.printable(node))
  Values.add_generated(on, F.finding_detail, finding.detail)
  add_flag(message, known.flag, node, finding.more)
end

-- What makes a node refuse the message. Only the first thing is reported: a node stops there.
local function refuse(message, code, item, detail)
  message.refusals = message.refusals + 1
  if not message.error_code then
    message.error_code = code
    report(message, { code = code, item = item, detail = detail })
  end
end

-- Something to know of a message that a node takes. It is held back until the message has been read to its end. The detail
-- is a format and what goes into it. The caller may set `node` and `more` (see report) in the table that this gives.
local function remark(message, code, item, detail, ...)
  local remarks, held = message.remarks or {}, { code = code, item = item }
  message.remarks = remarks
  if #remarks < MAX_REMARKS then
    remarks[#remarks + 1], held.detail = held, format(detail, ...)
  end
  return held
end

local function report_remarks(message)
  for _, held in ipairs(message.remarks) do
    report(message, held)
  end
end

local function where(reader, at)
  return reader.stream and format(" (at byte %d of the decompressed %s)", at, reader.stream) or ""
end

local function break_off(reader, at, tree, code, detail)
  refuse(reader.message, code, tree, detail .. where(reader, at))
  reader.at = at
  return nil
end

-- Whether there is only the first part of a message. An ICMP error quotes the start of what it is about; the first fragment
-- is all there is where IP does not reassemble.
local function is_cut(message)
  return message.is_captured_short or message.pinfo.in_error_pkt or message.pinfo.fragmented
end

-- A field ends behind the message. When there is only the first part of it, that says nothing about the message.
local function too_short(reader, at, tree, name, size, code)
  local detail = format("%s needs %s, found %d", name, Values.plural(size, "byte"), reader.stop - at)
  return break_off(reader, at, tree, is_cut(reader.message) and not reader.stream and "cut" or code or "field-short", detail)
end

-- A node wants to see `room` bytes before it looks at the magic number.
local function need_room(reader, at, tree, room, code)
  if reader.stop - at < room and not is_cut(reader.message) then
    refuse(reader.message, code, tree, format("a header needs at least %d bytes, found %d", room, reader.stop - at))
  end
end

local function wrong_magic(reader, leaf, name, value, expected, code)
  refuse(reader.message, code, leaf, format("%s is %d, not %d", name, value, expected))
end

local function check_text(reader, at, leaf, name, text)
  local wrong = Values.utf8_error(text)
  if wrong then
    refuse(reader.message, "bad-utf8", leaf, format("%s is not valid UTF-8%s", name, where(reader, at + wrong)))
  end
end

-- "type is 9; expected one of 0 (Syn), 1 (SynAck)"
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

local function break_at_value(reader, at, tree, name, names, code)
  return break_off(reader, at, tree, code, describe_unknown(reader, at, name .. " is", names))
end

local function break_at_ip_version(reader, at, tree, name, code)
  return break_off(reader, at, tree, code, format("%s is %d, not 4 or 6", name, byte(reader.bytes, at + 1)))
end

return {
  report = report, refuse = refuse, remark = remark, report_remarks = report_remarks, where = where, break_off = break_off,
  too_short = too_short, need_room = need_room, wrong_magic = wrong_magic, check_text = check_text, describe_unknown = describe_unknown,
  unknown_value = unknown_value, break_at_value = break_at_value, break_at_ip_version = break_at_ip_version,
}

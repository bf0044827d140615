-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Which message answers which, and the end of a message's dissection.

-- Gossip has no transaction number, but an answer shows what it answers. A SynAck repeats the heartbeat that the Syn's
-- sender stated of itself; the sections of an Ack start where the SynAck's digest stood, or at 0. A socket is read in order, so
-- what is older than an answered message and was not answered was lost.
--
-- Where that leaves a choice, or there is nothing to go by, it is the oldest of the messages that came together at last: a
-- node answers at once, and after a pause in the order in which they came. If a message was read only in part, the
-- choice is a guess, so older messages go on waiting.
local TOGETHER = 0.05 -- seconds
local MOST_WAITING = 64 -- for one answer, between two addresses
local MOST_ENTRIES = 1000000 -- of the digests that are kept for it; more than that is hostile
local MOST_COMPARED = 100 -- sections of one Ack
local waiting, entries_kept = {}, 0 -- by who could be answered and type: unanswered messages, the oldest first
local answered, answers = {}, {} -- by frame and direction

local function forget_conversations()
  waiting, answered, answers, entries_kept = {}, {}, {}, 0
  forget_names()
  forget_messages()
end

local ANSWERS = @ANSWERS@ -- a type of message, and one that answers it
local ANSWERED_BY = {} -- by type of an answer: the types that it can answer
for _, pair in ipairs(ANSWERS) do
  ANSWERED_BY[pair[2]] = pair[1]
end
local IS_ANSWERED = {}
for _, pair in ipairs(ANSWERS) do
  IS_ANSWERED[pair[1]] = true
end

-- The heartbeat that a digest states of the run that speaks at an address; nil where it has none.
local function heartbeat_of(digest, speaker)
  for index, run in ipairs(digest and speaker.run and digest.runs or {}) do
    if run == speaker.run then
      return digest_number(digest, index, "heartbeat")
    end
  end
  return nil
end

-- The place in a queue of the Syn that is answered with this heartbeat. The answering node may know a higher one than the Syn
-- stated; then it is the latest below, or the latest whose heartbeat was not read.
local function answered_syn(queue, heartbeat)
  local best
  for index, each in ipairs(queue) do
    if each.heartbeat == heartbeat then
      return index
    elseif each.heartbeat and each.heartbeat < heartbeat or not each.heartbeat and each.is_partial then
      best = index
    end
  end
  return best
end

-- Where the entry of a run stands in a digest.
local function place_of(digest, run)
  if not digest.places then
    digest.places = {}
    for index, each in ipairs(digest.runs) do
      digest.places[each] = index
    end
  end
  return digest.places[run]
end

-- Whether an Ack with these sections can answer the SynAck that had this digest.
local function starts_there(sections, digest)
  for index = 1, min(#sections, MOST_COMPARED) do
    local section = sections[index]
    local run = section.from > 0 and digest and run_of(section.identity)
    local place = run and place_of(digest, run)
    if section.from > 0 and not (place and digest_number(digest, place, "max_version") == section.from) then
      return false
    end
  end
  return true
end

local function answered_last(queue, sections)
  local best
  for index = #queue, 1, -1 do
    if queue[index].time < queue[#queue].time - TOGETHER and best then
      break
    elseif not sections or queue[index].is_partial or starts_there(sections, queue[index].digest) then
      best = index
    end
  end
  return best
end

local function remove(queue, index)
  local digest = table.remove(queue, index).digest
  entries_kept = entries_kept - (digest and #digest.runs or 0)
end

-- Notes what a message answers, and that it may be answered. `from` and `to`: the speakers at its addresses.
local function track(message, time, from, to)
  local kind, frame = message.values.type, message.pinfo.number
  local own = message.notes.digest and hear_digest(from, message)
  local asked = ANSWERED_BY[kind]
  local queue = asked and waiting[to.address .. from.address .. asked] or {}
  local repeated = heartbeat_of(message.notes.digest, to)
  local index
  if repeated then
    index = answered_syn(queue, repeated)
  else
    index = answered_last(queue, message.notes.delta and message.notes.delta.sections)
  end
  if index then
    answered[queue[index].frame .. to.address .. from.address] = frame
    answers[frame .. from.address .. to.address] = { frame = queue[index].frame, time = time - queue[index].time }
    for each = index, (message.trouble or queue[index].is_partial) and index or 1, -1 do
      remove(queue, each)
    end
  end
  if IS_ANSWERED[kind] then
    local key = from.address .. to.address .. kind
    queue = waiting[key] or {}
    waiting[key] = queue
    local heartbeat = own and digest_number(message.notes.digest, own, "heartbeat")
    queue[#queue + 1] = { frame = frame, time = time, heartbeat = heartbeat, digest = message.notes.digest }
    queue[#queue].is_partial = message.trouble
    entries_kept = entries_kept + (message.notes.digest and #message.notes.digest.runs or 0)
    if #queue > MOST_WAITING then
      remove(queue, 1)
    end
    if entries_kept > MOST_ENTRIES then
      waiting, entries_kept = {}, 0
    end
  end
end

-- Seconds as Wireshark's exact time. The capture's own clock counts from its first frame, so that a double has room for
-- nanoseconds, which it has not for seconds since 1970.
local function exact(seconds)
  local nanoseconds = math.floor(seconds * 1e9 + 0.5)
  local rest = nanoseconds % 1000000000
  return NSTime.new((nanoseconds - rest) / 1000000000, rest)
end

-- By name in F: what a message says of its conversation.
local TOLD = { "exchange", "src_node", "dst_node", "src", "dst", "response_in", "response_to", "response_time" }

local function end_text(address, port)
  return format(find(tostring(address), ":", 1, true) and "[%s]:%d" or "%s:%d", address, port)
end

local function tell_conversation(message, response, request)
  local pinfo, source, destination = message.pinfo, message.source, message.destination
  local tree = message.exchange or set_generated(add(message.root, F.exchange), true)
  local from, to = source or end_text(pinfo.src, pinfo.src_port), destination or end_text(pinfo.dst, pinfo.dst_port)
  set_hidden(add(tree, F.src, from), true)
  set_hidden(add(tree, F.dst, to), true)
  if source then
    set_generated(add(tree, F.src_node, source), true)
  end
  if destination then
    set_generated(add(tree, F.dst_node, destination), true)
  end
  if response then
    set_generated(add(tree, F.response_in, response), true)
  end
  if request then
    set_generated(add(tree, F.response_to, request.frame), true)
    set_generated(add(tree, F.response_time, exact(request.time)), true)
  end
  if message.visible then
    local links = (request and ", request in " .. request.frame or "") .. (response and ", response in " .. response or "")
    set_text(tree, "Exchange: " .. printable(from) .. " → " .. printable(to) .. links)
  end
  return tree
end

-- On the first pass notes who speaks and what answers what; always shows what is known. Gives the end of the Info text.
local function follow_conversation(message)
  local pinfo, kind = message.pinfo, message.values.type
  local from, to = format("%s|%d", pinfo.src, pinfo.src_port), format("%s|%d", pinfo.dst, pinfo.dst_port)
  local frame, visited = pinfo.number, pinfo.visited
  if not visited then
    track(message, pinfo.rel_ts, speaker_at(from), speaker_at(to))
  end
  local source, destination = name_at(from, frame), name_at(to, frame)
  message.source, message.destination = source, destination
  local is_told = wanted(message, TOLD)
  local exchange = (is_told or visited) and frame .. from .. to
  local tree = is_told and tell_conversation(message, answered[exchange], answers[exchange]) or nil
  local text = (source or destination) and format(", %s → %s", printable(source or "?"), printable(destination or "?")) or ""
  if kind == @BAD_CLUSTER@ then
    report(message, "bad-cluster", tree)
  elseif visited and IS_ANSWERED[kind] and not answered[exchange] then
    report(message, "no-response", tree)
    text = text .. " (no response)"
  end
  return text
end

local function describe(message)
  local columns, values, ends = message.pinfo.cols, message.values, ""
  message.has_header = NAMES.type[values.type or -1] and NAMES.version[values.version or -1] and message.trouble ~= "bad-magic"
  if message.has_header and not message.pinfo.in_error_pkt then
    ends = follow_conversation(message)
  end
  if message.needs_lists then
    show_computed(message)
  end
  columns.protocol = PROTOCOL.name
  message.description = message.known or summary(message)
  if not message.visible and tostring(columns.info) == "(info)" then
    return -- that is how Wireshark says that nobody looks at columns
  end
  message.root:append_text(", " .. message.description)
  columns.info = message.description .. ends
end

function finish(message)
  if message.done then
    check_message(message)
  end
  if not message.trouble then
    report_remarks(message)
  end
  describe(message)
end
PROTOCOL.init = forget_conversations

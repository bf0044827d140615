-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Collects evidence that the capture is missing messages (rule 7 in pairing.lua), so that we don't blame a node for an answer
-- that it probably did send. A gap is represented by the sighting that proves it.
--
-- Answers that are missing within GAP_LOSS_WINDOW seconds of a gap are blamed on the capture. A silent node needs stronger
-- evidence: the gap must be within GAP_SILENCE_WINDOW seconds, and the missing request must be that node's own.
--
-- A capture with no answers at all has a gap if a node's heartbeat increases by more than one between rounds.

local Constants = require("constants")

local abs, floor = math.abs, math.floor
local SYN = Constants.SYN
local GAP_LOSS_WINDOW = Constants.GAP_LOSS_WINDOW
local GAP_SILENCE_WINDOW = Constants.GAP_SILENCE_WINDOW

local all_gaps -- in frame order
local capture_has_answers

local function forget()
  all_gaps = {}
  capture_has_answers = false
end

local function note_answer_seen()
  capture_has_answers = true
end

-- Records an answer whose request is missing.
local function note_gap(answer)
  if not answer.original then
    table.insert(all_gaps, answer)
    table.insert(answer.flow.receiver.gaps, answer)
  end
end

-- Compares the first Syns of two consecutive rounds from `peer`. A node increments its heartbeat once per round and once per
-- message that it reads, so a bigger step shows that it has read something.
local function note_next_round(peer, previous_syn, syn)
  if peer.heartbeat_jump or not (previous_syn.heartbeat and syn.heartbeat) then
    return
  end
  if syn.heartbeat > previous_syn.heartbeat + 1 then
    peer.heartbeat_jump = syn
  end
end

-- Returns the gap just before or just after a sighting if it is at most `seconds` away, and otherwise nil.
local function gap_near(gaps, sighting, seconds)
  local before, after = 0, #gaps + 1
  while after - before > 1 do
    local middle = floor((before + after) / 2)
    if gaps[middle].order <= sighting.order then
      before = middle
    else
      after = middle
    end
  end
  for index = before, after do
    local gap = gaps[index]
    if gap and abs(gap.time - sighting.time) <= seconds then
      return gap
    end
  end
  return nil
end

local function is_near_gap(sighting)
  return gap_near(all_gaps, sighting, GAP_LOSS_WINDOW) ~= nil
end

-- Whether a request went to a silent node. That includes the Syns at the start of the silence, before we could know. It doesn't
-- include the SynAcks there, because an Ack that the capture drops leaves no trace.
local function went_to_silent_node(request)
  if request.silent_since then
    return true
  end
  local original = request.original or request
  return request.kind == SYN and original.is_part_of_silence
end

-- Returns the gap that could explain why a request has no answer, or nil.
local function excuse_for(request)
  local receiver = request.flow.receiver
  if not capture_has_answers then
    return receiver.heartbeat_jump
  elseif went_to_silent_node(request) then
    return gap_near(receiver.gaps, request, GAP_SILENCE_WINDOW)
  end
  return gap_near(all_gaps, request, GAP_LOSS_WINDOW)
end

-- Describes excuse_for(request), which must exist, to the user.
local function describe_excuse(request)
  local text = capture_has_answers and Constants.MISSING_REQUEST_TEXT or Constants.NO_RESPONSES_TEXT
  return text .. excuse_for(request).frame
end

return {
  describe_excuse = describe_excuse,
  excuse_for = excuse_for,
  forget = forget,
  is_near_gap = is_near_gap,
  note_answer_seen = note_answer_seen,
  note_gap = note_gap,
  note_next_round = note_next_round,
}

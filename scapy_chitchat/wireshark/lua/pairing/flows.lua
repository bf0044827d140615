-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The state that the rules in pairing.lua work on. A *flow* is the messages of one type from one speaker to another, and a
-- *peer* is what those rules know about one speaker.

local Constants = require("constants")
local Sightings = require("sightings")

local min = math.min
local BURST_WINDOW = Constants.BURST_WINDOW
local MAX_WAITING = Constants.MAX_WAITING

local ANSWERED_TYPE = {} -- maps the type of an answer to the type of its request, such as SynAck to Syn
local IS_REQUEST = {} -- the message types that expect an answer
for _, pair in ipairs(Constants.ANSWERS) do
  local request_type, answer_type = pair[1], pair[2]
  ANSWERED_TYPE[answer_type] = request_type
  IS_REQUEST[request_type] = true
end

local peers -- by speaker

local function forget()
  peers = {}
end

local function peer_of(speaker)
  if not peers[speaker] then
    peers[speaker] = {
      flows = {}, -- its outgoing flows, by destination and then by message type
      round = {}, -- the Syns of its latest gossip round
      last_answered_order = 0, -- the `order` of the latest request that it has answered
      silence = { count = 0 }, -- its run of unanswered requests from anyone (silence.lua)
      gaps = {}, -- the answers it received to requests that the capture missed (gaps.lua)
    }
  end
  return peers[speaker]
end

-- pairing.lua adds these fields to a flow when it needs them:
--
--   skipped               the requests that the current burst of answers has skipped
--   newest_answered       the newest Syn that was answered
--   answered_generation   the generation that sent that Syn
local function new_flow(from, to, kind)
  local flow = {
    sender = peer_of(from),
    receiver = peer_of(to),
    waiting = {}, -- the requests whose links may still change, oldest first
    answers = {}, -- the current burst of answers, which belong to the first requests in `waiting`
    silence = { count = 0 }, -- the run of unanswered requests in this flow alone
  }
  -- These fields are the same for every sighting in the flow, so they are only stored once.
  flow.sighting_metatable = { __index = { flow = flow, from = from, to = to, kind = kind } }

  local flows = flow.sender.flows
  flows[to] = flows[to] or {}
  flows[to][kind] = flow
  return flow
end

-- Returns a flow, and creates it if necessary.
local function flow_of(from, to, kind)
  local by_kind = peers[from] and peers[from].flows[to]
  local flow = by_kind and by_kind[kind]
  return flow or new_flow(from, to, kind)
end

local function remove_first(list, count)
  for index = 1, #list do
    list[index] = list[index + count]
  end
end

-- Whether a request has left its queue, after which its links can't change.
local function is_settled(request)
  local oldest = request.flow.waiting[1]
  return not oldest or oldest.order > request.order
end

-- Removes the oldest `count` requests from the queue, so that no later answer can be linked to them.
local function drop_oldest_requests(flow, count)
  for index = 1, min(count, #flow.waiting) do
    local sighting = flow.waiting[index]
    local is_middle_of_handshake = sighting.request and sighting.response
    if is_middle_of_handshake and is_settled(sighting.request) then
      Sightings.pack(sighting.request, sighting, sighting.response)
    end
  end
  remove_first(flow.waiting, count)
end

-- Forgets the answers of the current burst, and the requests that it skipped.
local function clear_burst(flow)
  remove_first(flow.answers, #flow.answers)
  flow.skipped = nil
end

-- Ends the current burst, in which each answer has used up one request.
local function end_burst(flow)
  drop_oldest_requests(flow, #flow.answers)
  clear_burst(flow)
end

-- Ends the current burst if its last answer came more than BURST_WINDOW seconds before `time`.
local function end_burst_after_pause(flow, time)
  local answers = flow.answers
  if answers[1] and time - answers[#answers].time > BURST_WINDOW then
    end_burst(flow)
  end
end

-- Prepares the queue for one more request, which was sent at `time`.
local function make_room_for_request(flow, time)
  end_burst_after_pause(flow, time)
  local request_count, answer_count = #flow.waiting, #flow.answers
  local are_all_answered = request_count > 0 and answer_count >= request_count -- so the next answer starts a new burst
  local is_full = request_count == MAX_WAITING
  if are_all_answered or (is_full and answer_count > 0) then
    end_burst(flow)
  elseif is_full then
    drop_oldest_requests(flow, 1)
  end
end

return {
  ANSWERED_TYPE = ANSWERED_TYPE,
  IS_REQUEST = IS_REQUEST,
  clear_burst = clear_burst,
  drop_oldest_requests = drop_oldest_requests,
  end_burst_after_pause = end_burst_after_pause,
  flow_of = flow_of,
  forget = forget,
  make_room_for_request = make_room_for_request,
}

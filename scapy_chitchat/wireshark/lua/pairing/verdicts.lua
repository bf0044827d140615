-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Decides what became of a request, from what pairing.lua has recorded. Both the packet list and the statistics use this.
--
-- Later frames can change a verdict, so we work it out each time instead of storing it. `is_visited` is true once Wireshark's
-- first pass is over, which means that the whole capture has been seen.

local Constants = require("constants")
local Gaps = require("gaps")
local Names = require("names")
local Pairing = require("pairing")
local Sightings = require("sightings")
local Silence = require("silence")

local abs = math.abs
local late_after, may_be_answered = Silence.late_after, Sightings.may_be_answered
local SYN = Constants.SYN

local FINDING_CODES = { -- by outcome
  late = "late-response",
  ["not captured"] = "response-not-captured",
  unanswered = "no-response",
  silent = "destination-silent",
}

-- Returns the sighting that this one should be shown as a copy of, or nil.
local function original_of(sighting, is_visited)
  local original = sighting.original
  if not original then
    return nil
  elseif is_visited and original.is_filtered_out then -- the first pass keeps the copy, for the read filter to match
    return nil
  end
  -- A node may really send the same Syn twice. Then both get an answer or neither does, so we only call the second a copy
  -- if there turned out to be fewer answers than Syns.
  if sighting.kind == SYN and original.flow == sighting.flow then
    local is_left_over = is_visited and sighting.is_in_doubt and not sighting.response
    if not is_left_over then
      return nil
    end
  end
  return original
end

-- Returns the seconds between a request and its response, or nil if either is missing or the link can't be trusted.
local function response_time(request, response)
  if not (request and response) then
    return nil
  end
  local seconds = response.time - request.time
  if response.is_guessed and seconds > late_after() and Gaps.is_near_gap(response) then
    return nil -- it may well be the prompt answer to a request that the capture missed
  end
  return seconds
end

-- Returns what became of a request, and its response time if it has one:
--
--   "in time", "late"   it is linked with an answer
--   "not captured"      it has no answer, but that is probably the capture's fault
--   "unanswered"        it has no answer, and nothing excuses that
--   "silent"            an answer may still come, but the destination has stopped answering (first pass only)
--   "unknown"           it is in doubt, or it is too early to say
local function outcome(request, is_visited)
  local seconds = response_time(request, request.response)
  if seconds then
    return seconds > late_after() and "late" or "in time", seconds
  end

  local original = request.original
  local has_response = request.response or (original and original.response)
  if request.evidence and not has_response then
    return "not captured"
  end
  local is_copy_from_other_address = original and original.flow ~= request.flow
  if may_be_answered(request) or is_copy_from_other_address then
    return "unknown"
  end

  local is_overdue = abs(Pairing.last_message_time() - request.time) > late_after()
  if is_overdue or (is_visited and request.silent_since) then
    return Gaps.excuse_for(request) and "not captured" or "unanswered"
  end
  if request.silent_since and not Gaps.excuse_for(request) then
    return "silent"
  end
  return "unknown"
end

-- Explains the outcome "not captured" to the user.
local function why_not_captured(request)
  return request.evidence or Gaps.describe_excuse(request)
end

-- Returns the code of the finding to report for a request, or nil, and the response time if there is one.
local function verdict(request, is_visited)
  local result, seconds = outcome(request, is_visited)
  if result == "unanswered" and Names.starts_after(request.to, request.frame) then
    return "not-yet-seen"
  end
  return FINDING_CODES[result], seconds
end

-- Returns an answer's response time if it is late, and otherwise nil.
local function lateness(answer)
  local seconds = response_time(answer.request, answer)
  if seconds and seconds > late_after() then
    return seconds
  end
  return nil
end

return {
  lateness = lateness,
  original_of = original_of,
  outcome = outcome,
  response_time = response_time,
  verdict = verdict,
  why_not_captured = why_not_captured,
}

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The findings that follow from the results of pairing.lua, for the packet list and for the tables.

local Names, Pairing = require("names"), require("pairing")

local CODES = {
  late = "late-response", ["not captured"] = "response-not-captured", unanswered = "no-response", silent = "destination-silent",
}

-- The code of the finding about a request, if any, and the seconds of its answer.
local function verdict(request, is_visited)
  local outcome, seconds = Pairing.outcome(request, is_visited)
  if outcome == "unanswered" and Names.starts_after(request.to, request.frame) then
    return "not-yet-seen"
  end
  return CODES[outcome], seconds
end

-- The seconds after which an answer came, if that is late.
local function lateness(answer)
  local seconds = Pairing.response_time(answer.request, answer)
  return seconds and seconds > Pairing.late_after() and seconds
end

return { verdict = verdict, lateness = lateness }

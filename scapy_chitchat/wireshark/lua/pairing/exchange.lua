-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Shows what the rest of the capture says about a message: the Exchange subtree, with its node names and links, and the
-- findings that take more than one message to see, such as a restart or a missing response.

local Addresses = require("addresses")
local Cache = require("cache")
local Constants = require("constants")
local Fields = require("fields")
local Findings = require("findings")
local Flows = require("flows")
local History = require("history")
local Names = require("names")
local Sightings = require("sightings")
local Silence = require("silence")
local Values = require("values")
local Verdicts = require("verdicts")

local format = string.format
local add, set_generated, set_hidden, set_text = TreeItem.add, TreeItem.set_generated, TreeItem.set_hidden, TreeItem.set_text
local add_generated, duration_text, printable = Values.add_generated, Values.duration_text, Values.printable
local may_be_answered, response_time = Sightings.may_be_answered, Verdicts.response_time
local F, NOTHING = Fields.F, Cache.NOTHING
local ANSWERED_TYPE, IS_REQUEST = Flows.ANSWERED_TYPE, Flows.IS_REQUEST
local SYN, BAD_CLUSTER = Constants.SYN, Constants.BAD_CLUSTER

local EXCHANGE_FIELDS = { -- keys of F
  "exchange", "exchange_id", "cluster", "src_node", "dst_node", "src", "dst", "response_in", "response_to", "response_time",
  "time", "copy_of", "src_heartbeat",
}
local ENDPOINT_FIELDS = { "src", "dst" }

-- Returns the cluster ID of a message's handshake, or nil. Only Syns carry one, so we take it from the initiator.
local function cluster_of(sighting)
  local answers_syn = ANSWERED_TYPE[sighting.kind] == SYN
  local initiator = answers_syn and sighting.to or sighting.from
  return History.value_at(initiator.clusters, sighting.frame)
end

-- The Exchange subtree ----------------------------------------------------------------------------------------------------

-- Converts seconds to an NSTime. Its two parts must have the same sign, hence fmod instead of %.
local function to_nstime(seconds)
  local nanoseconds = math.floor(seconds * 1e9 + 0.5)
  local fraction = math.fmod(nanoseconds, 1000000000)
  return NSTime.new((nanoseconds - fraction) / 1000000000, fraction)
end

-- Adds the `src` and `dst` fields, and returns their values: the node's name if we know it, or else its address.
local function add_endpoints(message, tree, sender, receiver)
  local from = Names.name_at(sender, message.frame) or sender.address
  local to = Names.name_at(receiver, message.frame) or receiver.address
  set_hidden(add(tree, F.src, from), true)
  set_hidden(add(tree, F.dst, to), true)
  return from, to
end

-- Returns the frame to link to, or nil if there is no sighting or a read filter has removed it.
local function frame_of(sighting)
  if sighting and not sighting.is_filtered_out then
    return sighting.frame
  end
  return nil
end

-- Returns the request that a sighting answers, if that link can be trusted. A copy falls back on its `original`.
local function request_of(sighting, original)
  local answer = sighting
  if original and not sighting.request then
    answer = original
  end
  return response_time(answer.request, answer) and answer.request
end

-- Returns the response to a sighting, if that link can be trusted. A copy falls back on its `original`.
local function response_of(sighting, original)
  local request = sighting
  if original and not sighting.response then
    request = original
  end
  return response_time(request, request.response) and request.response
end

-- Returns the first frame of the handshake that the links lead back to.
local function exchange_id(sighting, request)
  if not frame_of(request) then
    return sighting.frame
  end
  return frame_of(request_of(request)) or request.frame
end

-- Returns the end of the subtree's label, such as ", request in 4, response in 6".
local function links_text(sighting, original, request, response)
  local text = ""
  if frame_of(request) then
    text = ", request in " .. request.frame
  end
  if frame_of(response) then
    text = text .. ", response in " .. response.frame
  end
  local may_have_response = may_be_answered(sighting) or (original and may_be_answered(original))
  local response_is_unlinked = may_have_response and not response and not sighting.evidence
  local request_is_unlinked = ANSWERED_TYPE[sighting.kind] and not request
  if response_is_unlinked or request_is_unlinked then
    text = text .. Constants.NO_LINK
  end
  return text
end

-- Returns the heartbeat of the sender's own generation, or nil. Its name won't do, since a digest also lists earlier generations.
local function heartbeat_of(sighting, digest)
  local sender = History.value_at(sighting.from.owner_history, sighting.frame)
  local entries = digest and digest.entries or NOTHING
  for index = #entries, 1, -1 do -- if an entry is repeated, a node keeps the last one
    if entries[index] == sender then
      local high, low = Values.halves(digest.bytes, entries.heartbeats_at[index])
      return UInt64.new(low, high)
    end
  end
  return nil
end

-- Fills in the Exchange subtree, and returns it. `wanted` is the set of fields that are needed.
local function add_subtree(message, sighting, original, wanted)
  local request = request_of(sighting, original)
  local response = response_of(sighting, original)
  local tree = message.exchange or set_generated(add(message.root, F.exchange), true)
  local from, to = add_endpoints(message, tree, sighting.from, sighting.to)
  add_generated(tree, F.exchange_id, exchange_id(original or sighting, request))
  add_generated(tree, F.cluster, cluster_of(sighting))
  add_generated(tree, F.src_node, message.source)
  if wanted.src_heartbeat and message.source then
    add_generated(tree, F.src_heartbeat, heartbeat_of(sighting, message.lists.digest))
  end
  add_generated(tree, F.dst_node, message.destination)
  add_generated(tree, F.copy_of, original and original.frame)
  add_generated(tree, F.response_in, frame_of(response))
  add_generated(tree, F.response_to, frame_of(request))
  if request then
    local elapsed = to_nstime(sighting.time - request.time)
    add_generated(tree, F.response_time, elapsed)
    set_hidden(add(tree, F.time, elapsed), true)
  end
  if message.visible then
    local links = links_text(sighting, original, request, response)
    set_text(tree, "Exchange: " .. printable(from) .. " → " .. printable(to) .. links)
  end
  return tree
end

-- Findings ----------------------------------------------------------------------------------------------------------------

local function report_restarts(message, tree, restarts)
  for _, generation in ipairs(restarts) do
    local generation_id = tostring(UInt64.new(generation.low, generation.high))
    local detail = format("node '%s', generation %s", printable(generation.name), generation_id)
    Findings.report(message, { code = "restart", item = tree, detail = detail, node = generation.name })
  end
end

-- Whether the node had restarted at another address by the time of `request`, and this generation had stopped sending.
local function is_old_generation(generation, request)
  local has_successor = generation.succeeded_in and generation.succeeded_in <= request.frame
  local unanswered_since = request.silent_since or request.frame
  return has_successor and (generation.last_sent or 0) < unanswered_since
end

-- Reports that `responder` answered late, after `seconds`, or that its answer is missing.
local function report_response(message, tree, sighting, code, responder, seconds)
  local generation = History.value_at(responder.owner_history, sighting.frame) or NOTHING
  local finding = { code = code, item = tree, node = Names.name_at(responder, sighting.frame) or responder.address }
  if seconds then
    finding.suffix = duration_text(seconds)
    finding.detail = format("after %s, and the limit is %s", duration_text(seconds), duration_text(Silence.late_after()))
  elseif code == "response-not-captured" then
    finding.detail = Verdicts.why_not_captured(sighting)
  else
    if is_old_generation(generation, sighting) then
      finding.suffix = "old generation"
    end
    if sighting.silent_since then
      finding.detail = "since frame " .. sighting.silent_since
    end
  end
  Findings.report(message, finding)
end

-- Reports a BadCluster. The Info column then reads "[Refused: alice, cluster test, by bob of cluster prod]".
local function report_bad_cluster(message, tree, sighting)
  local suffix = "by " .. printable(Names.name_at(sighting.from, message.frame) or sighting.from.address)
  local sender_cluster = History.value_at(sighting.from.clusters, message.frame)
  if sender_cluster then
    suffix = suffix .. " of cluster " .. printable(sender_cluster)
  end
  local rejected_cluster = History.value_at(sighting.to.clusters, message.frame)
  if rejected_cluster then
    suffix = "cluster " .. printable(rejected_cluster) .. ", " .. suffix
  end
  local node = message.destination or sighting.to.address
  Findings.report(message, { code = "bad-cluster", item = tree, node = node, suffix = suffix })
end

-- Shows the subtree and the findings, and sets message.source and message.destination. `events` has the `restarts` and the
-- `namesake` that the first pass found in this frame, if any.
local function show(message, sighting, events)
  local original = Verdicts.original_of(sighting, message.visited)
  message.source = Names.name_at(sighting.from, sighting.frame)
  message.destination = Names.name_at(sighting.to, sighting.frame)
  local tree = message.exchange
  local wanted = Cache.wanted(message, EXCHANGE_FIELDS)
  if wanted then
    tree = add_subtree(message, sighting, original, wanted)
  end

  if events.restarts then
    report_restarts(message, tree, events.restarts)
  end
  if events.namesake and message.source then
    local suffix = "also at " .. events.namesake.speaker.address
    Findings.report(message, { code = "shared-node-id", item = tree, node = message.source, suffix = suffix })
  end

  local lateness = sighting.request and Verdicts.lateness(sighting)
  if lateness then
    report_response(message, tree, sighting, "late-response", sighting.from, lateness)
  end
  if sighting.kind == BAD_CLUSTER then
    report_bad_cluster(message, tree, sighting)
  elseif IS_REQUEST[sighting.kind] then
    local code, seconds = Verdicts.verdict(sighting, message.visited)
    if code then
      report_response(message, tree, sighting, code, sighting.to, seconds)
    end
  end

  if original then
    message.flags = message.flags .. "[Copy of " .. original.frame .. "] "
  end
end

-- Adds just `src` and `dst`, for a message that is too damaged to be part of a handshake.
local function show_endpoints_only(message)
  if Cache.wanted(message, EXCHANGE_FIELDS) then
    add_endpoints(message, message.root, Addresses.speakers_of(message.pinfo))
  end
end

-- Takes the place of show() when the `analyze_conversations` preference is off, so all we know about the nodes is their addresses.
local function show_unanalyzed(message)
  if message.exchange and Cache.wanted(message, ENDPOINT_FIELDS) then
    local from, to = add_endpoints(message, message.exchange, Addresses.speakers_of(message.pinfo))
    if message.visible then
      set_text(message.exchange, format("Exchange: %s → %s [conversation analysis is off]", from, to))
    end
  end
  if message.values.type == BAD_CLUSTER then
    local from, to = Addresses.speakers_of(message.pinfo)
    report_bad_cluster(message, message.exchange, { from = from, to = to })
  end
end

return { cluster_of = cluster_of, show = show, show_endpoints_only = show_endpoints_only, show_unanalyzed = show_unanalyzed }

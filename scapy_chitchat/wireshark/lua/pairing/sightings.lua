-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Stores the sightings by frame number. A *sighting* is what the first pass remembers about one message:
--
--   frame, time          its frame number, and the seconds since the start of the capture
--   order                its position among all sightings. Use this to tell which came first, because the frames that a read
--                        filter rejects share a number. It isn't kept when a handshake is packed.
--   kind                 its message type
--   from, to, flow       its two speakers (names.lua) and its flow (flows.lua)
--   request, response    the sightings that it is linked with
--   original             the sighting that it is a copy of
--   heartbeat            for a Syn: its sender's own heartbeat
--   is_in_doubt          it may have been answered, even if it has no `response`
--   is_guessed           it is a slow answer, and no heartbeat confirms its `request`
--   fragment_in          the frame with the first fragment of its answer
--   evidence             if there is only indirect evidence of its answer: a description of it
--   silent_since         if its destination was already silent: the frame in which the silence began
--   is_part_of_silence   it is in a run of unanswered requests that amounted to silence
--   is_filtered_out      a read filter rejected its frame, so its frame number now belongs to another
--
-- Nearly all sightings are part of an uneventful handshake. Once their links are final, the three are packed into one flat
-- list, which takes much less memory.

local SLOTS_PER_SIGHTING = 3 -- in a packed handshake: metatable, frame and time
local by_frame -- each value is a sighting or a packed handshake

local function forget()
  by_frame = {}
end

local function put(frame, sighting)
  by_frame[frame] = sighting
end

local function may_be_answered(request)
  return request.response ~= nil or request.is_in_doubt
end

local function can_be_packed(sighting)
  local has_more_to_show = sighting.original or sighting.silent_since or sighting.is_guessed
  return by_frame[sighting.frame] == sighting and not has_more_to_show
end

-- Packs a handshake whose links are final, unless that would lose something that we have to show.
local function pack(syn, syn_ack, ack)
  if can_be_packed(syn) and can_be_packed(syn_ack) and can_be_packed(ack) then
    local packed = {
      getmetatable(syn), syn.frame, syn.time,
      getmetatable(syn_ack), syn_ack.frame, syn_ack.time,
      getmetatable(ack), ack.frame, ack.time,
    }
    by_frame[syn.frame], by_frame[syn_ack.frame], by_frame[ack.frame] = packed, packed, packed
  end
end

-- Rebuilds the three linked sightings of a packed handshake, and returns the one for `frame`.
local function unpack_sighting(packed, frame)
  local wanted, previous
  for slot = 1, #packed, SLOTS_PER_SIGHTING do
    local sighting = setmetatable({ frame = packed[slot + 1], time = packed[slot + 2], request = previous }, packed[slot])
    if previous then
      previous.response = sighting
    end
    if sighting.frame == frame then
      wanted = sighting
    end
    previous = sighting
  end
  return wanted
end

-- Returns the sighting in a frame, or nil.
local function get(frame)
  local stored = by_frame[frame]
  local is_packed = stored and not stored.frame
  if is_packed then
    return unpack_sighting(stored, frame)
  end
  return stored
end

return { forget = forget, get = get, may_be_answered = may_be_answered, pack = pack, put = put }

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Where pairing.lua keeps its sightings, by frame. Nearly all of them are part of an uneventful exchange of a Syn, a SynAck and
-- an Ack. Such an exchange is packed into one list, which takes a third of the memory.

local VALUES = 3 -- of each sighting in that list: its metatable, its frame and its time
local by_frame

local function forget()
  by_frame = {}
end

local function put(frame, sighting)
  by_frame[frame] = sighting
end

local function can_be_packed(sighting)
  return by_frame[sighting.frame] == sighting and not (sighting.original or sighting.silent_since or sighting.is_guessed)
end

-- Packs three sightings whose links will not change any more, unless there is more to show of them.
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

local function get(frame)
  local kept = by_frame[frame]
  if not kept or kept.frame then
    return kept
  end
  local wanted, request
  for at = 1, #kept, VALUES do
    local sighting = setmetatable({ frame = kept[at + 1], time = kept[at + 2], request = request }, kept[at])
    if request then
      request.response = sighting
    end
    if sighting.frame == frame then
      wanted = sighting
    end
    request = sighting
  end
  return wanted
end

return { forget = forget, put = put, pack = pack, get = get }

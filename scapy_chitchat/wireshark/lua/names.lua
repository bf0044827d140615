-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Which node speaks at an address, as the digests on the first pass tell it.
--
-- An entry of a digest says where its node is reached: who sends from there is that node, and of several runs it is the
-- youngest, since a restarted node has the address of its earlier run. Behind address translation no entry has the source
-- address. Then it is the only entry (a node's first digest), or the only one whose heartbeat rises with each statement.

local meet_run, run_of, speaker_at, name_at, hear_digest, forget_names
local digest_number -- see checks.lua

do
  local MOST_RUNS = 100000 -- hostile digests may name any number
  local runs, count, speakers = {}, 0, {}

  function forget_names()
    runs, count, speakers = {}, 0, {}
  end

  local function address_of(bytes, ip_version_at, port_at)
    local ip
    if byte(bytes, ip_version_at + 1) == 4 then
      ip = Address.ip(format("%d.%d.%d.%d", byte(bytes, ip_version_at + 2, ip_version_at + 5)))
    else
      local groups = {}
      for at = ip_version_at + 1, ip_version_at + 15, 2 do
        groups[#groups + 1] = format("%x", big_endian(bytes, at, 2))
      end
      ip = Address.ipv6(concat(groups, ":"))
    end
    return format("%s|%d", tostring(ip), little_endian(bytes, port_at, 2))
  end

  local function is_younger(run, other)
    return run.high > other.high or run.high == other.high and run.low > other.low
  end

  -- Who speaks at an address, as far as that is known: `run`, and in `told` the names it had, each from a frame on.
  function speaker_at(address)
    local speaker = speakers[address]
    if not speaker then
      speaker = { address = address, told = {} }
      speakers[address] = speaker
    end
    return speaker
  end

  local function tell(speaker, run, frame)
    local told = speaker.told
    speaker.run = run
    if #told == 0 or told[#told].name ~= run.name then
      told[#told + 1] = { frame = frame, name = run.name }
    end
  end

  -- The run of a node that an entry of a digest is about. `identity`: the bytes from its name to its port.
  function meet_run(message, identity, node_id, bytes, generation_id_at, ip_version_at, port_at)
    local run = runs[identity]
    if not run then
      if count >= MOST_RUNS and not message.notes.digest then
        forget_names()
      end
      local high, low = halves(bytes, generation_id_at)
      run = { name = node_id, high = high, low = low, address = address_of(bytes, ip_version_at, port_at) }
      runs[identity], count = run, count + 1
      local speaker = speaker_at(run.address)
      if not speaker.run or not speaker.has_spoken and is_younger(run, speaker.run) then
        tell(speaker, run, message.pinfo.number)
      end
    end
    return run
  end

  function run_of(identity)
    return runs[identity]
  end

  -- The name of the node at an address at the time of a frame; one that was not known yet is taken from later.
  function name_at(address, frame)
    local told = speakers[address] and speakers[address].told or {}
    for index = #told, 2, -1 do
      if told[index].frame <= frame then
        return told[index].name
      end
    end
    return told[1] and told[1].name
  end

  -- The only entry that rose with each statement from here, of a node that speaks nowhere else.
  local function only_rising(speaker, digest)
    local before, now, found = speaker.candidates, {}, {}
    for index, run in ipairs(digest.runs) do
      local heartbeat = digest_number(digest, index, "heartbeat")
      if not run.is_home and (not before or before[run] and heartbeat > before[run]) then
        now[run] = heartbeat
        found[#found + 1] = index
      end
    end
    speaker.candidates = #found > 0 and now or nil
    return before and #found == 1 and found[1] or nil
  end

  -- Of a digest that was read in part, only the address counts: the sender's entry may be among the missing.
  local function own_entry(speaker, digest, is_whole)
    local best
    for index, run in ipairs(digest.runs) do
      if run.address == speaker.address then
        if not best or is_younger(run, digest.runs[best]) then
          best = index
        end
      elseif run == speaker.run then
        return index
      end
    end
    return best or is_whole and (#digest.runs == 1 and 1 or only_rising(speaker, digest)) or nil
  end

  -- Learns from a digest who sends it. Gives the index of the sender's own entry, or nil. Nodes send the same Syn to several
  -- others in a round: it says nothing new.
  function hear_digest(speaker, message)
    local digest = message.notes.digest
    if speaker.heard ~= message.bytes then
      speaker.heard = message.bytes
      speaker.own = own_entry(speaker, digest, not message.trouble)
      if speaker.own then
        local run = digest.runs[speaker.own]
        tell(speaker, run, message.pinfo.number)
        speaker.has_spoken, run.is_home = true, true
      end
    end
    return speaker.own
  end
end

-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The text of the Info column, without the two ends of the message.

local summary

do
  -- "3 keys of node-0 (readiness, ...)", "57 keys of 10 nodes (readiness, ...)"
  local function delta_words(delta, at_least)
    local sections = delta and delta.sections or {}
    if #sections == 0 then
      return "no changes"
    end
    local whose = #sections == 1 and printable(sections[1].name) or plural(#sections, "node")
    local keys = delta.first_key and " (" .. printable(delta.first_key) .. (delta.keys > 1 and ", ...)" or ")") or ""
    return at_least .. plural(delta.keys, "key") .. " of " .. whose .. keys
  end

  -- Whether a node refuses the message or nothing can be said of that; otherwise, what the delta does to a node's state.
  local function flags(message)
    local code, delta = message.trouble, message.notes.delta
    if code then
      return format(EXPERTS[code].is_error and " [Malformed: %s]" or " [%s]", code)
    end
    return delta and (delta.has_reset and " [Reset]" or "") .. (delta.has_deletion and " [Deleted]" or "") or ""
  end

  -- Gives the words before the count of a list: none if it is complete; nil if nothing is known of it.
  local function qualifier(message, list)
    return is_complete(message, list) and "" or (counted(message, list) or 0) > 0 and "at least " or nil
  end

  -- "SynAck V1 [Deleted], 5 nodes, 3 keys of node-0 (readiness, ...)"
  function summary(message)
    local values = message.values
    if not message.has_header then
      return "Chitchat" .. flags(message)
    end
    local line = NAMES.type[values.type] .. " " .. NAMES.version[values.version] .. flags(message)
    if values.cluster_id then
      line = line .. ", cluster " .. printable(values.cluster_id)
    end
    local digest, delta = qualifier(message, "digest"), qualifier(message, "delta")
    if digest then
      line = line .. ", " .. digest .. plural(counted(message, "digest"), "node")
    end
    if delta and (delta == "" or message.notes.delta and #message.notes.delta.sections > 0) then
      line = line .. ", " .. delta_words(message.notes.delta, delta)
    end
    return line
  end
end

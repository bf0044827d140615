-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The reader of messages. It goes through tables that are written from the Scapy layers.
--
-- A layer has its fields in their order. A field has a name, a kind, and what its kind needs: the size of a number, or
-- `size_from`, the field that says how long a text is, of which version an address is, how many items a list has. A field
-- with `only_if` or `unless` is not always there: { the name of another field, its value }.

-- Items, innermost first.
local LAYERS = {
@ITEMS@
}

local HEADER = @HEADER@

-- By the value of the header's field that selects them.
local BODIES = {
@BODIES@
}
local SELECTS_BODY = @SELECTOR@

local read_layers

do
  local function is_there(field, values, version)
    local condition = field.only_if or field.unless
    -- an item may have a version of its own, which is not that of the protocol
    local value = condition[1] == "version" and version or values[condition[1]]
    return (value == condition[2]) == (field.only_if ~= nil)
  end

  -------------------------------------------------------------------------------------------------------------------------
  -- The careful way, field by field
  -------------------------------------------------------------------------------------------------------------------------

  local lists_in -- below: the lists in messages of a version, by their fields
  local TAKE = {} -- by the kind of a field: reads it and gives its value

  function TAKE.number(reader, field)
    return (take_le(reader, field.shown, field.name, field.size))
  end

  function TAKE.known(reader, field)
    local names = NAMES[field.names]
    return take_known_byte(reader, field.shown, field.name, names, field.refused_as, field.short_as, field.breaks)
  end

  function TAKE.magic(reader, field)
    local expected, room = field.expected, field.room
    return take_magic(reader, field.shown, field.name, field.size, expected, room, field.short_as, field.refused_as)
  end

  function TAKE.text(reader, field, values)
    return take_text(reader, field.shown, field.name, values[field.size_from], "string-short", true)
  end

  function TAKE.packed(reader, field, values)
    return take_bytes(reader, field.shown, field.name, values[field.size_from], "block-short")
  end

  function TAKE.ip_version(reader, field)
    return take_ip_version(reader, field.shown, field.name, field.refused_as)
  end

  function TAKE.address(reader, field, values)
    return take_address(reader, field.shown, field.shown_v6, field.name, values[field.size_from])
  end

  function TAKE.blocks(reader, field)
    return read_blocks(reader, lists_in(reader.values.version)[field])
  end

  function TAKE.items(reader, field, values)
    local held = values[field.blocks]
    if held then
      read_held(reader, held)
    else
      read_items(reader, lists_in(reader.values.version)[field], values[field.size_from])
    end
  end

  -- The value of a field that the items of a section repeat.
  local function repeated(field, span)
    return field.kind == "text" and span:string(ENC_UTF_8) or span:le_uint64()
  end

  -- Gives what items of a section repeat of this one.
  local function take_fields(reader, fields, values)
    local section = {}
    for _, field in ipairs(fields) do
      if not field.is_conditional or is_there(field, values, reader.values.version) then
        local at = reader.at
        values[field.name] = TAKE[field.kind](reader, field, values)
        if field.time then
          add_time(field.shown_time, reader.tree, reader.bytes, at)
        end
        if field.repeated and reader.tree then
          section[field.repeated] = repeated(field, reader.tvb(at, reader.at - at))
        end
      end
    end
    return section
  end

  -- An item says whose it is, in generated fields of its own.
  local function add_section_fields(section_fields, section, branch)
    for index = 1, #section_fields do
      set_generated(add(branch, section_fields[index], section[index]), true)
    end
  end

  -- The form of an item's line, given a function that returns the value of a field.
  local function summary_form(kind, value_of)
    for _, form in ipairs(kind.summaries) do
      if not form.when or value_of(form.when[1]) == form.when[2] then
        return form
      end
    end
  end

  local function careful_summary(kind, values)
    local form = summary_form(kind, function(name)
      return values[name]
    end)
    local line = form.texts[1]
    for index, name in ipairs(form.fields) do
      local as_text = kind.kinds[name] == "address" and address_text or kind.kinds[name] == "text" and printable or tostring
      line = line .. (values[name] and as_text(values[name]) or "") .. form.texts[index + 1]
    end
    return line
  end

  local function careful_reader(kind)
    return function(reader)
      local start, message, values = reader.at, reader.message, {}
      if message.section and message.section.is_told then
        add_section_fields(kind.section_fields, message.section, reader.tree)
      end
      local repeats = take_fields(reader, kind.fields, values)
      if message.visible and reader.tree then
        set_text(reader.tree, careful_summary(kind, values))
      end
      local section = kind.opens and open_section(message, reader.tree, start, kind.opens)
      if section then
        section[1], section[2], section[3], section[4] = repeats[1], repeats[2], repeats[3], repeats[4]
      end
      return values
    end
  end

  -------------------------------------------------------------------------------------------------------------------------
  -- The quick way, for items
  -------------------------------------------------------------------------------------------------------------------------

  -- An item is a row of fields of fixed size, broken by fields of variable size: texts and addresses. Of the item that is read
  -- now: where each of these ends (and at 0 where the item starts), and the texts.
  local ENDS, TEXTS = {}, {}
  local IN_ITEMS = { number = true, known = true, text = true, ip_version = true, address = true }

  -- By text: true for printable ASCII, false for other UTF-8. The same texts come again and again.
  local IS_PLAIN, texts_known = {}, 0

  -- Gives nil for what is no UTF-8.
  local function is_plain(text)
    local plain = not find(text, UNPRINTABLE)
    if not plain and utf8_error(text) then
      return nil
    elseif #text <= LONGEST_LABEL then
      if texts_known == 10000 then
        IS_PLAIN, texts_known = {}, 0
      end
      IS_PLAIN[text], texts_known = plain, texts_known + 1
    end
    return plain
  end

  -- The line of the item that was read last.
  local function quick_summary(forms, bytes)
    local ends, index, form = ENDS, 1, forms[1]
    while form.leaf and byte(bytes, ends[form.leaf.base] + form.leaf.offset + 1) ~= form.equals do
      index = index + 1
      form = forms[index]
    end
    local leaves, parts = form.leaves, form.parts
    for number = 1, #leaves do
      local leaf = leaves[number]
      local size, at, value = leaf.size, ends[leaf.base] + leaf.offset, nil
      if size then
        value = size == 8 and decimal(bytes, at) or little_endian(bytes, at, size)
      elseif leaf.kind == "text" then
        value = TEXTS[leaf.step]
        value = IS_PLAIN[value] and value or printable(value)
      else
        value = address_text(sub(bytes, at + 1, ends[leaf.step]))
      end
      parts[2 * number] = value
    end
    return concat(parts)
  end

  -- The forms of an item's line, with the places of their fields; nil if only the careful reader can write them.
  local function placed_summaries(kind)
    local forms = {}
    for index, form in ipairs(kind.summaries) do
      local placed = { leaves = {}, parts = { form.texts[1] } }
      if form.when then
        placed.leaf, placed.equals = kind.leaves[form.when[1]], form.when[2]
        if not placed.leaf or placed.leaf.size ~= 1 then
          return nil
        end
      end
      for number, name in ipairs(form.fields) do
        if not kind.leaves[name] then
          return nil
        end
        placed.leaves[number], placed.parts[2 * number], placed.parts[2 * number + 1] = kind.leaves[name], "", form.texts[number + 1]
      end
      forms[index] = placed
    end
    return forms
  end

  -- The leaves of an item that are going to be looked at.
  local function pick(leaves)
    local picked = {}
    for _, leaf in ipairs(leaves) do
      if WANTED[leaf.key] or WANTED[leaf.key .. "v6"] then
        picked[#picked + 1] = leaf
      end
    end
    return picked
  end

  -- Gives what shows an item that was read.
  local function tree_builder(kind, summaries)
    local field, leaves, section_fields, opens = kind.field, kind.leaves, kind.section_fields, kind.opens
    local picked, picked_at, is_wanted -- as long as nobody looks at other fields
    local lines, room = {}, 0 -- the lines of recent items by their bytes, which come again and again
    return function(message, bytes, at, stop, tvb, tree)
      local item, shown
      if message.visible then
        item, shown = add(tree, field, range(tvb, at, stop - at)), leaves
        local raw = sub(bytes, at + 1, stop)
        local line = lines[raw]
        if not line then
          line = quick_summary(summaries, bytes)
          if room < #raw then
            lines, room = {}, 100000
          end
          lines[raw], room = line, room - #raw
        end
        set_text(item, line)
      else
        if picked_at ~= wanted_changes then
          picked, picked_at, is_wanted = pick(leaves), wanted_changes, WANTED[kind.key]
        end
        item, shown = is_wanted and add(tree, field, range(tvb, at, stop - at)) or nil, picked
      end
      local branch, ends = item or tree, ENDS
      local section = message.section
      if section and section.is_told then
        add_section_fields(section_fields, section, branch)
      end
      for index = 1, #shown do
        local leaf = shown[index]
        local start, size, step = ends[leaf.base] + leaf.offset, leaf.size, leaf.step
        if size then
          add_le(branch, leaf.field, range(tvb, start, size))
        elseif not step then
          add_time(leaf.field, branch, bytes, start)
        else
          local length = ends[step] - start
          if leaf.kind == "text" then
            local text = TEXTS[step]
            local add_value = IS_PLAIN[text] and add or add_text
            add_value(branch, leaf.field, range(tvb, start, length), text)
          else
            add(branch, length == 4 and leaf.field or leaf.field_v6, range(tvb, start, length))
          end
        end
      end
      section = opens and open_section(message, branch, at, opens)
      if section then
        for index, leaf in ipairs(kind.repeated) do
          local start = ends[leaf.base] + leaf.offset
          section[index] = repeated(leaf, range(tvb, start, leaf.size or ends[leaf.step] - start))
        end
      end
      return item
    end
  end

  -- Places the fields of an item in messages of a version. Gives the steps from one field of variable size to the next, the
  -- bytes of which only some values are known, and how many bytes follow the last step; nothing for an item that only the
  -- careful reader can read.
  local function place(kind, version)
    local steps, known, leaves, offset = {}, {}, {}, 0
    kind.leaves, kind.repeated = leaves, {}
    for _, field in ipairs(kind.fields) do
      local condition = field.only_if or field.unless
      if not IN_ITEMS[field.kind] or condition and condition[1] ~= "version" then
        return nil
      elseif not condition or is_there(field, {}, version) then
        local leaf = { key = field.key, field = field.shown, field_v6 = field.shown_v6, kind = field.kind }
        leaf.size, leaf.base, leaf.offset = field.size, #steps, offset
        leaves[#leaves + 1], leaves[field.name] = leaf, leaf
        if field.size then
          offset = offset + field.size
        else
          local from = leaves[field.size_from]
          if from.base ~= #steps or from.size > 2 then
            return nil
          end
          local step = { offset = offset, first = from.offset + 1, last = from.offset + from.size }
          step.is_text = field.kind == "text"
          steps[#steps + 1] = step
          leaf.step, offset = #steps, 0
        end
        if field.kind == "known" and not field.is_tag then
          known[#known + 1] = { base = leaf.base, offset = leaf.offset + 1, names = NAMES[field.names] }
        end
        if field.time then
          leaves[#leaves + 1] = { key = field.time, field = field.shown_time, base = leaf.base, offset = leaf.offset }
        end
        kind.repeated[field.repeated or 0] = leaf
      end
    end
    return steps, known, offset
  end

  -- The check of an item as a whole, if there is one, and the leaves of the up to four fields that it wants.
  local function check_of(kind)
    local wants, leaves = CHECKS[kind.key] or {}, kind.leaves
    return wants[1], leaves[wants[2]], leaves[wants[3]], leaves[wants[4]], leaves[wants[5]]
  end

  -- The quick reader of an item: see the top of runtime.lua.
  local function quick_reader(kind, version)
    local steps, known, rest = place(kind, version)
    local summaries = steps and placed_summaries(kind)
    if not summaries then
      return nil
    end
    local step_count, known_count, show = #steps, #known, tree_builder(kind, summaries)
    local check, first, second, third, fourth = check_of(kind)
    return function(message, stream, bytes, at, stop, tvb, tree)
      local ends, here = ENDS, at
      ends[0] = at
      for index = 1, step_count do
        local step = steps[index]
        local start = here + step.offset
        if start > stop then
          return nil
        end
        local low, high = byte(bytes, here + step.first, here + step.last)
        if step.is_text then
          here = start + low + (high or 0) * 256
          local text = sub(bytes, start + 1, here)
          if IS_PLAIN[text] == nil and is_plain(text) == nil then
            return nil
          end
          TEXTS[index] = text
        else
          local size = ADDRESS_SIZES[low]
          if not size then
            return nil
          end
          here = start + size
        end
        ends[index] = here
      end
      here = here + rest
      if here > stop then
        return nil
      end
      for index = 1, known_count do
        local each = known[index]
        if not each.names[byte(bytes, ends[each.base] + each.offset)] then
          return nil
        end
      end
      local item = tree and show(message, bytes, at, here, tvb, tree)
      if check then
        check(
          message, stream, bytes, at, item, first.step and TEXTS[first.step] or ends[first.base] + first.offset,
          second and ends[second.base] + second.offset, third and ends[third.base] + third.offset,
          fourth and ends[fourth.base] + fourth.offset
        )
      end
      return here
    end
  end

  -------------------------------------------------------------------------------------------------------------------------
  -- What is made of the tables
  -------------------------------------------------------------------------------------------------------------------------

  local function prepare(fields)
    for _, field in ipairs(fields) do
      field.shown, field.shown_v6, field.shown_time = F[field.key], F[field.key .. "v6"], F[field.time]
      field.is_conditional = field.only_if or field.unless
    end
  end

  prepare(HEADER)
  for _, fields in pairs(BODIES) do
    prepare(fields)
  end
  for _, layer in ipairs(LAYERS) do
    prepare(layer.fields)
  end

  -- The readers of an item in messages of a version, and what lists want to know of it.
  local function kind_in(version, layer)
    local kind = { key = layer.key, name = layer.name, field = F[layer.key], fields = layer.fields, opens = layer.opens }
    kind.shows, kind.items, kind.section_fields = layer.shows, #layer.shows, {}
    kind.summaries, kind.noun, kind.kinds = layer.summaries, layer.noun, {}
    for _, field in ipairs(layer.fields) do
      kind.kinds[field.name] = field.kind
    end
    for index, key in ipairs(layer.section_fields) do
      kind.section_fields[index] = F[key]
    end
    kind.careful, kind.quick = careful_reader(kind), quick_reader(kind, version)
    return kind
  end

  -- Describes the lists among the fields of a layer: see runtime.lua and stream.lua.
  local function add_lists(lists, fields, kinds)
    for _, field in ipairs(fields) do
      if field.kind == "items" or field.kind == "blocks" then
        local list = { name = field.name, field = field.shown, refused_as = field.refused_as, row = field }
        local within = { kinds[field.only] }
        for tag = 0, field.by_tag and 255 or -1 do
          list.by_tag = list.by_tag or {}
          list.by_tag[tag], within[#within + 1] = kinds[field.by_tag[tag]], kinds[field.by_tag[tag]]
        end
        list.only, list.fields, list.counted = kinds[field.only], { field.key, "malformed_load" }, {}
        for _, kind in ipairs(within) do
          list.counted[#list.counted + 1] = kind.noun ~= "" and kind or nil
          for _, key in ipairs(kind.shows) do
            list.fields[#list.fields + 1] = key
          end
        end
        lists[field], lists[field.name] = list, list
      end
    end
    for _, field in ipairs(fields) do
      if field.holds then
        lists[field].holds = lists[field.holds]
      end
    end
  end

  local BY_VERSION = {}

  function lists_in(version)
    version = version or 0 -- a protocol may have none
    local lists = BY_VERSION[version]
    if not lists then
      local kinds = {}
      lists = {}
      for _, layer in ipairs(LAYERS) do
        kinds[layer.key] = kind_in(version, layer)
        add_lists(lists, layer.fields, kinds)
      end
      for _, fields in pairs(BODIES) do
        add_lists(lists, fields, kinds)
      end
      add_lists(lists, HEADER, kinds)
      BY_VERSION[version] = lists
    end
    return lists
  end

  function read_layers(reader)
    local values = reader.values
    take_fields(reader, HEADER, values)
    local message = reader.message
    if F.exchange and message.visible and not (message.trouble or message.pinfo.in_error_pkt) then -- filled in at the end
      message.exchange = set_generated(add(reader.tree, F.exchange, range(reader.tvb, 0, 0)), true)
    end
    local body = BODIES[values[SELECTS_BODY]]
    if message.trouble then
      show_rest(reader)
    elseif body then
      take_fields(reader, body, values)
    end
  end
end

---------------------------------------------------------------------------------------------------------------------------
-- What a message is known by
---------------------------------------------------------------------------------------------------------------------------

local MAGIC = @MAGIC@
local has_magic, looks_like_message

if MAGIC ~= "" then
  function has_magic(tvb)
    return tvb:len() >= #MAGIC and tvb:raw(0, #MAGIC) == MAGIC
  end

  -- Whether every value of the header is one that nodes know.
  function looks_like_message(tvb)
    local at = 0
    for _, field in ipairs(HEADER) do
      local size = field.size or 0
      if tvb:len() < at + size or field.names and not NAMES[field.names][tvb(at, 1):uint()] then
        return false
      end
      at = at + size
    end
    return has_magic(tvb)
  end
end

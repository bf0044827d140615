-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The runtime for dissectors that are generated from Scapy layers. The generated code is mostly calls to these
-- functions.
--
-- Nearly all of them take a reader, `r`. They read one thing, add it to the tree, and advance the reader past it:
--
--   r.bytes, r.tvb     the message, as a Lua string and as Wireshark's buffer
--   r.at, r.stop       the current offset (from 0), and the offset at which the current payload or list ends
--   r.start, r.values  where the current layer starts, and its stored field values (`v` in the generated code)
--   r.tree, r.root     the subtree to add to, and the frame's top-level tree
--   r.marks            where until_mark() last found each terminator
--   r.cut              whether the capture has only the first part of the message
--
-- Always check the bounds before calling r.tvb(). Each Wireshark exception that passes through Lua leaks call depth,
-- and after about a hundred of them, Lua stops working.
--
-- To stop reading early, we throw one of two values. SHORT means that a field needs more bytes than are left. LOST
-- means that we have reached something that wasn't translated. within() catches both, so reading resumes after the
-- nearest payload or list whose size is known. As in Scapy, SHORT also ends any other list.

local byte, find, floor = string.byte, string.find, math.floor
local add, add_le, add_packet_field = TreeItem.add, TreeItem.add_le, TreeItem.add_packet_field

-- The limits for one frame. Whatever is beyond them is shown as undecoded bytes.
local MAX_DEPTH = 30 -- nested layers, because Lua 5.2 only allows 200 nested calls through pcall
local MAX_LAYERS = 40000 -- layers and list items that are layers, because Wireshark gives up at a million tree items
local MAX_HANDOVERS = 64 -- calls to other dissectors, because Wireshark gives up at 500 protocols

local SHORT, LOST = {}, {}
local BELOW, PARENT = {}, {} -- keys in a layer's values, for those of Scapy's pkt.underlayer and pkt.parent

-- How much of those limits the current frame has used. A payload can lead through Wireshark's dissectors to any generated
-- one, so all their files share this table.
local USED = package.loaded.used_by_generated_from_scapy or {}
package.loaded.used_by_generated_from_scapy = USED

---------------------------------------------------------------------------------------------------------------------------
-- Numbers
---------------------------------------------------------------------------------------------------------------------------

-- Returns the big-endian integer of `size` bytes (at most six) at offset `at`, without advancing the reader.
local function unsigned(r, at, size)
  local number = 0
  for index = at + 1, at + size do
    number = number * 256 + byte(r.bytes, index)
  end
  return number
end

local function unsigned_le(r, at, size)
  local number = 0
  for index = at + size, at + 1, -1 do
    number = number * 256 + byte(r.bytes, index)
  end
  return number
end

local function with_sign(number, size)
  local range = 2 ^ (size * 8)
  if number < range / 2 then
    return number
  end
  return number - range
end

local function signed(r, at, size)
  return with_sign(unsigned(r, at, size), size)
end

local function signed_le(r, at, size)
  return with_sign(unsigned_le(r, at, size), size)
end

-- Drops the lowest `shift` bits of a number, and returns the next `width` bits.
local function part(number, shift, width)
  return floor(number / 2 ^ shift) % 2 ^ width
end

-- Lua 5.2 has no bit operators and Lua 5.4 has no bit32, so we go bit by bit. `is_set[n]` says whether a result bit is
-- set when n of the two input bits are. As in Python, a negative number has infinitely many leading ones.
local function bitwise(a, b, is_set)
  local result, bit = 0, 1
  for _ = 1, 1024 do -- no finite number has more bits, but a large shift or a division by zero gives infinity
    if (a == 0 or a == -1) and (b == 0 or b == -1) then
      break -- only sign bits are left
    end
    if is_set[a % 2 + b % 2] then
      result = result + bit
    end
    a, b, bit = floor(a / 2), floor(b / 2), bit * 2
  end
  if is_set[a % 2 + b % 2] then
    return result - bit -- sets all higher bits
  end
  return result
end

local function band(a, b)
  return bitwise(a, b, { [2] = true })
end

local function bor(a, b)
  return bitwise(a, b, { [1] = true, [2] = true })
end

local function bxor(a, b)
  return bitwise(a, b, { [1] = true })
end

---------------------------------------------------------------------------------------------------------------------------
-- Fields
---------------------------------------------------------------------------------------------------------------------------

-- Shows the remaining bytes, and moves to their end.
local function show_rest(r, field)
  if r.at < r.stop then
    add(r.tree, field, r.tvb(r.at, r.stop - r.at))
  end
  r.at = r.stop
end

local function report_too_short(r)
  r.tree:add_proto_expert_info(r.cut and CUT or TOO_SHORT)
end

-- Gives up at `name`, which we don't know how to read. Shows the remaining bytes, and throws LOST.
local function unread(r, name)
  if r.at < r.stop then
    add(r.tree, F.unread, r.tvb(r.at, r.stop - r.at)):append_text(" (from " .. name .. " on)")
    r.at = r.stop
  end
  error(LOST, 0)
end

-- Returns the value of an optional field, or gives up if the field is absent.
local function require_value(r, value, name)
  if value == nil then
    unread(r, name)
  end
  return value
end

-- Throws SHORT unless at least `size` bytes are left.
local function require_bytes(r, size)
  if r.at + size > r.stop then
    report_too_short(r)
    show_rest(r, F.unread)
    error(SHORT, 0)
  end
end

-- Makes a function that reads a fixed-size field and returns its offset. `show` is `add` or `add_le`.
local function fixed_reader(show)
  return function(r, field, size)
    require_bytes(r, size)
    local at = r.at
    show(r.tree, field, r.tvb(at, size))
    r.at = at + size
    return at
  end
end

local fixed, fixed_le = fixed_reader(add), fixed_reader(add_le)

-- Reads an integer with seven bits per byte, lowest first. The top bit of each byte means that another one follows.
local function read_varint(r, field)
  local start = r.at
  local number, factor = 0, 1
  repeat
    require_bytes(r, 1)
    local value = byte(r.bytes, r.at + 1)
    number = number + value % 128 * factor
    factor = factor * 128
    r.at = r.at + 1
    if r.at - start > 4 then
      unread(r, "a number of more than four bytes")
    end
  until value < 128
  add(r.tree, field, r.tvb(start, r.at - start), number)
  return number
end

-- Reads a MAC address whose last byte comes first.
local function mac_backwards(r, field, size)
  require_bytes(r, size)
  local bytes = { byte(r.bytes, r.at + 1, r.at + size) }
  local text = string.format("%02x:%02x:%02x:%02x:%02x:%02x", bytes[6], bytes[5], bytes[4], bytes[3], bytes[2], bytes[1])
  add(r.tree, field, r.tvb(r.at, size), Address.ether(text))
  r.at = r.at + size
end

-- Reads a number, and shows it times `factor`, plus `offset`.
local function scaled(r, field, size, value, factor, offset)
  require_bytes(r, size)
  add(r.tree, field, r.tvb(r.at, size), value(r, r.at, size) * factor + offset)
  r.at = r.at + size
end

-- Limits `size` to the bytes that are left, and reports it if there are too few. As in a Python slice, a negative size
-- counts from the end.
local function available(r, size)
  local left = r.stop - r.at
  if size > left then
    report_too_short(r)
    return left
  end
  if size >= 0 then
    return size
  end
  return math.max(0, left + size)
end

local function escaped(character)
  return string.format("\\x%02x", byte(character))
end

-- Whether Wireshark can show `raw`, the bytes at the reader, without losing any. It stops at the first NUL and replaces
-- invalid characters, so they must be valid text followed by nothing but NULs.
local function is_clean_text(r, raw, encoding)
  local text = string.match(raw, "^[^%z]*")
  if #text == 0 then
    return #raw == 1 -- an empty string with its terminator
  end
  local is_valid = r.tvb(r.at, #text):string(encoding) == text
  return is_valid and not find(raw, "[^%z]", #text + 1)
end

-- Shows a string, with escapes such as \x00\xff if it isn't clean text.
local function show_text(r, field, range, encoding)
  local raw = string.sub(r.bytes, r.at + 1, r.at + range:len())
  if is_clean_text(r, raw, encoding) then
    add_packet_field(r.tree, field, range, encoding)
  else
    local text = string.gsub(raw, "[^ -~]", escaped)
    add(r.tree, field, range, text)
  end
end

-- Adds the individual `bits` of a flags field under its `item`.
local function show_flags(item, show, range, bits)
  for _, bit in ipairs(bits) do
    show(item, bit, range)
  end
end

-- Reads `size` bytes, as text if there is an `encoding`.
local function span(r, field, size, encoding)
  size = available(r, size)
  if size > 0 then
    local range = r.tvb(r.at, size)
    if encoding then
      show_text(r, field, range, encoding)
    else
      add(r.tree, field, range)
    end
    r.at = r.at + size
  end
end

-- Returns the index of the first `mark` from index `from` on, or infinity. The search runs to the end of the message, so we
-- remember its result, or a list of short strings would take quadratic time. The reader never moves backwards.
local function find_mark(r, mark, from)
  if (r.marks[mark] or 0) < from then
    r.marks[mark] = find(r.bytes, mark, from, true) or math.huge
  end
  return r.marks[mark]
end

-- Reads a string up to and including the terminator `mark`, and `more` bytes after that. The terminator only counts at
-- a multiple of `char_size` bytes. If there is none, the string takes all remaining bytes.
local function until_mark(r, field, mark, char_size, more, encoding)
  local at = r.at
  local first = find_mark(r, mark, at + 1)
  while first <= r.stop and (first - 1 - at) % char_size ~= 0 do
    first = find_mark(r, mark, first + 1)
  end
  local last = first + #mark - 1
  if last > r.stop then
    last, more = r.stop, 0
  end
  span(r, field, last - at + more, encoding)
end

---------------------------------------------------------------------------------------------------------------------------
-- Nested layers and lists
---------------------------------------------------------------------------------------------------------------------------

-- Calls read(r, …) inside a new subtree. The subtree gets the right length even if `read` throws.
local function branch(r, field, label, read, ...)
  local tree, start = r.tree, r.at
  local item = add(tree, field, r.tvb(start, r.stop - start))
  item:set_text(label)
  r.tree = item
  local ok, problem = pcall(read, r, ...)
  r.tree = tree
  item:set_len(r.at - start)
  if not ok then
    error(problem, 0)
  end
end

-- Returns the layer that starts here. `target` is either that layer or an entry of CHOICES, which picks one by a key in
-- the next bytes. An entry can refer to another one for shorter messages.
local function layer_at(r, target)
  if not target.by_bytes then
    return target
  end
  while target.shorter and r.stop - r.at < target.min_size do
    target = CHOICES[target.shorter]
  end
  require_bytes(r, target.min_size)
  local key = unsigned(r, r.at + target.from, target.size)
  local layer = target.by_bytes[key] or target.otherwise
  if layer == UNDECIDED then
    require_bytes(r, math.huge)
  end
  return layer
end

-- Reads a nested layer. It can reach the current layer's values under the key `relation`: BELOW, or by default PARENT.
local function read_layer(r, target, relation)
  local layer = layer_at(r, target)
  if layer == PADDING and relation == BELOW then
    return -- these bytes belong to whatever follows, such as the next item of a list
  end
  if layer == BYTES or layer == PADDING then
    return show_rest(r, F.payload)
  end
  if layer.foreign then
    return unread(r, layer.foreign)
  end
  if USED.depth >= MAX_DEPTH or USED.layers >= MAX_LAYERS then
    return unread(r, layer.name)
  end
  local outer_start, outer_values = r.start, r.values
  r.start = r.at
  r.values = { [relation or PARENT] = outer_values }
  USED.depth, USED.layers = USED.depth + 1, USED.layers + 1
  local ok, problem = pcall(branch, r, layer.field, layer.name, layer.read, r.values)
  r.start, r.values = outer_start, outer_values
  USED.depth = USED.depth - 1
  if not ok then
    error(problem, 0)
  end
end

-- Calls read(r, …) with the reader limited to the next `size` bytes. If it throws SHORT or LOST, skips the rest of
-- those bytes and returns false.
local function within(r, size, read, ...)
  local stop = r.stop
  r.stop = r.at + size
  local ok, problem = pcall(read, r, ...)
  if not ok then
    if problem ~= SHORT and problem ~= LOST then
      error(problem, 0) -- a real Lua error, which we mustn't hide
    end
    r.at = r.stop
  end
  r.stop = stop
  return ok
end

local function read_each_item(r, count, read, ...)
  while r.at < r.stop and (not count or count > 0) do
    local before = r.at
    read(r, ...)
    if r.at == before then
      unread(r, "an item without bytes")
    end
    if count then
      count = count - 1
    end
  end
end

-- Calls read(r, …) once per item, until `size` bytes or `count` items are used up. If both are nil, it reads to the
-- end.
local function items(r, count, size, read, ...)
  if size then
    return within(r, available(r, size), read_each_item, nil, read, ...)
  end
  local ok, problem = pcall(read_each_item, r, count, read, ...)
  if not ok and problem ~= SHORT then
    error(problem, 0)
  end
end

local function list(r, field, label, count, size, target)
  if r.at < r.stop and count ~= 0 and size ~= 0 then
    branch(r, field, label, items, count, size, read_layer, target)
  end
end

-- Reads a layer from the next `size` bytes, and shows any that it doesn't use as padding.
local function read_sized_layer(r, size, target)
  size = available(r, size)
  if size > 0 then
    local stop = r.at + size
    within(r, size, read_layer, target)
    within(r, stop - r.at, show_rest, F.padding)
  end
end

local function can_hand_over()
  return USED.depth < MAX_DEPTH and USED.handovers < MAX_HANDOVERS
end

local function hand_over(dissector, tvb, pinfo, tree)
  local depth = USED.depth
  USED.depth, USED.handovers = depth + 1, USED.handovers + 1
  pcall(dissector.call, dissector, tvb, pinfo, tree) -- this raises for a malformed packet, which Wireshark has already marked
  USED.depth = depth
end

-- Hands the remaining bytes to one of Wireshark's own dissectors.
local function call_dissector(r, name)
  if not can_hand_over() then
    unread(r, name)
  end
  local bytes = r.tvb(r.at, r.stop - r.at):tvb()
  r.at = r.stop
  hand_over(Dissector.get(name), bytes, r.pinfo, r.root)
end

local function read_payload(r, target)
  if not target then
    return show_rest(r, F.payload)
  end
  local layer = layer_at(r, target)
  if layer.dissector then
    call_dissector(r, layer.dissector)
  else
    read_layer(r, layer, BELOW)
  end
end

-- Reads the payload of a layer: `size` bytes, or all that remain.
local function payload(r, size, target)
  local left = r.stop - r.at
  if size then
    size = available(r, size)
  else
    size = left
  end
  if size > 0 then
    local stop = r.at + size
    within(r, size, read_payload, target)
    if size < left then
      within(r, stop - r.at, show_rest, F.padding)
    end
  end
end

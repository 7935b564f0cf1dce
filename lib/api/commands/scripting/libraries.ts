/** The part of the prelude that makes `struct`, `cjson` and `cmsgpack` treat large integers as Redis does on x86-64. */

/** The engine's own `struct` still handles floats and strings, and checks their arguments. */
const STRUCT = String.raw`
local SIZES = { b = 1, B = 1, h = 2, H = 2, i = 4, I = 4, l = 8, L = 8, T = 8, f = 4, d = 8, x = 1, c = 1, s = 0 }

-- Iterates over the letter, size, byte order and alignment of each field.
local function fieldsOf(layout)
  if type(layout) ~= "string" then error("struct needs a format string", 3) end
  local nextOption, order, most = layout:gmatch("(.)(%d*)"), "<", 1
  return function()
    for letter, digits in nextOption do
      if not letter:find(digits == "" and "[ <>!bBhHiIlLTfdxcs]" or "[!iIc]") then error("invalid format option '" .. letter .. digits .. "'", 3) end
      local size = tonumber(digits) or SIZES[letter]
      if letter == "!" then
        most = size or 8
        if math.frexp(most) ~= 0.5 then error("alignment " .. most .. " is not a power of 2", 3) end
      elseif SIZES[letter] then
        if size > 32 and letter ~= "c" then error("integral size " .. size .. " is larger than limit of 32", 3) end
        return letter, size, order, (letter == "c" or size == 0) and 1 or math.min(size, most)
      elseif letter ~= " " then
        order = letter
      end
    end
  end
end

-- Redis's formula, which also pads sizes that are no power of two.
local function padding(offset, alignment)
  return alignment == 1 and 0 or bit.band(alignment - bit.band(offset, alignment - 1), alignment - 1)
end

local function packInteger(value, size, order)
  local n = tonumber(value) or error("struct.pack needs a number, not " .. type(value), 3)
  n = n >= 2^64 and 0 or n >= 0 and floor(n) or toInt64(n)
  local text = (struct.pack("<I4I4", n % 2^32, floor(n / 2^32) % 2^32) .. ("\0"):rep(size - 8)):sub(1, size)
  return order == ">" and text:reverse() or text
end

local function unpackInteger(text, isSigned, order)
  if order == ">" then text = text:reverse() end
  local isNegative = isSigned and text ~= "" and text:byte(math.min(#text, 8)) > 127
  local low, high = struct.unpack("<I4I4", text .. (isNegative and "\255" or "\0"):rep(8))
  return (isNegative and high - 2^32 or high) * 2^32 + low
end

local function packStruct(layout, ...)
  local values, used, parts, length = { ... }, 0, {}, 0
  for letter, size, order, alignment in fieldsOf(layout) do
    local part = "\0"
    if letter ~= "x" then
      used = used + 1
      if not letter:find("[fdcs]") then part = packInteger(values[used], size, order)
      else part = struct.pack(order .. letter .. (letter == "c" and size or ""), values[used]) end
    end
    parts[#parts + 1] = ("\0"):rep(padding(length, alignment)) .. part
    length = length + #parts[#parts]
  end
  return table.concat(parts)
end

local function unpackStruct(layout, data, start)
  if type(data) == "number" then data = tostring(data) end
  if type(data) ~= "string" then error("struct.unpack needs a string, not " .. type(data), 2) end
  local values, at = {}, toInt64(tonumber(start or 1) or 0)
  if at < 1 then error("offset must be 1 or greater", 2) end
  for letter, size, order, alignment in fieldsOf(layout) do
    at = at + padding(at - 1, alignment)
    if letter == "c" and size == 0 then
      size = toInt64(tonumber(table.remove(values) or "") or error("format 'c0' needs a previous size", 2))
    end
    if size < 0 or at + size - 1 > #data then error("data string too short", 2) end
    if letter:find("[fds]") then
      values[#values + 1], at = struct.unpack(order .. letter, data, at)
    else
      local text = data:sub(at, at + size - 1)
      if letter ~= "x" then values[#values + 1] = letter == "c" and text or unpackInteger(text, letter:find("%l"), order) end
      at = at + size
    end
  end
  values[#values + 1] = at
  return unpack(values)
end

local function sizeOfStruct(layout)
  local length = 0
  for letter, size, _, alignment in fieldsOf(layout) do
    if letter == "s" or letter == "c" and size == 0 then error("options 'c0' and 's' have no fixed size", 2) end
    length = length + padding(length, alignment) + size
  end
  return length
end
`;

/**
 * Unlike Redis on x86-64, the engine takes the key 2^31 for an array's index, and numbers from 2^63 for integers.
 * Both are rare, so a value is only copied after the engine has shown the symptom.
 */
const ENCODERS = String.raw`
local function replaced(value, replace, copies, isKey)
  if type(value) ~= "table" then return replace(value, isKey) or value end
  if copies[value] then return copies[value] end
  local copy = {}
  copies[value] = copy
  for key, element in pairs(value) do copy[replaced(key, replace, copies, true)] = replaced(element, replace, copies) end
  return copy
end

local function largeKeyAsText(value, isKey) return isKey and type(value) == "number" and value >= 2^31 and tostring(value) end

local function encodeJson(...)
  local ok, result = pcall(cjson.encode, ...)
  if not ok and tostring(result):find("sparse array") then ok, result = pcall(cjson.encode, replaced((...), largeKeyAsText, {})) end
  return ok and result or error(result, 2)
end

local function packFloat(double)
  local float = struct.pack(">f", (struct.unpack(">d", double)))
  return struct.unpack(">f", float) == struct.unpack(">d", double) and "\202" .. float or "\203" .. double
end

-- Each such number is packed as a string that begins with the secret, and then replaced.
local function packMessage(...)
  local packed, mark = cmsgpack.pack(...)
  if not packed:find("\207", 1, true) or not packed:find("\207[\127-\255]") then return packed end
  local values = replaced({ ... }, function(value)
    if type(value) ~= "number" or not (value >= 2^63) then return end
    mark = secret .. struct.pack(">d", value)
    return mark
  end, {})
  if not mark then return packed end
  local pattern = cmsgpack.pack(mark):sub(1, -9):gsub("%p", "%%%0") .. "(........)"
  return (cmsgpack.pack(unpack(values, 1, select("#", ...))):gsub(pattern, packFloat))
end
`;

export const WIDE_LIBRARIES = STRUCT + ENCODERS;

/**
 * What stands around a script of EVAL (lua.ts).
 *
 * The machine speaks Lua 5.3, whose whole numbers have 32 bits there and begin anew beyond. Redis speaks 5.1, where all numbers are doubles. So the numbers
 * of a script are written as doubles before it is compiled, and functions that would give whole numbers give doubles.
 */

/** Run once. Functions of texts, by which one text could become too long for the node, and nobody can put others in their place. */
export const BEGINNING = `
local rep = string.rep
string.rep = function(text, count, between)
  if #text * count > ${8 * 1024 * 1024} then error("the text would be too long", 2) end
  return rep(text, count, between)
end
local own = {}
for name, run in pairs(string) do own[name] = run end
getmetatable("").__index = own
getmetatable("").__metatable = false
`;

/** Called with the script, the function that carries out commands, KEYS and ARGV. A script gets all that it can see as its first argument. */
export const PRELUDE = `
local script, ask, keys, given = ...
local function copy(from, more)
  local to = {}
  for name, value in pairs(from) do to[name] = value end
  for name, value in pairs(more or {}) do to[name] = value end
  return to
end
local function double(run)
  return function(...)
    local number = run(...)
    return number and number + 0.0
  end
end
local redis = {
  pcall = function(...) return ask(...) end,
  call = function(...)
    local reply = ask(...)
    if type(reply) == "table" and reply.err then error(reply, 0) end
    return reply
  end,
  error_reply = function(text) return { err = text } end,
  status_reply = function(text) return { ok = text } end,
  log = function() end,
  replicate_commands = function() return true end,
  set_repl = function() end,
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
}
local function missing(name, why)
  return setmetatable({}, { __index = function() error(name .. " is not there for scripts here" .. (why or ""), 0) end })
end
local seen = {
  cmsgpack = missing("cmsgpack", ": what needs it, such as BullMQ, needs lists and streams too, which are not kept here"),
  cjson = missing("cjson"), struct = missing("struct"), bit = missing("bit"),
  KEYS = keys, ARGV = given, redis = redis,
  string = copy(string, { len = double(string.len) }),
  table = copy(table, { getn = function(list) return #list end }),
  math = copy(math, { floor = double(math.floor), ceil = double(math.ceil), pow = function(a, b) return a ^ b end }),
  tonumber = double(tonumber), tostring = tostring, type = type, unpack = table.unpack, select = select, next = next,
  pairs = pairs, ipairs = ipairs, pcall = pcall, error = error, assert = assert,
  rawget = rawget, rawset = rawset, rawequal = rawequal, setmetatable = setmetatable, getmetatable = getmetatable,
}
seen._G = seen
return script(seen)
`;

/** Comments, strings, names, and then numbers. */
const PIECES =
  /--\[(=*)\[[^]*?\]\1\]|--[^\n]*|\[(=*)\[[^]*?\]\2\]|"(?:\\[^]|[^"\\\n])*"|'(?:\\[^]|[^'\\\n])*'|[A-Za-z_]\w*|0[xX][\da-fA-F]+|\d+(?:\.\d*)?(?:[eE][+-]?\d+)?|\.\d+(?:[eE][+-]?\d+)?/g;

/** The script as a function whose globals are its first argument. Its lines keep their numbers. */
export function withDoubles(source: Uint8Array): Uint8Array {
  const text = Buffer.from(source.buffer, source.byteOffset, source.byteLength).toString("latin1");
  const written = text.replace(PIECES, (piece) => {
    if (/^0[xX]/.test(piece)) return `${parseInt(piece, 16)}.0`;
    return /^\d+$/.test(piece) ? `${piece}.0` : piece;
  });
  return Buffer.from(`local _ENV = ...; ${written}`, "latin1");
}

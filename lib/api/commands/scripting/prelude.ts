/**
 * The Lua code that runs around every script. It closes the gaps between the engine and a 64-bit Redis.
 *
 * The engine's globals are read-only, so the replacements reach the script as local variables.
 */
import { REDIS_VERSION } from "../redis-version.ts";
import { ELEMENT_BYTES } from "../reply.ts";
import { WIDE_LIBRARIES } from "./libraries.ts";
import { FAILED_EARLIER, MESSAGE_BYTES_MAX } from "./messages.ts";

/** The locals that the prelude passes to a script, in order. */
export const LOCALS = "redis, server, string, struct, cjson, cmsgpack, tonumber, pcall, xpcall, __receiver, __ignored, __globals";

const DEPTH_MAX = 32;

/** Lua can pass at most 8,000 arguments. */
const WORDS_PER_CALL = 4_000;

/** A C `long` has 32 bits in WebAssembly. These functions would otherwise saturate at 2^31 or 2^32 without an error. */
const WIDE_INTEGERS = `
local floor, format = math.floor, string.format

local function toInt64(n)
  if not (n > -2^63 and n < 2^63) then return -2^63 end
  return n < 0 and math.ceil(n) or floor(n)
end

-- The digits of n as an unsigned 64-bit integer.
local function digitsOf(n, base)
  local high, low, digits = floor(n / 2^32) % 2^32, n % 2^32, ""
  repeat
    local rest = high % base * 2^32 + low
    high, low, digits = floor(high / base), floor(rest / base), format("%x", rest % base) .. digits
  until high == 0 and low == 0
  return digits
end

local function formatInteger(n, flags, width, precision, letter)
  local prefix, digits = ""
  if letter == "d" or letter == "i" then
    n = toInt64(n)
    prefix, digits = n < 0 and "-" or flags:match("+") or flags:match(" ") or "", digitsOf(math.abs(n), 10)
  else
    digits = digitsOf(n > 0 and floor(n) or toInt64(n), letter == "u" and 10 or letter == "o" and 8 or 16)
    if flags:find("#") and letter == "o" then digits = "0" .. digits end
    if flags:find("#") and letter:find("[xX]") then prefix = "0x" end
  end
  local least = tonumber(precision:sub(2)) or flags:find("0") and not flags:find("%-") and (tonumber(width) or 0) - #prefix or 0
  local text = prefix .. ("0"):rep(least - #digits) .. digits
  return format("%" .. (flags:match("%-") or "") .. width .. "s", letter == "X" and text:upper() or text)
end

local function wideFormat(pattern, ...)
  if type(pattern) ~= "string" then return format(pattern, ...) end
  local args, at = { ... }, 0
  pattern = pattern:gsub("%%([-+ #0]*)(%d*)(%.?%d*)(.)", function(flags, width, precision, letter)
    if letter == "%" then return end
    at = at + 1
    local n = letter:find("[diouxX]") and tonumber(args[at])
    if not n or n < 2^31 and n > (letter:find("[di]") and -2^31 or -1) then return end
    args[at] = formatInteger(n, flags, width, precision, letter)
    return "%s"
  end)
  return format(pattern, unpack(args, 1, select("#", ...)))
end

local function wideTonumber(...)
  local n, text, base = tonumber(...), ...
  if not n or base == nil or tonumber(base) == 10 then return n end
  local sign, digits = tostring(text):match("(%-?)(%w+)")
  local high, low = 0, 0
  for digit in (tonumber(base) == 16 and digits:gsub("^0[xX]", "") or digits):gmatch(".") do
    low = low * base + tonumber(digit, 36)
    high, low = high * base + floor(low / 2^32), low % 2^32
  end
  n = math.min(high * 2^32 + low, 2^64)
  return sign == "-" and n > 0 and n < 2^64 and 2^64 - n or n
end

-- Wraps the receiver of each ":format" (source.ts), because the methods of strings cannot be replaced.
local function receiver(value)
  if type(value) ~= "string" then return value end
  return { format = function(_, ...) return wideFormat(value, ...) end }
end
`;

const REDIS_API = `
local function extend(base, overrides)
  for name, value in pairs(base) do overrides[name] = overrides[name] or value end
  return overrides
end

-- Lua's own conversion keeps only 14 digits.
local function numberText(n)
  if n == floor(n) and math.abs(n) < 1e21 then return format("%.0f", n) end
  for digits = 15, 16 do
    local text = format("%." .. digits .. "g", n)
    if tonumber(text) == n then return text end
  end
  return format("%.17g", n)
end

local function errorIn(value)
  local err = type(value) == "table" and rawget(value, "err")
  return type(err) == "string" and err
end

local function invoke(host, ...)
  local words = { ... }
  for i = 1, select("#", ...) do
    if type(words[i]) == "number" then words[i] = numberText(words[i]) end
    if type(words[i]) ~= "string" then return { err = "ERR Lua redis lib command arguments must be strings or integers" } end
  end
  local first = 1
  while #words - first >= ${WORDS_PER_CALL} do
    redis.pcall(secret, "words", unpack(words, first, first + ${WORDS_PER_CALL - 1}))
    first, host = first + ${WORDS_PER_CALL}, redis.pcall
  end
  local reply = host(unpack(words, first))
  if type(reply) == "table" and reply.ok == ${JSON.stringify(FAILED_EARLIER)} then error({ err = "ERR" }) end
  return reply
end

local function raising(host)
  return function(...)
    local reply = invoke(host, ...)
    if errorIn(reply) then error(reply) end
    return reply
  end
end

-- The engine's redis.call only queues the command, or returns false if the queue is full (worker.ts).
local function queue(...) return redis.call(...) or redis.pcall(...) end

local call, send = raising(redis.pcall), raising(queue)

-- Wraps a function whose result the script ignores (source.ts).
local function ignored(callee) return callee == call and send or callee end

local api = extend(redis, {
  pcall = function(...) return invoke(redis.pcall, ...) end,
  call = call,
  error_reply = function(text)
    if type(text) ~= "string" then return { err = "ERR wrong number or type of arguments" } end
    text = text:gsub("^%-", "")
    return { err = text:find(" ") and text or "ERR " .. text }
  end,
  setresp = function(version)
    if version ~= 2 then call("HELLO") end
  end,
  replicate_commands = function() return true end,
  set_repl = function() end,
  REDIS_VERSION = "${REDIS_VERSION}",
  REDIS_VERSION_NUM = ${REDIS_VERSION.split(".").reduce((sum, part) => sum * 256 + Number(part), 0)},
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
})

-- The engine raises a code for an undefined global.
local function readable(problem)
  if type(problem) ~= "string" then return problem end
  return (problem:gsub("__RLUA_E__:global%-read:(.*)", "Script attempted to access nonexistent global variable '%1'"))
end

-- As in Redis 7, pcall gives the message of a failed command and not its table.
local function unwrapError(ok, ...)
  if ok then return ok, ... end
  return false, errorIn((...)) or readable((...))
end

local function handledCall(body, handler) return xpcall(body, function(problem) return handler(readable(problem)) end) end
`;

/** A reply goes to the worker as pairs of words: a tag of `ReplyBuilder` (worker.ts) and a text. */
const REPLIES = `
local bytes, words, count

local function emit(tag, text)
  if count >= ${WORDS_PER_CALL} then
    redis.pcall(secret, "part", unpack(words, 1, count))
    count = 0
  end
  words[count + 1], words[count + 2], count = tag, text or "", count + 2
end

local function emitReply(value, depth, tag)
  local kind = type(value)
  bytes = bytes + ${ELEMENT_BYTES} + (kind == "string" and #value or 0)
  if bytes > ${MESSAGE_BYTES_MAX} then error("the script's reply is larger than ${MESSAGE_BYTES_MAX} bytes", 0) end
  if kind == "string" then return emit(tag or "string", value) end
  if kind == "number" then return emit("number", format("%.0f", toInt64(value))) end
  if value == true then return emit("number", "1") end
  if kind ~= "table" then return emit("null") end
  if depth > ${DEPTH_MAX} then error("the script's reply nests more than ${DEPTH_MAX} tables", 0) end
  if errorIn(value) then return emitReply(value.err, depth, "err") end
  if type(rawget(value, "ok")) == "string" then return emitReply(value.ok, depth, "ok") end
  if type(rawget(value, "double")) == "number" then return emit("string", format("%.17g", value.double)) end
  local big, verbatim = rawget(value, "big_number"), rawget(value, "verbatim_string")
  if type(big) == "string" then return emitReply((big:gsub("[\\r\\n]", " ")), depth) end
  if type(verbatim) == "table" and type(rawget(verbatim, "format")) == "string" and type(rawget(verbatim, "string")) == "string" then
    return emitReply(verbatim.string, depth)
  end
  local map, set = rawget(value, "map"), rawget(value, "set")
  emit("open")
  if type(map) == "table" then
    for name, element in pairs(map) do emitReply(name, depth + 1) emitReply(element, depth + 1) end
  elseif type(set) == "table" then
    for member in pairs(set) do emitReply(member, depth + 1) end
  else
    for _, element in ipairs(value) do emitReply(element, depth + 1) end
  end
  emit("close")
end
`;

/** Each script gets its own copies of the tables that it could change. */
const RUN = `
local compiled = {}

local function protectedCall(...) return unwrapError(pcall(...)) end

local function refill(target, source)
  setmetatable(target, nil)
  for name in pairs(target) do target[name] = nil end
  for i = 1, #source do target[i] = source[i] end
end

-- Returns a _G through which a script reaches the same replacements as through its locals (source.ts).
local function globals(replaced)
  local own = extend(_G, replaced)
  own._G = own
  -- The engine's own table raises the errors for an unknown or a new name.
  return setmetatable(own, { __index = _G, __newindex = function(_, name, value) _G[name] = value end, __metatable = false })
end

local function run(id, code, seed, keys, args)
  compiled[id] = compiled[id] or assert(loadstring(code, "@user_script"))
  math.randomseed(seed)
  refill(KEYS, keys)
  refill(ARGV, args)
  local strings = extend(string, { format = wideFormat })
  local json, msgpack = extend(cjson, { encode = encodeJson }), extend(cmsgpack, { pack = packMessage })
  local structs = { pack = packStruct, unpack = unpackStruct, size = sizeOfStruct }
  local own = extend(api, {})
  return pcall(compiled[id], own, own, strings, structs, json, msgpack, wideTonumber, protectedCall, handledCall, receiver, ignored, globals)
end

-- Lua 5.1 does not collect when memory runs out, so the next script must not inherit garbage or a stopped collector.
local function collect()
  collectgarbage("setpause", 200)
  collectgarbage("setstepmul", 200)
  collectgarbage(collectgarbage("count") > 4096 and "collect" or "restart")
end

local function serve(job)
  local ok, result = run(unpack(job))
  collect()
  if not ok and not errorIn(result) then error("ERR " .. tostring(result), 0) end
  bytes, words, count = 0, {}, 0
  local fits, problem = pcall(emitReply, result, 1)
  -- Only now, because the result may be one of these tables.
  refill(KEYS, {})
  refill(ARGV, {})
  if not fits then return problem end
  redis.pcall(secret, "done", unpack(words, 1, count))
  words = nil
end
`;

/**
 * Runs one job after another, because the engine keeps nothing between two of its own calls, and compiling a script takes longer than running
 * it. Returns nothing when the worker gives it no job, or a string that names the limit that a reply exceeds. Raises a script's error.
 *
 * `secret` marks its calls to the worker, which are no commands.
 */
export const PRELUDE = `local secret = table.remove(ARGV)
${WIDE_INTEGERS}${WIDE_LIBRARIES}${REDIS_API}${REPLIES}${RUN}
while true do
  collect()
  local job = redis.pcall(secret, "next")
  if not job then return end
  local problem = serve(job)
  if problem then return problem end
end
`;

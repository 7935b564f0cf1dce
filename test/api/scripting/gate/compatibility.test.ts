/** Scripts give the same replies on a node as on a real redis-server. */
import assert from "node:assert/strict";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { startTestNode } from "../../../support/nodes.ts";
import { holds } from "../../../support/property.ts";
import { startRedisServer } from "../../redis/compare.ts";
import { connectResp, type Resp, type Send } from "../../redis/resp-client.ts";

/** Error messages are worded differently, and only their codes are compared. */
function withoutWording(reply: Resp): Resp {
  if (typeof reply !== "string") return { ...reply, items: reply.items.map(withoutWording) };
  return reply.startsWith("-") ? reply.split(" ")[0]! : reply;
}

/** The function sends a command to both, and returns the replies of the node and of Redis. */
async function startBoth(t: ExecutionContext): Promise<(...words: string[]) => Promise<[Resp, Resp]>> {
  const ports = [(await startTestNode(t)).port, await startRedisServer(t)];
  const [node, redis] = (await Promise.all(ports.map((port) => connectResp(t, port)))) as [Send, Send];
  return async (...words) => [withoutWording(await node(...words)), withoutWording(await redis(...words))];
}

const SCRIPTS = String.raw`
  return {KEYS[1], ARGV[1], #KEYS, #ARGV, 3.7, -3.7, true, false, 9, nil, 10}
  return {2^53, 2^62, -2^62, -2^63}
  return {{double = 1.5}, {map = {a = 1}}, {set = {a = true}}, {ok = 'fine'}, {err = 'WRONG thing'}, {{{}}}, type}
  return 1, 2
  local a = {} for i = 1, 7999 do a[i] = i + 0.5 end redis.call('RPUSH', 'long', unpack(a)) return {redis.call('LPUSH', 'long', unpack(a)), redis.call('LRANGE', 'long', 3990, 4010), redis.call('DEL', 'long')}
  redis.call('SADD', 'unsorted', 'c', 'b', 10, 9, 'a') return {redis.call('SORT', 'unsorted', 'BY', 'nosort'), redis.call('SORT', 'unsorted', 'BY', 'nosort', 'DESC')}
  local function read() return undefined end return {select(2, pcall(read)), select(2, xpcall(read, tostring))}
  return {redis.call('INFO', 'server'):match('redis_version:7'), redis.call('INFO'):match('role:%a+')}
  for i = 1, 30 do redis.call('SET', 'many:' .. i, i) end redis.call('DEL', 'many:7') return #redis.call('KEYS', 'many:*')
  local at, n = '0', 0 repeat local page = redis.call('SCAN', at, 'MATCH', 'many:*') at = page[1] for _, key in ipairs(page[2]) do n = n + redis.call('DEL', key) end until at == '0' return {n, redis.call('KEYS', 'many:*')}
  return ...
  return '\0\255' .. ARGV[1] -- a comment at the end
  return {string.format('%d %5.2f %s %% %q', 1798246700123, 2.5, 'x', 'a"b'), string.format('%d', '1798246700123'), string.format('%d', 3.9)}
  return {('%d'):format(2^40), ('%s|%x'):format(('%d'):format(2^41), 2^42):upper(), (function() return '%d' end)():format(2^43)}
  local t = {p = '%d'} function t:format(n) return self.p : format(n) end t:format(1) return {t:format(2^40), t.p:format '12', 'a:format(1)'}
  return string.format('%d', 'x')
  return string.format('%s')
  return {tonumber('ffffffffff', 16), tonumber('0xffffffffff'), tonumber(' 0x1F ', 16), tonumber('zzzzzzzz', 36), tonumber('1e3'), tonumber('12', 10)}
  return {tostring(tonumber('8', 8)), tostring(tonumber('x')), tostring(tonumber(nil)), tostring(tonumber('-1', 16)), tonumber(11, 2)}
  return {math.max('5', '10'), math.floor(2^40 + 0.5), math.fmod(2^40, 7), 2^40 % 7, math.pow(2, 10), tostring(10 / 2), tostring(2^53), 1e15 .. ''}
  return {string.sub('abcdef', 1, 5 / 2), ('ab'):rep(2.5), string.byte('a'), ('a,b'):gsub(',', ';'), table.concat({1, 2.5}, ','), table.getn({1}), _VERSION}
  return {xpcall(function() error('x') end, function(problem) return 'handled ' .. problem end)}
  return {select('#', pcall(function() return nil, nil end)), type(select(2, pcall(error, {}))), pcall(error, {err = 'E x'})}
  return {redis.sha1hex(''), redis.sha1hex(ARGV[1]), loadstring('return 7')()}
  return {redis.call('PING'), redis.call('ping', 'x'), redis.call('ECHO', 'y'), redis.call('GET', 'none')}
  redis.call('SET', KEYS[1], 1798246700123456) return {redis.call('GET', KEYS[1]), redis.call('INCRBY', KEYS[1], 1e15), redis.call('ECHO', 0.5)}
  redis.call('SET', KEYS[1], ARGV[1]) return {redis.call('GET', KEYS[1]), redis.pcall('HGET', KEYS[1], 'f'), (pcall(redis.call, 'INCR', KEYS[1]))}
  redis.call('SET', KEYS[1], 'written before the error') return redis.call('HGET', KEYS[1], 'f')
  return redis.call('GET', KEYS[1])
  return type(select(2, pcall(redis.call, 'HGET', KEYS[1], 'f')))
  redis.call('HSET', 'h', 'f', 'v') redis.call('SADD', 's', 'm') return {redis.call('HGETALL', 'h'), redis.call('SMEMBERS', 's')}
  return {redis.pcall(), redis.pcall('GET', {}), redis.pcall('GET'), redis.pcall('NOTHING'), redis.pcall('EVAL', 'return 1', 0)}
  return {redis.error_reply('MINE text'), redis.error_reply('word'), redis.error_reply('-MINE text'), redis.status_reply('a\r\nb')}
  redis.log(redis.LOG_DEBUG, 'x') redis.set_repl(redis.REPL_ALL) redis.setresp(2) return redis.replicate_commands()
  return {cjson.encode({a = {1, 2.5, 'x', cjson.null}}), cjson.decode('{"n":1798246700123}').n, (pcall(cjson.decode, '{'))}
  return {cmsgpack.pack({1798246700123, 'x'}), cmsgpack.unpack(cmsgpack.pack(-2^40)), bit.bxor(2^31, 5), bit.tohex(-1)}
  return {struct.pack('>I4hd', 2^32 - 1, -2, 2^40), struct.unpack('>I4', '\255\255\255\255')}
  return {cmsgpack.unpack('\206\255\255\255\255\210\128\0\0\0\207\0\0\1\162\176\0\0\1\203\66\122\43\0\0\0\16\0\147\192\1\195')}
  return {bit.band(1798246700123 * 4096 + 5, 0xfff), redis.call('ECHO', 2097151 * 0x100000000 + 7), cjson.encode({2^31, 3e9, {}})}
  local v = struct.pack('dLc0', '1798246700123', 3, 'abc') return {v, struct.unpack('dLc0Lc0', v .. struct.pack('Lc0', #ARGV[1], ARGV[1]))}
  return {struct.pack('>I4', 2^32 + 5), struct.pack('>i8<l', -2^53, -1), struct.size('!bLT'), struct.unpack('B', 'abc', 3), struct.unpack('c2', 123)}
  return {(pcall(struct.unpack, 'L', 'short')), (pcall(struct.unpack, 'c0', '')), (pcall(struct.unpack, 'B', 'a', 0)), (pcall(struct.unpack, 'bc0', '\255a'))}
  return {(pcall(struct.pack, 'L')), (pcall(struct.pack, 'L8', 1)), (pcall(struct.pack, 'i33', 1)), (pcall(struct.pack, '!3')), (pcall(struct.pack))}
  return {cjson.encode({[3000000000] = 1}), cjson.encode({a = {{[1798246700123] = 3e9}}}), (pcall(cjson.encode, {[1000] = 1})), (pcall(cjson.encode, type))}
  local twice = {[2^40] = 1} return {cjson.encode({twice, twice}), (pcall(cjson.encode)), cjson.encode(cjson.decode('[null]'))}
  return {cmsgpack.pack(2^63), cmsgpack.pack(nil, {false, {[2^63] = 2^63}}, -2^63, 2^64, 1e19, 1/0), cmsgpack.pack('\207\127\255\255\255\255\255\255\255')}
  return {redis.REDIS_VERSION:match('^7%.%d+%.%d+$') ~= nil, math.floor(redis.REDIS_VERSION_NUM / 65536)}
  return {{big_number = '123\r\n4'}, {verbatim_string = {format = 'txt', string = 'hi'}}, {big_number = 1}, {verbatim_string = {string = 'hi'}}}
  error({err = 'MINE text'})
  error('MINE text', 0)
  undeclared = 1
  return undeclared
  return os.time()
  getmetatable('').__index = {}
  return 1 +
  end, function()`
  .trim()
  .split("\n");

test.serial("values, the Lua 5.1 library, the redis API and errors", async (t) => {
  const both = await startBoth(t);
  for (const script of SCRIPTS) t.deepEqual(...(await both("EVAL", script, "1", "key", "\xff\x00é")), script);
});

test.serial("shebang lines, read-only scripts and the script cache", async (t) => {
  const both = await startBoth(t);
  const write = "return redis.call('SET', 'a', 'b')";
  const shebangs = [
    "",
    "#!lua\n",
    "#!lua flags=\n",
    "#!lua flags=no-writes,allow-oom\n",
    "#!lua flags=x\n",
    "#!lua x=1\n",
    "#!js\n",
    "#!lua ",
  ];
  const scripts = shebangs.flatMap((shebang) => [shebang + write, `${shebang}return select(2, pcall(function() error('line') end))`]);
  const sha1 = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
  for (const words of [
    ...scripts.flatMap((script) => ["EVAL", "EVAL_RO"].map((name) => [name, script, "0"])),
    ...["-1", "1", "x"].map((count) => ["EVAL", "return 1", count]),
    ["SCRIPT", "LOAD", "return 1"],
    ["SCRIPT", "LOAD", "return +"],
    ["EVALSHA_RO", sha1.toUpperCase(), "0"],
    ["SCRIPT", "EXISTS", sha1, "0".repeat(40)],
    ["SCRIPT", "KILL"],
    ["SCRIPT", "FLUSH"],
    ["EVALSHA", sha1, "0"],
  ])
    t.deepEqual(...(await both(...words)), words.join(" "));
});

test.serial("integers of up to 64 bits are formatted and parsed alike", async (t) => {
  const both = await startBoth(t);
  const script = "local n = tonumber(ARGV[2]) return {string.format(ARGV[1], n), tostring(tonumber(('%o'):format(n), 8))}";
  const format = fc
    .tuple(fc.subarray([..."-+ #0"]), fc.constantFrom("", "5", "24"), fc.constantFrom("", ".3", ".22"), fc.constantFrom(..."diouxX"))
    .map(([flags, ...rest]) => `<%${flags.join("")}${rest.join("")}>`);
  // Negative numbers are undefined behaviour in C for the unsigned formats, and Redis differs between processors.
  const pairs = fc.tuple(format, fc.double({ min: 0, max: 2 ** 62, noNaN: true }), fc.integer({ min: 0, max: 2 ** 40 }));
  const law = fc.asyncProperty(pairs, async ([pattern, large, small]) => {
    for (const n of [large, small]) assert.deepEqual(...(await both("EVAL", script, "0", pattern, String(n))), `${pattern} ${n}`);
    const signed = pattern.replace(/.>$/, "d>");
    assert.deepEqual(...(await both("EVAL", "return string.format(ARGV[1], -ARGV[2])", "0", signed, String(small))), `${signed} -${small}`);
  });
  await holds(t, law, { numRuns: 150 });
});

test.serial("struct packs, unpacks and measures any layout alike", async (t) => {
  const both = await startBoth(t);
  const integer = fc.oneof(fc.integer(), fc.maxSafeInteger(), fc.double({ min: -(2 ** 63), max: 2 ** 64 - 2048, noNaN: true }));
  const field = fc.oneof(
    fc.tuple(fc.constantFrom(..."bBhHiIlLTfd", "i3", "I5", "i7", "i8", "I8", "I16"), integer.map(String)),
    fc.tuple(fc.constantFrom("s", "c", "c3", "c0"), fc.string({ maxLength: 5 })),
    fc.string().map((text) => ["Lc0", String(text.length), text]),
    fc.tuple(fc.constantFrom(..."<>x !", "!2", "!4")),
  );
  const script = `
    local function try(...) local all = {pcall(...)} for i, one in ipairs(all) do all[i] = type(one) == 'number' and ('%.17g'):format(one) or one end return all[1] and all end
    local packed = try(struct.pack, unpack(ARGV))
    return {packed, try(struct.size, ARGV[1]), packed and try(struct.unpack, ARGV[1], packed[2])}`;
  const law = fc.asyncProperty(fc.array(field, { maxLength: 6 }), async (fields) => {
    // c0 takes its length from the last value. A negative one does not fit a size_t when it is read back, which is undefined in C.
    const valued = fields.filter(({ length }) => length > 1);
    fc.pre(!valued.some(([option], at) => option === "c0" && Number(valued[at - 1]?.[1]) < 0));
    const args = [fields.map(([option]) => option).join(""), ...fields.flatMap(([, ...values]) => values)];
    assert.deepEqual(...(await both("EVAL", script, "0", ...args)));
  });
  await holds(t, law, { numRuns: 500 });
});

test.serial("a time to live is accepted as far as in Redis, and shortened to 100 years", async (t) => {
  const both = await startBoth(t);
  const times = ["9223372036854", "9000000000000000", "99999999999999999", "9223372036854775807", "9999999999999999999"];
  const lines = ["SET k 1 PX", "SET k 1 EX", "SET k 1 EXAT", "GETEX k PX", "EXPIRE k", "PEXPIRE k"].flatMap((line) =>
    times.map((time) => `${line} ${time}`),
  );
  for (const line of [...lines, "EXPIRE k -9223372036854776", "PEXPIREAT k 9223372036854775807", "RENAME k j"])
    t.deepEqual(...(await both(...line.split(" "))), line);
  const [ttl] = await both("TTL", "j");
  t.is(Math.floor(Number((ttl as string).slice(1)) / (365 * 86_400)), 100);
});

test.serial("numbers outside 64 bits become the smallest integer, as in Redis on x86-64", async (t) => {
  const send = await connectResp(t, (await startTestNode(t)).port);
  for (const number of ["1/0", "-1/0", "0/0", "1e21", "2^63"]) t.is(await send("EVAL", `return ${number}`, "0"), ":-9223372036854775808");
});

test.serial("errors name their cause", async (t) => {
  const send = await connectResp(t, (await startTestNode(t)).port);
  for (const [script, message] of [
    ["\nerror('mine')", /^-ERR user_script:2: mine$/],
    ["return 1 +", /^-ERR Error compiling script.*user_script:1: unexpected symbol/],
    ["return io", /^-ERR Script attempted to access nonexistent global variable 'io'$/],
    ["return redis.call('GEOADD', 'a', 'b')", /GEOADD is not supported/],
    ["return redis.call('FLUSHALL')", /FLUSHALL is not allowed in a script/],
    ["struct.unpack('L', 'short')", /user_script:1: data string too short/],
    ["struct.pack('L', {})", /user_script:1: struct.pack needs a number, not table/],
    ["cjson.encode({[1000] = 1})", /user_script:1: .*sparse array/],
    ["struct.size('q')", /user_script:1: invalid format option 'q'/],
    ["redis.setresp(3)", /RESP2 only/],
  ] as const)
    t.regex((await send("EVAL", script, "0")) as string, message);
});

const anyCommand = fc.constantFrom(
  ...["'INCR', 'n'", "'RPUSH', 'l', last", "'LPOP', 'l'", "'SET', 'n', 'x'", "'DEL', 'n', 'l'", "'HSET', 'h', last, 1", "'LLEN', 'l'"],
  ...["'INCR', 'l'", "'NOSUCH'", "'GET'", "'GET', {}", "'RPUSH', 'l', ('x'):rep(40000)"],
);

const anyStatement = fc.oneof(
  {
    weight: 4,
    arbitrary: fc
      .tuple(fc.constantFrom("redis.call", "rcall", "(redis).call", "(rcall)", "redis.pcall"), anyCommand)
      .map(([callee, words]) => `${callee}(${words})`),
  },
  fc.tuple(fc.constantFrom("redis.call", "redis.pcall"), anyCommand).map(([callee, words]) => `last = type(${callee}(${words}))`),
  anyCommand.map((words) => `for i = 1, 3 do rcall(${words}) end`),
  anyCommand.map((words) => `do local rcall = redis.pcall rcall(${words}) end`),
  fc.constantFrom("last = last .. '!'", "do return last end", "error('own')"),
);

/** Each of these catches the error of a command. */
const anyWrapper = fc.constantFrom(
  "pcall(body)",
  "xpcall(body, type)",
  "coroutine.resume(coroutine.create(body))",
  "_G['pc' .. 'all'](body)",
);

test("a random script that ignores replies ends at its first failed command, with the writes before it", async (t) => {
  const both = await startBoth(t);
  const statements = fc.array(anyStatement, { maxLength: 8 }).map((lines) => lines.join(";\n"));
  const property = fc.asyncProperty(statements, fc.option(anyWrapper, { freq: 2 }), statements, async (first, wrapper, second) => {
    const caught = wrapper === null ? `do ${first} end` : `local function body() ${first} end last = tostring(${wrapper});`;
    await both("FLUSHALL");
    const script = `local rcall, last = redis.call, 'a' ${caught} do ${second} end return last`;
    const state = "return {redis.call('GET', 'n'), redis.call('LRANGE', 'l', 0, -1), redis.call('HLEN', 'h')}";
    for (const one of [script, state]) assert.deepEqual(...(await both("EVAL", one, "0")));
  });
  await holds(t, property, { numRuns: 300 });
});

/** For each rule of the course's pages, a variation of a solution that breaks it. */
import type { Edit } from "./programs.ts";

/** `check`: the one that must catch it. `shown`: what the failure must say. */
export type WrongNode = readonly [what: string, check: string, shown: RegExp, ...edits: Edit[]];

/** Puts code before the routes. */
const add = (code: string): Edit => ["const app = new Hono();", `${code}\n$&`];

const SET = "store.set(key, value);";
const VALID = 'typeof key === "string" && value !== undefined';
const PUSH = 'push("POST", "/replicate", { key, value });';
const EACH_PEER = /for \(const peer of peers\)\n {4}call\(.*/;
const REPLICATED = 'return c.json({ message: "Key-value';
const TIMEOUT = "1000 * Number(flags.timeout)";
const HASH = /function storeHash\(\): string \{/;
const REPAIR = 'for (const [key, value] of store) await call(peer, "POST", "/replicate", { key, value });';
const CRON = /cron\.schedule\(.*/;
const hashOf = (expression: string): Edit => [HASH, `$& return objectHash(${expression});`];
const waitingFor = (request: string): string => `await Promise.allSettled(peers.map((peer) => call(peer, ${request})));`;

// prettier-ignore
const SERVER: readonly WrongNode[] = [
  ["a ping gets other JSON", "ping", /exactly this JSON/, ['"pong"', '"ok"']],
  // To the checker this looks like a server on every address, and it stays on loopback.
  ["it listens on every address", "ping", /127\.0\.0\.1 only\. Otherwise/, ["serve({", 'await new Promise((done) => serve({ fetch: app.fetch, hostname: "127.0.0.2", port: Number(flags.port) }, done)); $&']],
  ["a lone node needs peers", "ping", /ended before it answered[^]*Invalid URL/, add('String(flags.peers).split(",").map((peer) => new URL(peer));')],
  ["a write is not answered in JSON", "values", /with any JSON/, ["c.json({ key, stored: true })", 'c.text("ok")']],
  ["0 counts as missing", "values", /are values too/, ["store.has(key) ?", "store.get(key) ?"]],
  ["null is refused", "values", /"value":null[^]*are values too/, ["value !== undefined", "value != null"]],
  ["values become strings", "values", /the stored value/, [SET, "store.set(key, String(value));"]],
  ["keys are not decoded", "keys", /Decode the parameter/, ['c.req.query("key")', 'c.req.url.split("key=")[1]']],
  ["keys lose their case", "keys", /do not change the key/, [/store\.(set|has|get)\(key/g, "$&.toLowerCase()"]],
  ["the length of the URL is limited", "keys", /414[^]*3,000 characters in a URL/, ['app.get("/ping"', 'app.use((c, next) => (c.req.url.length > 2048 ? c.text("", 414) : next())); $&']],
  ["the first write wins", "overwrite", /A write replaces the value/, [SET, "if (!store.has(key)) $&"]],
  ["an object is the store", "errors", /Keep the pairs in a Map/, ["store.has(key) ?", "store.has(key) || key in {} ?"]],
  ["a missing key gets 200", "errors", /Answer 404/, [", 404)", ")"]],
  ["a body needs no value", "errors", /string key and a value/, [VALID, 'typeof key === "string"']],
  ["a key may be a number", "errors", /"key":5[^]*string key/, [VALID, "key != null && value !== undefined"]],
  ["the data is in a file", "memory", /Keep the data in memory/,
    add('import fs from "node:fs"; const file = process.argv[1] + ".json"; if (fs.existsSync(file)) store.set(...JSON.parse(fs.readFileSync(file)));'),
    [SET, "$& fs.writeFileSync(file, JSON.stringify([key, value]));"]],
];

// prettier-ignore
const PUSHES: readonly WrongNode[] = [
  ["only the first peer gets a push", "push", /every address in --peers/, ["const peer of peers", "const peer of peers.slice(0, 1)"]],
  ["the route is misspelt", "push", /[<>─│ ]+POST \/replicat \{"key"[^]*╌[<>╌│ ]+404 404 Not Found[^]*last lines of node\d:\n.*it answered 404/, [PUSH, PUSH.replace("/replicate", "/replicat")]],
  ["the fields are wrong", "push", /POST \/replicate \{"k":[^]*400 \{"error"/, [PUSH, 'push("POST", "/replicate", { k: key, v: value });']],
  ["the URL is wrong", "push", /No request has reached an address[^]*A push to .* failed/, ["peer + path", 'peer.slice("http://".length) + path']],
  ["null is not pushed", "push", /key and the value unchanged/, [PUSH, "if (value !== null) $&"]],
  ["pushes have a route of their own", "route", /POST \/copy[^]*once to each peer: POST \/replicate/, [/"\/replicate"/g, '"/copy"']],
  ["each write pushes all pairs", "route", /once to each peer/, [PUSH, "for (const [key, value] of store) $&"]],
  ["a replicated pair travels in circles", "replicate", /must not push on/, [REPLICATED, `${PUSH} $&`]],
  ["a replicated pair is pushed on if it is new", "replicate", /must not push it on/,
    [/store\.set\(key, value\);\s+(return c.json\(\{ message: "Key-value)/, `if (store.get(key) !== value) ${PUSH} ${SET} $1`]],
  ["a failed push is not caught", "dead-peer", /has ended with exit code 1[^]*has crashed[^]*fetch failed/, [/\.catch\(\(error: Error\).*;/, ";"]],
  ["a failed push ends the loop", "dead-peer", /must not keep the other peer/,
    [EACH_PEER, "(async () => { for (const peer of peers) await call(peer, method, path, json); })().catch(() => {});"]],
  ["it learns the peers' own ports", "dead-peer", /only by the addresses in --peers/,
    add("const direct = new Set();"),
    ["call(peer, method, path, json).catch(", "call(peer, method, path, json).then(({ port }) => direct.add(port), () => new Promise((resolve) => setTimeout(resolve, 80)).then(() => Promise.all([...direct].map((port) => call(`http://127.0.0.1:${port}`, method, path, json))))).catch("],
    ['{ message: "Key-value', '{ port: flags.port, message: "Key-value']],
  ["the client waits for the peers", "silent-peer", /Do not let the client wait/, [PUSH, waitingFor('"POST", "/replicate", { key, value }')]],
  ["the peers get their pushes in turn", "silent-peer", /neither for another peer/,
    [EACH_PEER, "(async () => { for (const peer of peers) await call(peer, method, path, json).catch(() => {}); })();"]],
  ["a push waits for the one before it", "silent-peer", /nor for an earlier push/,
    add("const last = {};"), [EACH_PEER, "for (const peer of peers) last[peer] = Promise.resolve(last[peer]).then(() => call(peer, method, path, json)).catch(() => {});"]],
  ["a push has no timeout", "silent-peer", /after --timeout seconds/, ["method, signal,", "method,"]],
  ["the timeout is built in", "silent-peer", /time limit from --timeout/, [TIMEOUT, "2000"]],
  ["the timeout is too short", "silent-peer", /after --timeout seconds/, [TIMEOUT, "100 * Number(flags.timeout)"]],
];

// prettier-ignore
const REPAIRS: readonly WrongNode[] = [
  ["the hash is a number", "hash", /as a string/, ["{ hash: storeHash() }", "{ hash: store.size }"]],
  ["the hash depends on the order", "hash", /sort them first/, hashOf("[...store]")],
  ["each process has its own hash", "hash", /same result in every process/, hashOf("[store, process.pid]")],
  ["the hash lacks the values", "hash", /Hash the values too/, hashOf("new Set(store.keys())")],
  ["the hash lacks the keys", "hash", /Hash the keys too/, hashOf("[...store.values()].map(sortedJson).sort()")],
  ["the hash joins key and value", "hash", /where a key ends/, hashOf("[...store].map(([key, value]) => key + sortedJson(value)).sort()")],
  ["the hash parts keys from values", "hash", /which value belongs/, hashOf("[new Set(store.keys()), [...store.values()].map(sortedJson).sort()]")],
  ["the hash takes values as text", "hash", /whole JSON/, hashOf("new Map([...store].map(([key, value]) => [key, String(value)]))")],
  ["it never pings, and sends all pairs each second", "pings", /Ping each peer every/,
    [CRON, `setInterval(() => peers.forEach(async (peer) => { try { ${REPAIR} } catch {} }), 1000);`]],
  ["it pings too rarely", "pings", /one second apart/, ["*/${flags.pingfreq}", "*/3"]],
  ["it pings too often", "pings", /one second apart/, [CRON, "setInterval(() => peers.forEach(ping), 100);"]],
  ["the frequency is built in", "pings", /between the pings from --pingfreq/, ["*/${flags.pingfreq}", "*"]],
  ["peers are up at the start", "pings", /counts as down at your start/, ["new Set<string>()", "new Set(peers)"]],
  ["it repairs at every ping", "pings", /only ping it/, ["if (up.has(peer)) return;", ""]],
  ["it repairs a while after every ping", "pings", /only ping it/, ["if (up.has(peer)) return;", "if (up.has(peer)) await new Promise((go) => setTimeout(go, 700));"]],
  ["it never asks for the hash", "compare", /ask for its hash/, [/const theirs = .*\n.*\n/, ""]],
  ["any answer to a ping will do", "compare", /without a 200 has failed/, ["!response.ok", '!response.ok && path !== "/ping"']],
  ["it ignores the hash", "compare", /only if that differs/, ["theirs.hash === storeHash()", "false"]],
  ["a peer never counts as down again", "restart", /When a peer is back with another hash/, ["up.delete(peer)", "false"]],
  ["a peer that is down gets no push", "restart", /also to one that seems to be down/, ["const peer of peers)", "const peer of up)"]],
  ["a repair has only the node's own writes", "restart", /other nodes have written/,
    add("const own = new Set();"), [PUSH, "own.add(key); $&"], ["of store) await", "of store) if (own.has(key)) await"]],
  ["a failed repair is not repeated", "restart", /fails midway, also by a status/, ["await repair(peer);", "await repair(peer).catch(() => {});"]],
  ["only 5xx fails a repair", "restart", /also by a status other than 200/, ["!response.ok", "response.status >= 500"]],
  ["a ping has no timeout", "cut", /a ping takes over --timeout/, ["method, signal,", 'method, signal: method === "GET" ? null : signal,']],
  ["only the node with the lower port repairs", "cut", /Both sides do so/,
    ["{ hash: storeHash() }", "{ hash: storeHash() }, 200, { port: flags.port }"],
    ["return response.json();", 'return { ...(await response.json()), port: response.headers.get("port") };'],
    ["theirs.hash === storeHash()", "$& || theirs.port < flags.port"]],
  ["a repeated pair is removed", "random-3", /expected: "(v\d+|new)"[^]*as long as the node that took it lives/,
    [/store\.set\(key, value\);\s+(return c.json\(\{ message: "Key-value)/, `if (store.get(key) === value && key !== "first-push") store.delete(key); else ${SET} $1`]],
];

const PUSH_DELETION = 'push("DELETE", "/replicate", { key });';

// prettier-ignore
const DELETIONS: readonly WrongNode[] = [
  ["a deletion is not pushed", "delete", /Push a deletion/, [PUSH_DELETION, ""]],
  ["a missing key is deleted with 200", "delete", /nothing to delete/, [/if \(!store\.delete\(key\)\).*/, "store.delete(key);"]],
  ["null cannot be deleted", "delete", /null is a value too/, ["if (!store.delete(key))", "if (!store.get(key) || !store.delete(key))"]],
  ["a deletion removes a prefix", "delete", /one key only/, [PUSH_DELETION, "$& for (const other of store.keys()) if (other.startsWith(key)) store.delete(other);"]],
  ["the hash counts deletions", "delete", /leave no trace/, add("let gone = 0;"), [PUSH_DELETION, "$& gone++;"], ["objectHash(store)", "objectHash([store, gone])"]],
  ["a deletion is pushed on", "delete", /must not push it on/,
    [/app\.delete\("\/replicate".*/, `app.delete("/replicate", async (c) => { const { key } = await c.req.json(); if (store.delete(key)) ${PUSH_DELETION} return c.json({}); });`]],
  ["the peers get a deletion in turn", "delete-apart", /neither for another peer/,
    [PUSH_DELETION, '(async () => { for (const peer of peers) await call(peer, "DELETE", "/replicate", { key }); })().catch(() => {});']],
  ["a deletion waits for the peers", "delete-apart", /Do not let the client wait/,
    ['app.delete("/store/key", (c)', 'app.delete("/store/key", async (c)'], [PUSH_DELETION, waitingFor('"DELETE", "/replicate", { key }')]],
  ["the push of a deletion has no timeout", "delete-apart", /after --timeout seconds/, ["method, signal,", 'method, signal: method === "DELETE" ? null : signal,']],
  ["a deleted key is banned", "rewrite", /must not ban its key/,
    add("const banned = new Set();"), [PUSH_DELETION, "$& banned.add(key);"], [/store\.set\(key, value\);/g, "if (!banned.has(key)) $&"]],
];

const MERGED = "return [...kept, ...added];";
const CHANGE = "return change;";
const REPLACED = "const replaced = (entries.get(key) ?? [])";
const COMPARED = "if (theirs.hash !== storeHash())";
const PUSH_WRITE = 'push("POST", "/merge", write(key, value));';
const BY_WRITER = ".toSorted((a, b) => (a.dot.writer < b.dot.writer ? -1 : 1))";

/** The last writer wins, and a deletion is a value without content. */
const TIMESTAMPS: readonly Edit[] = [
  [/const theyHold = [^]*?\.\.\.added\];/, "return [...ours, ...theirs].sort((a, b) => b.time - a.time).slice(0, 1);"],
  ["value === undefined ? [] : [[key, [{ dot, value }]]]", "[[key, [{ dot, value, time: performance.timeOrigin + performance.now() }]]]"],
  ["siblings === undefined ?", "siblings?.[0].value === undefined ?"],
];

// prettier-ignore
const DOTS: readonly WrongNode[] = [
  ["a push has the whole context", "push", /must not carry your whole context/, [CHANGE, "return { ...change, context };"]],
  ["a push lacks the old dots", "push", /those of the values that it replaces/, [CHANGE, "return { ...change, context: contextOf([dot]) };"]],
  ["a write is left to the repair", "push", /every address in --peers/, [PUSH_WRITE, "write(key, value);"]],
  ["a replicated pair is pushed", "replicate", /must not push it on/, ["  write(key, value);", PUSH_WRITE]],
  ["the state is sent at every ping", "compare", /only if that differs/, [COMPARED, ""]],
  ["a state with news is pushed on", "delete", /must not push it on/,
    ["merge(await c.req.json<State>());", 'const [state, before] = [await c.req.json(), storeHash()]; merge(state); if (storeHash() !== before) push("POST", "/merge", state);']],
  ["a merge skips the keys that the peer lacks", "delete", /A merge goes through all your keys/,
    ["function merge(state: State)", "function merge(state: State, isOwn = false)"], ["...entries.keys(), ", "...(isOwn ? entries.keys() : []), "], ["merge(change)", "merge(change, true)"]],
  ["a value is taken although its dot is known", "stays-deleted", /"deleted here" from "never seen here"/,
    ["!has(context, dot))", "!has(contextOf(ours.map((one) => one.dot)), dot))"]],
  ["a repair has only the dots of its values", "stays-deleted", /A repair carries the whole context/,
    ["[...entries], context }", "[...entries], context: contextOf([...entries.values()].flat().map(({ dot }) => dot)) }"]],
  ["a key without values stays", "stays-deleted", /Keep no tombstone/,
    ["siblings.length === 0", "false"], ["siblings === undefined ?", "!siblings?.length ?"]],
  ["a repair fetches the peer's state", "stays-replaced", /Do not fetch the peer's/,
    [/await call\(peer, "POST", "\/merge", .*/, 'merge(await call(peer, "GET", "/state"));'],
    ['app.get("/ping"', 'app.get("/state", (c) => c.json({ entries: [...entries], context })); $&']],
  ["a repair overwrites", "stays-replaced", /which values it has replaced/, [MERGED, "return theirs.length > 0 ? theirs : kept;"]],
  ["no siblings are kept", "siblings", /Keep all siblings/, [MERGED, `return [...kept, ...added]${BY_WRITER}.slice(0, 1);`]],
  ["it has timestamps and tombstones", "siblings", /not timestamps/, ...TIMESTAMPS],
  ["each node shows its own sibling", "conflict", /gives the same on every node/, [BY_WRITER, ""]],
  ["a random sibling is shown", "conflict", /at every read/, [BY_WRITER, ".toSorted(() => Math.random() - 0.5)"]],
  ["a write replaces only one sibling", "conflict", /replaces all siblings/, [REPLACED, `$&${BY_WRITER}.slice(0, 1)`]],
  ["the hash depends on the order of siblings", "conflict", /Sort the siblings/, ["new Set(siblings)", "siblings"]],
  ["the hash lacks the dots", "hash-of-dots", /equal values can hide/, ["new Set(siblings)", "shownOf(siblings)"]],
  ["the hash lacks the hidden siblings", "hash-of-dots", /all its siblings/, ["new Set(siblings)", `siblings${BY_WRITER}[0]`]],
  ["a push has the whole state", "order", /only the key that has changed/, [CHANGE, "return { entries: [...entries], context };"]],
  ["the context has only the highest counter", "order", /may not have seen a:2/,
    ["join(context, state.context);", "$& for (const dots of Object.values(context)) dots.upTo = Math.max(dots.upTo, ...dots.extra.splice(0));"]],
  ["the context gets only the dots of values", "order", /Add their whole context/,
    ["join(context, state.context);", "join(context, contextOf(state.entries.flatMap(([, siblings]) => siblings.map(({ dot }) => dot))));"]],
  ["it compares only when a peer is back", "every-ping", /at every ping/, ["up.add(peer);", "if (up.has(peer)) return; $&"]],
  ["a replicated pair replaces only one sibling", "every-ping", /replaces all siblings/,
    ["value: unknown): State", "value: unknown, most = 9): State"], [REPLACED, `$&${BY_WRITER}.slice(0, most)`], ["  write(key, value);", "write(key, value, 1);"]],
  ["a restarted node keeps its name", "new-name", /Draw a new name/, ["randomUUID();", "String(flags.port);"]],
  ["a write of a deleted key is lost", "random-5", /expected: "v\d+"[^]*Compare your merge/,
    add("const banned = new Set();"), ['push("POST", "/merge", write(key, undefined));', "banned.add(key); $&"], [PUSH_WRITE, "if (!banned.has(key)) $&"]],
];

/** By the step whose solution they vary. */
export const WRONG_NODES = [SERVER, PUSHES, REPAIRS, DELETIONS, DOTS];

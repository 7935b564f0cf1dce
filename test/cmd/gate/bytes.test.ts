/** Common file types survive a round trip through every combination of write and read interface. */
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { execute } from "../../../cmd/commands/console/commands.ts";
import { remoteBackend, localBackend } from "../../../cmd/commands/console/backends.ts";
import { get, ls, put } from "../../../cmd/commands/keys/kv.ts";
import { why } from "../../../cmd/commands/why.ts";
import { toFileBytes } from "../../../cmd/cli/values.ts";
import type { StoredValue } from "../../../cmd/cli/values.ts";
import type { RunningNode } from "../../../lib/server/serve.ts";
import { send } from "../../support/http.ts";
import { startTestNode } from "../../support/nodes.ts";
import { createClient } from "../../support/patience.ts";
import { runWithStreams, type RunOptions, type Written } from "../terminal.ts";
import { compared } from "../../support/explained.ts";

const JSON_TYPE = "application/json";
const PNG = Buffer.from("89504e470d0a1a0a0000000d49484452", "hex");

const FILES: Readonly<Record<string, readonly [type: string, bytes: Uint8Array]>> = {
  json: [JSON_TYPE, Buffer.from('{\r\n  "a": [1.0, "é"]\r\n}\n')],
  "json without a line end": [JSON_TYPE, Buffer.from('{"a":1}')],
  "json of a string": [JSON_TYPE, Buffer.from('"a"\n')],
  "json with spaces": [JSON_TYPE, Buffer.from(" [ ] ")],
  "a line": ["text/plain", Buffer.from("a line\n")],
  lines: ["text/plain; charset=utf-8", Buffer.from('one "two"\n\n')],
  "no line end": ["text/plain", Buffer.from("no line end")],
  "only a line end": ["text/plain", Buffer.from("\n")],
  crlf: ["text/csv", Buffer.from("a,b\r\n1,2\r\n")],
  "a mark": ["text/plain", Buffer.from("\ufeffmarked\n")],
  "utf-16": ["text/plain; charset=utf-16", Buffer.from("\ufeffwide\n", "utf16le")],
  latin: ["text/plain; charset=iso-8859-1", Buffer.from("\xe9t\xe9\n", "latin1")],
  empty: ["text/plain", Buffer.alloc(0)],
  image: ["image/png", PNG],
  form: ["application/x-www-form-urlencoded", Buffer.from("world")],
  zeros: ["application/octet-stream", Buffer.from("a\u0000\n")],
};

interface Fixture {
  readonly node: RunningNode & { readonly url: string };
  readonly run: (argv: string[], options?: RunOptions) => Promise<Written>;
}

type Writer = (fixture: Fixture, key: string, type: string, bytes: Uint8Array) => Promise<unknown>;

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64");

const WRITERS: Readonly<Record<string, Writer>> = {
  "put < file": ({ run }, key, _, stdin) => run(["put", key], { stdin, areFiles: true }),
  "put --type < file": ({ run }, key, type, stdin) => run(["put", key, `--type=${type}`], { stdin, areFiles: true }),
  "PUT /v1/kv": ({ node }, key, type, body) =>
    send(node.url, "PUT", `/v1/kv/${encodeURIComponent(key)}`, { body, headers: { "content-type": type } }),
  "POST /store": ({ node }, key, contentType, bytes) =>
    send(node.url, "POST", "/store", { body: JSON.stringify({ key, value: base64(bytes), encoding: "base64", contentType }) }),
  "POST /v1/batch": ({ node }, key, contentType, bytes) => {
    const operations = [{ op: "put", key, value: base64(bytes), encoding: "base64", contentType }];
    return send(node.url, "POST", "/v1/batch", { body: JSON.stringify({ operations }) });
  },
};

interface JsonEntry {
  readonly key?: string;
  readonly value: unknown;
  readonly contentType?: string;
  readonly encoding?: string;
}

/** Decodes an entry of a JSON response. */
function storedOf({ value, contentType, encoding }: JsonEntry): StoredValue {
  if (contentType === undefined) return { contentType: "", bytes: Buffer.from(JSON.stringify(value)) };
  return { contentType, bytes: Buffer.from(value as string, encoding === "base64" ? "base64" : "utf8") };
}

type Reader = (fixture: Fixture, key: string) => Promise<StoredValue>;

const READERS: Readonly<Record<string, Reader>> = {
  "GET /store/key": async ({ node }, key) => storedOf((await send(node.url, "GET", `/store/key?key=${encodeURIComponent(key)}`)).json),
  "GET /store": async ({ node }, key) => storedOf(findEntry((await send(node.url, "GET", "/store")).json, key)),
  "GET /v1/kv?values": async ({ node }, key) =>
    storedOf(findEntry((await send(node.url, "GET", "/v1/kv?values&limit=1000")).json.entries, key)),
  "ls --values --json": async ({ run }, key) => {
    const lines = (await run(["ls", "--values", "--json"])).stdout.trimEnd().split("\n");
    return storedOf(
      findEntry(
        lines.map((line) => JSON.parse(line) as JsonEntry),
        key,
      ),
    );
  },
};

function findEntry(list: unknown, key: string): JsonEntry {
  return (list as JsonEntry[]).find((entry) => entry.key === key)!;
}

async function start(t: ExecutionContext): Promise<Fixture> {
  const node = await startTestNode(t);
  const env = { CONCORD_NODE: node.url };
  return { node, run: ([name, ...argv], options) => runWithStreams({ put, get, ls, why }[name as "put"], argv, { env, ...options }) };
}

/** Starts a watch and collects the latest event for each key. */
async function watchAll(t: ExecutionContext, { node }: Fixture): Promise<ReadonlyMap<string, JsonEntry>> {
  const watched = new Map<string, JsonEntry>();
  const client = createClient({ node: node.url });
  const touch = (key: string): Promise<unknown> => client.put(key, Math.random());
  const watching = (async () => {
    for await (const { text } of client.watch({})) {
      const entry = JSON.parse(text) as JsonEntry & { readonly key: string };
      watched.set(entry.key, entry);
      if (entry.key === "last") return;
    }
  })();
  t.teardown(async () => {
    await touch("last");
    await watching;
    client.close();
  });
  while (!watched.has("first")) {
    await touch("first");
    await sleep(20);
  }
  return watched;
}

for (const [way, write] of Object.entries(WRITERS)) {
  test(`${way}: every file type reads back unchanged through every interface`, async (t) => {
    const fixture = await start(t);
    const watched = await watchAll(t, fixture);
    for (const [name, [type, bytes]] of Object.entries(FILES)) {
      await write(fixture, name, type, bytes);
      const raw = await send(fixture.node.url, "GET", `/v1/kv/${encodeURIComponent(name)}`);
      const contentType = raw.headers["content-type"]!;
      const isString = contentType === JSON_TYPE && /^".*"$/s.test(raw.text);
      if (!isString) t.deepEqual(raw.bytes, Buffer.from(bytes), `${name} by GET /v1/kv`);
      if (way !== "put < file") t.is(contentType, type, name);
      const { bytes: file } = await fixture.run(["get", name], { areFiles: true });
      t.deepEqual(file, Buffer.from(bytes), `${name} by get > file`);
      const whole = { contentType: contentType === JSON_TYPE ? "" : contentType, bytes: raw.bytes };
      while (!watched.has(name)) await sleep(10);
      const ways = [...Object.entries(READERS), ["watch", () => Promise.resolve(storedOf(watched.get(name)!))] as const];
      for (const [out, read] of ways) {
        const entry = await read(fixture, name);
        t.is(entry.contentType, whole.contentType, `${name} by ${out}`);
        // White space in a JSON value is not significant inside a JSON response.
        const seen = (value: StoredValue): unknown =>
          value.contentType === "" ? JSON.parse(Buffer.from(value.bytes).toString()) : Buffer.from(toFileBytes(value));
        t.deepEqual(seen(entry), seen(whole), `${name} by ${out}`);
      }
    }
  });
}

test("get prints a string as a line, and adds a newline after JSON in a pipe but not in a file", async (t) => {
  const { run } = await start(t);
  await run(["put", "n", "42"]);
  await run(["put", "s", "world"]);
  t.is((await run(["get", "n"])).stdout, "42\n");
  t.is((await run(["get", "n", "--exact"])).stdout, "42");
  t.is((await run(["get", "n"], { areFiles: true })).stdout, "42");
  for (const areFiles of [false, true]) t.is((await run(["get", "s"], { areFiles })).stdout, "world\n");
  t.is((await run(["put", "s", "abc", "--ttl=100"])).stdout, "OK\n");
  const { ttl } = JSON.parse((await run(["ls", "--values", "--json"])).stdout.split("\n")[1]!) as { readonly ttl: number };
  t.true(...compared(ttl, ">", 10));
  t.true(...compared(ttl, "<=", 100));
  t.regex((await run(["put", "s", "abc", "--ttl=soon"])).failure, /^--ttl must be a positive number of seconds.*not "soon"$/);
});

test("put warns on standard error about invalid JSON and binary data", async (t) => {
  const { run } = await start(t);
  const noticeFor = async (argv: string[], stdin?: string | Uint8Array): Promise<string> => {
    const { stderr, bytes, exitCode } = await run(["put", "k", ...argv], { stdin });
    t.deepEqual([bytes.toString(), exitCode], ["OK\n", 0]);
    return stderr;
  };
  t.regex(await noticeFor(['{"a":1,}']), /^concord put: stored as text, since it is not JSON: a comma without another element/);
  t.regex(await noticeFor(["{a:1}"]), /property name in double quotes.*single quotes/);
  t.regex(await noticeFor([], '{"a":1,}\n'), /stored as text/);
  t.regex(await noticeFor([], PNG), /stored as 16 bytes of image\/png/);
  t.regex(await noticeFor([], '\ufeff{"a":1}\n'), /removed the byte order mark/);
  t.is((await run(["get", "k"])).stdout, '{"a":1}\n');
  for (const argv of [["world"], ['{"a":1}'], ["{a}", "--string"]]) t.is(await noticeFor(argv), "");
});

test("get on a terminal, ls, why and both consoles show text as text and binary data as its size", async (t) => {
  const { node, run } = await start(t);
  await send(node.url, "PUT", "/v1/kv/hello", { body: "world", headers: { "content-type": "application/x-www-form-urlencoded" } });
  await send(node.url, "PUT", "/v1/kv/logo", { body: PNG, headers: { "content-type": "image/png" } });
  t.is((await run(["get", "hello"])).stdout, "world");
  t.is((await run(["get", "hello"], { isTTY: true })).stdout, "world\n");
  t.regex((await run(["get", "logo"], { isTTY: true })).stdout, /^16 bytes of image\/png/);
  t.is((await run(["ls", "--values"])).stdout, 'hello\t"world"\nlogo\t16 bytes of image/png\n');
  t.regex((await run(["why", "hello"])).stdout, /^ {2}\* .* "world"$/m);
  t.regex((await run(["why", "logo"])).stdout, /^ {2}\* .* 16 bytes of image\/png$/m);
  const client = createClient({ node: node.url });
  t.teardown(() => client.close());
  for (const backend of [localBackend(node), remoteBackend(client, "n", { url: node.url })]) {
    t.regex((await execute(backend, "get hello")).text, /^Value: world, /);
    t.regex((await execute(backend, "get logo")).text, /^Value: 16 bytes of image\/png, /);
    t.regex((await execute(backend, "put x {a:1}")).text, /^OK, as text/);
  }
});

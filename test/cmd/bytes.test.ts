/** Everyday files, by every way in and every way out: what comes back is what went in. */
import { setTimeout as pause } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { execute } from "../../cmd/commands/console/commands.ts";
import { backendOfClient, backendOfNode } from "../../cmd/commands/console/backends.ts";
import { get, ls, put } from "../../cmd/commands/kv.ts";
import { createClient } from "../../lib/client/sdk/client.ts";
import { writtenOut } from "../../cmd/cli/values.ts";
import type { StoredValue } from "../../cmd/cli/values.ts";
import type { RunningNode } from "../../lib/server/serve.ts";
import { send } from "../support/http.ts";
import { startTestNode } from "../support/nodes.ts";
import { runApart, type RunOptions, type Written } from "./terminal.ts";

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

interface Asked {
  readonly node: RunningNode & { readonly url: string };
  readonly run: (argv: string[], options?: RunOptions) => Promise<Written>;
}

type WayIn = (asked: Asked, key: string, type: string, bytes: Uint8Array) => Promise<unknown>;

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64");

const IN: Readonly<Record<string, WayIn>> = {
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

interface Told {
  readonly key?: string;
  readonly value: unknown;
  readonly contentType?: string;
  readonly encoding?: string;
}

/** Of an answer in JSON. */
function storedOf({ value, contentType, encoding }: Told): StoredValue {
  if (contentType === undefined) return { contentType: "", bytes: Buffer.from(JSON.stringify(value)) };
  return { contentType, bytes: Buffer.from(value as string, encoding === "base64" ? "base64" : "utf8") };
}

type WayOut = (asked: Asked, key: string) => Promise<StoredValue>;

const OUT: Readonly<Record<string, WayOut>> = {
  "GET /store/key": async ({ node }, key) => storedOf((await send(node.url, "GET", `/store/key?key=${encodeURIComponent(key)}`)).json),
  "GET /store": async ({ node }, key) => storedOf(named((await send(node.url, "GET", "/store")).json, key)),
  "GET /v1/kv?values": async ({ node }, key) =>
    storedOf(named((await send(node.url, "GET", "/v1/kv?values&limit=1000")).json.entries, key)),
  "ls --values --json": async ({ run }, key) => {
    const lines = (await run(["ls", "--values", "--json"])).stdout.trimEnd().split("\n");
    return storedOf(named(lines.map((line) => JSON.parse(line) as Told), key)); // prettier-ignore
  },
};

function named(list: unknown, key: string): Told {
  return (list as Told[]).find((entry) => entry.key === key)!;
}

async function start(t: ExecutionContext): Promise<Asked> {
  const node = await startTestNode(t);
  const env = { CONCORD_NODE: node.url };
  return { node, run: ([name, ...argv], options) => runApart({ put, get, ls }[name as "put"], argv, { env, ...options }) };
}

/** What the watch told last of each key, from now on. */
async function watchAll(t: ExecutionContext, { node }: Asked): Promise<ReadonlyMap<string, Told>> {
  const watched = new Map<string, Told>();
  const client = createClient({ node: node.url });
  const touch = (key: string): Promise<unknown> => client.put(key, Math.random());
  const watching = (async () => {
    for await (const { text } of client.watch({})) {
      const told = JSON.parse(text) as Told & { readonly key: string };
      watched.set(told.key, told);
      if (told.key === "last") return;
    }
  })();
  t.teardown(async () => {
    await touch("last");
    await watching;
    client.close();
  });
  while (!watched.has("first")) {
    await touch("first");
    await pause(20);
  }
  return watched;
}

for (const [way, write] of Object.entries(IN)) {
  test(`${way}: files of every kind come back by every way out`, async (t) => {
    const asked = await start(t);
    const watched = await watchAll(t, asked);
    for (const [name, [type, bytes]] of Object.entries(FILES)) {
      await write(asked, name, type, bytes);
      const raw = await send(asked.node.url, "GET", `/v1/kv/${encodeURIComponent(name)}`);
      const contentType = raw.headers["content-type"]!;
      const isString = contentType === JSON_TYPE && /^".*"$/s.test(raw.text);
      if (!isString) t.deepEqual(raw.bytes, Buffer.from(bytes), `${name} by GET /v1/kv`);
      if (way !== "put < file") t.is(contentType, type, name);
      const { bytes: file } = await asked.run(["get", name], { areFiles: true });
      t.deepEqual(file, Buffer.from(bytes), `${name} by get > file`);
      const whole = { contentType: contentType === JSON_TYPE ? "" : contentType, bytes: raw.bytes };
      while (!watched.has(name)) await pause(10);
      const ways = [...Object.entries(OUT), ["watch", () => Promise.resolve(storedOf(watched.get(name)!))] as const];
      for (const [out, read] of ways) {
        const told = await read(asked, name);
        t.is(told.contentType, whole.contentType, `${name} by ${out}`);
        // In an answer that is JSON, white space between the parts of a value says nothing.
        const seen = (value: StoredValue): unknown => (value.contentType === "" ? JSON.parse(Buffer.from(value.bytes).toString()) : Buffer.from(writtenOut(value))); // prettier-ignore
        t.deepEqual(seen(told), seen(whole), `${name} by ${out}`);
      }
    }
  });
}

test("what is typed: a string is a line, JSON has a line end in a pipe, and in a file none that was not there", async (t) => {
  const { run } = await start(t);
  await run(["put", "n", "42"]);
  await run(["put", "s", "world"]);
  t.is((await run(["get", "n"])).stdout, "42\n");
  t.is((await run(["get", "n", "--exact"])).stdout, "42");
  t.is((await run(["get", "n"], { areFiles: true })).stdout, "42");
  for (const areFiles of [false, true]) t.is((await run(["get", "s"], { areFiles })).stdout, "world\n");
  t.is((await run(["put", "s", "abc", "--ttl=100"])).stdout, "OK\n");
  const { ttl } = JSON.parse((await run(["ls", "--values", "--json"])).stdout.split("\n")[1]!) as { readonly ttl: number };
  t.true(ttl > 10 && ttl <= 100);
  t.regex((await run(["put", "s", "abc", "--ttl=soon"])).failure, /^--ttl is "soon"/);
});

test("what was meant as JSON and is none, and what is no text, is said on standard error", async (t) => {
  const { run } = await start(t);
  const said = async (argv: string[], stdin?: string | Uint8Array): Promise<string> => {
    const { stderr, bytes, exitCode } = await run(["put", "k", ...argv], { stdin });
    t.deepEqual([bytes.toString(), exitCode], ["OK\n", 0]);
    return stderr;
  };
  t.regex(await said(['{"a":1,}']), /^concord put: stored as text, since it is not JSON: a comma without another element/);
  t.regex(await said(["{a:1}"]), /property name in double quotes.*single quotes/);
  t.regex(await said([], '{"a":1,}\n'), /stored as text/);
  t.regex(await said([], PNG), /stored as 16 bytes of image\/png/);
  t.regex(await said([], '\ufeff{"a":1}\n'), /left out the byte order mark/);
  t.is((await run(["get", "k"])).stdout, '{"a":1}\n');
  for (const argv of [["world"], ['{"a":1}'], ["{a}", "--string"]]) t.is(await said(argv), "");
});

test("a person sees text as text, and of bytes how many there are: get on a terminal, ls, and both consoles", async (t) => {
  const { node, run } = await start(t);
  await send(node.url, "PUT", "/v1/kv/hello", { body: "world", headers: { "content-type": "application/x-www-form-urlencoded" } });
  await send(node.url, "PUT", "/v1/kv/logo", { body: PNG, headers: { "content-type": "image/png" } });
  t.is((await run(["get", "hello"])).stdout, "world");
  t.is((await run(["get", "hello"], { isTTY: true })).stdout, "world\n");
  t.regex((await run(["get", "logo"], { isTTY: true })).stdout, /^16 bytes of image\/png/);
  t.is((await run(["ls", "--values"])).stdout, 'hello\t"world"\nlogo\t16 bytes of image/png\n');
  const client = createClient({ node: node.url });
  t.teardown(() => client.close());
  for (const backend of [backendOfNode(node), backendOfClient(client, "n", { url: node.url })]) {
    t.regex((await execute(backend, "get hello")).text, /^Value: world, /);
    t.regex((await execute(backend, "get logo")).text, /^Value: 16 bytes of image\/png, /);
    t.regex((await execute(backend, "put x {a:1}")).text, /^OK, as text/);
  }
});

/** Input validation over real sockets: both sides of every limit, and unusual keys. */
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import { send, sendRaw } from "../../../support/http.ts";
import { longTest } from "../../../support/long.ts";
import { startTestNode } from "../../../support/nodes.ts";

const LIMIT = 4000 * 1024;

test("the value size limit is exact, and 4,000 KiB by default", async (t) => {
  const pair = (bytes: number, filler = "x"): string => `{"key":"k","value":"${filler.repeat(bytes / Buffer.byteLength(filler))}"}`;
  const plain = await startTestNode(t);
  t.is((await send(plain.url, "POST", "/store", { body: pair(LIMIT) })).status, 200);
  t.is((await send(plain.url, "POST", "/store", { body: pair(LIMIT, "é") })).status, 200, "bytes, not characters");
  const refused = await send(plain.url, "POST", "/store", { body: pair(LIMIT + 2, "é") });
  t.is(refused.status, 413);
  t.regex(refused.json.error, /"value" has 4096002 bytes; the limit is 4096000/);
  const lines = { body: JSON.stringify({ key: "k", value: "\n".repeat(LIMIT) }) };
  t.is((await send(plain.url, "POST", "/store", lines)).status, 200, "quotes and escapes do not count");
  for (const [type, body] of [
    ["text/plain", "x".repeat(LIMIT)],
    ["application/json", JSON.stringify("x".repeat(LIMIT))],
  ] as const) {
    t.is((await send(plain.url, "PUT", "/v1/kv/k", { body, headers: { "content-type": type } })).status, 200, type);
    t.is(
      (await send(plain.url, "PUT", "/v1/kv/k", { body: body.replace("x", "xx"), headers: { "content-type": type } })).status,
      413,
      type,
    );
  }
  const small = await startTestNode(t, { valueBytesMax: 10 });
  t.is((await send(small.url, "POST", "/store", { body: pair(10) })).status, 200);
  for (const path of ["/store", "/replicate"]) t.is((await send(small.url, "POST", path, { body: pair(11) })).status, 413, path);
  const array = await send(small.url, "POST", "/store", { body: `[{"key":"a","value":1},${pair(11)}]` });
  t.deepEqual([array.status, array.json.error], [413, 'pair 1: "value" has 11 bytes; the limit is 10 (its key is "k")']);
  t.is((await send(small.url, "GET", "/store/key?key=a")).status, 404, "nothing of an array is stored when one pair is refused");
  await t.throwsAsync(small.kv.write([{ key: "k", value: Buffer.from('"01234567890"') }]), {
    message: /11 bytes; the limit on this node is 10/,
  });
});

test("a key has 1 to 1,024 bytes, in a body and in a URL", async (t) => {
  const { url } = await startTestNode(t);
  for (const key of ["x", "x".repeat(1024), "é".repeat(512)]) {
    t.is((await send(url, "POST", "/store", { body: JSON.stringify({ key, value: 1 }) })).status, 200);
    t.is((await send(url, "GET", `/store/key?key=${encodeURIComponent(key)}`)).status, 200);
  }
  for (const key of ["x".repeat(1025), "é".repeat(513)]) {
    t.is((await send(url, "POST", "/store", { body: JSON.stringify({ key, value: 1 }) })).status, 413);
    t.is((await send(url, "GET", "/store/key", { body: JSON.stringify({ key }) })).status, 413);
    for (const method of ["GET", "DELETE"]) t.is((await send(url, method, `/store/key?key=${encodeURIComponent(key)}`)).status, 414);
  }
});

test("unusual keys work in a body; control characters in a URL are rejected", async (t) => {
  const { url } = await startTestNode(t);
  const odd = ["__proto__", "constructor", "toString", "hasOwnProperty", " ", "\u0000", "\u0001\n\u007f", "..", "/", "\u2028", "ÿ", "%00"];
  for (const key of odd) {
    t.is((await send(url, "POST", "/store", { body: JSON.stringify({ key, value: { [key]: key } }) })).status, 200, JSON.stringify(key));
  }
  for (const key of odd) {
    const inBody = await send(url, "GET", "/store/key", { body: JSON.stringify({ key }) });
    t.deepEqual(Object.entries(inBody.json.value), Object.entries(JSON.parse(JSON.stringify({ [key]: key }))));
    const inUrl = await send(url, "GET", `/store/key?key=${encodeURIComponent(key)}`);
    t.is(inUrl.status, /[\u0000-\u001f\u007f]/.test(key) ? 400 : 200, JSON.stringify(key));
  }
  const { json } = await send(url, "GET", "/store");
  t.deepEqual((json as { key: string }[]).map(({ key }) => key).sort(), [...odd].sort());
  for (const key of odd) t.is((await send(url, "DELETE", "/store/key", { body: JSON.stringify({ key }) })).status, 200);
  t.is((await send(url, "GET", "/store")).text, "[]\n");
});

test("a key or a property named __proto__ changes no prototype", async (t) => {
  // The node runs in this process. Code such as `byKey[key][name] = value` would give every object here the property.
  const { url } = await startTestNode(t);
  t.teardown(() => void Reflect.deleteProperty(Object.prototype, "polluted"));
  for (const [key, value] of [
    ["__proto__", '{"polluted":true}'],
    ["constructor", '{"prototype":{"polluted":true}}'],
    ["k", '{"__proto__":{"polluted":true}}'],
  ]) {
    t.is((await send(url, "POST", "/store", { body: `{"key":"${key}","value":${value}}` })).status, 200, key);
    const { text } = await send(url, "GET", `/store/key?key=${key}`);
    t.false("polluted" in {}, key);
    t.true(text.includes(`"value":${value}`), text);
  }
});

test("JSON may be 64 levels deep, without duplicate names or lone surrogates", async (t) => {
  const { url } = await startTestNode(t);
  const post = async (value: string): Promise<number> =>
    (await send(url, "POST", "/store", { body: `{"key":"k","value":${value}}` })).status;
  t.is(await post("[".repeat(64) + "]".repeat(64)), 200);
  t.is(await post("[".repeat(65) + "]".repeat(65)), 400);
  t.is(await post('{"a":'.repeat(65) + "1" + "}".repeat(65)), 400);
  for (const bad of [
    '{"a":1,"a":2}',
    '{"a":1,"\\u0061":2}',
    '{"__proto__":1,"__proto__":2}',
    '"\\ud800"',
    '"\\udc00\\ud800"',
    "01",
    "NaN",
  ]) {
    t.is(await post(bad), 400, bad);
  }
});

const BODIES: readonly (readonly [what: string, bytes: Uint8Array, error: RegExp])[] = [
  ["half of a character", Buffer.concat([Buffer.from('{"key":"'), Buffer.from([0xc3]), Buffer.from('","value":1}')]), /not valid UTF-8/],
  ["an overlong slash", Buffer.concat([Buffer.from('{"key":"'), Buffer.from([0xc0, 0xaf]), Buffer.from('"}')]), /not valid UTF-8/],
  ["a surrogate in UTF-8", Buffer.concat([Buffer.from('{"key":"'), Buffer.from([0xed, 0xa0, 0x80]), Buffer.from('"}')]), /not valid UTF-8/],
  ["UTF-16", Buffer.from('{"key":"k","value":1}', "utf16le"), /is UTF-16.*iconv/],
  ["UTF-16 with its mark", Buffer.from('\ufeff[{"key":"k","value":1}]', "utf16le"), /is UTF-16.*iconv/],
];

for (const [what, body, error] of BODIES) {
  test(`a body that is not strict UTF-8 is rejected, also for GET and DELETE: ${what}`, async (t) => {
    const { url } = await startTestNode(t);
    for (const [method, path] of [
      ["POST", "/store"],
      ["POST", "/replicate"],
      ["GET", "/store/key"],
      ["DELETE", "/store/key"],
    ] as const) {
      const answer = await send(url, method, path, { body });
      t.is(answer.status, 400, `${method} ${path}`);
      t.regex(answer.json.error, error);
    }
    t.is((await send(url, "GET", "/store")).text, "[]\n");
  });
}

test("a body in another charset or coding is 415", async (t) => {
  const { url } = await startTestNode(t);
  const body = '{"key":"k","value":1}';
  const post = (headers: Record<string, string>) => send(url, "POST", "/store", { body, headers });
  for (const type of ["application/json; charset=utf-16", 'text/plain;charset="iso-8859-1"']) {
    const answer = await post({ "content-type": type });
    t.is(answer.status, 415);
    t.regex(answer.json.error, /charset/);
  }
  for (const coding of ["gzip", "br", "deflate", "identity, gzip"]) t.is((await post({ "content-encoding": coding })).status, 415, coding);
  for (const type of ["application/json; charset=UTF-8", "text/plain; charset=utf8", "application/x-www-form-urlencoded"]) {
    t.is((await post({ "content-type": type, "content-encoding": "identity" })).status, 200, type);
  }
});

const ROUTES = [
  ["GET", "/ping"],
  ["GET", "/store"],
  ["GET", "/store/hash"],
  ["GET", "/store/key"],
  ["GET", "/status"],
  ["GET", "/livez"],
  ["GET", "/readyz"],
  ["GET", "/metrics"],
  ["POST", "/store"],
  ["POST", "/replicate"],
  ["POST", "/peer"],
  ["POST", "/repair"],
  ["DELETE", "/store/key"],
  ["POST", "/key"],
  ["GET", "/key/k"],
  ["DELETE", "/key/k"],
  ["GET", "/v1/kv"],
  ["GET", "/v1/kv/k"],
  ["PUT", "/v1/kv/k"],
  ["POST", "/v1/batch"],
  ["GET", "/none"],
] as const;

const URLS: readonly (readonly [what: string, query: string, status: number])[] = [
  ["invalid UTF-8", "?key=%ff", 400],
  ["half an escape", "?key=%2", 400],
  ["an escaped NUL", "?key=%00", 400],
  ["a parameter twice", "?key=a&key=b", 400],
  ["a raw character beyond ASCII", "?key=\xff", 400],
  ["8 KiB and more", `?key=${"x".repeat(8 * 1024)}`, 414],
];

for (const [what, query, status] of URLS) {
  test(`an ambiguous URL is rejected on every route: ${what}`, async (t) => {
    const { url } = await startTestNode(t);
    for (const [method, path] of ROUTES) {
      const { text } = await sendRaw(
        url,
        `${method} ${path}${query} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: 0\r\n\r\n`,
      );
      t.regex(text, new RegExp(`^HTTP/1\\.1 ${status} `), `${method} ${path}`);
      t.regex(text, /"(error|message|detail)":"/);
    }
  });
}

test("absolute-form URLs, as sent to proxies, reach the same routes", async (t) => {
  const { url } = await startTestNode(t);
  await send(url, "POST", "/store", { body: '{"key":"k","value":1}' });
  for (const target of ["http://a/store/key?key=k", "https://a:1/store/key?key=k"]) {
    const { text } = await sendRaw(url, `GET ${target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`);
    t.regex(text, /\{"value":1\}$/, target);
  }
  const { text } = await sendRaw(url, "OPTIONS * HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
  t.regex(text, /^HTTP\/1\.1 40[04] /);
});

test("oversized headers get 431, an oversized URL 414, and invalid HTTP 400, each with a reason", async (t) => {
  const { url } = await startTestNode(t);
  const answerTo = async (head: string): Promise<string> => (await sendRaw(url, head)).text;
  const error = /connection: close\r\n\r\n\{"error":"[^"]+"\}$/;
  const cookie = await answerTo(`GET /ping HTTP/1.1\r\nhost: localhost\r\ncookie: ${"x".repeat(20_000)}\r\n\r\n`);
  t.regex(cookie, /^HTTP\/1\.1 431 /);
  t.regex(cookie, error);
  const many = await answerTo(`GET /ping HTTP/1.1\r\nhost: localhost\r\n${"x-header: value\r\n".repeat(2_000)}\r\n`);
  t.regex(many, /^HTTP\/1\.1 431 /);
  const long = await answerTo(`GET /store/key?key=${"x".repeat(20_000)} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
  t.regex(long, /^HTTP\/1\.1 414 /);
  t.regex(long, error);
  const broken = await answerTo("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n");
  t.regex(broken, /^HTTP\/1\.1 400 /);
  t.regex(broken, error);
  const smuggled = await answerTo(
    "POST /store HTTP/1.1\r\nhost: localhost\r\ncontent-length: 5\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
  );
  t.regex(smuggled, /^HTTP\/1\.1 400 /);
  const { json } = await send(url, "GET", "/status");
  t.deepEqual(json.refused.requests, { "headers-too-large": 2, "url-too-long": 1, malformed: 2 });
});

test("a URL that is not encoded gets advice", async (t) => {
  const { url } = await startTestNode(t);
  for (const target of ["/store/key?key=café", "/v1/kv/日本", "/v1/kv/a b", "/store/key?key=a Hat", "/store/key?key=5%", "/v1/kv/caf%E9"]) {
    const { text } = await sendRaw(url, `GET ${target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`);
    t.regex(text, /^HTTP\/1\.1 400 .*encodeURIComponent/s, target);
  }
  t.notRegex((await sendRaw(url, "GET /ping HTTP/1.1\r\nbad header\r\n\r\n")).text, /encode/);
});

longTest("a GET with an unread body, oversized or chunked, gets its response and the connection is closed", async (t) => {
  const { url } = await startTestNode(t);
  t.is((await send(url, "GET", "/ping", { body: "x".repeat(100_000) })).text, '{"message":"pong"}');
  t.is((await send(url, "GET", "/store/hash", { body: "{" })).status, 200);
  const { text } = await sendRaw(url, "GET /ping HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\nffffff\r\nxxxx");
  t.regex(text, /^HTTP\/1\.1 200 /);
});

test("invalid bytes after a complete request do not replace its response", async (t) => {
  const { url, kv } = await startTestNode(t);
  const body = '{"key":"k","value":1}';
  const whole = `POST /store HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  for (const garbage of ["4\r\n{}\r\n", "GET /store/key?key=k HTTP/1.1\r\nBad Header\r\n\r\n"]) {
    const { text } = await sendRaw(url, whole + garbage);
    t.regex(text, /^HTTP\/1\.1 200 OK\r\n[^]*"stored":true/);
    t.is(text.match(/HTTP\/1\.1/g)!.length, 1, text);
  }
  // The body itself is invalid, so the request is incomplete and nothing is written.
  const chunked = "POST /store HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n";
  t.regex((await sendRaw(url, `${chunked}5\r\n{"key\r\nzz\r\n`)).text, /^HTTP\/1\.1 400 /);
  await sleep(20);
  t.is(kv.list({ prefix: "", limit: 10 }).entries.length, 1);
});

test("a Transfer-Encoding other than chunked, even an empty one, is rejected and the body is not parsed as a request", async (t) => {
  const { url, kv } = await startTestNode(t);
  for (const encoding of ["", " ", "gzip, chunked"]) {
    const head = `POST /v1/kv/n/increment HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: ${encoding}\r\n\r\n`;
    const { text } = await sendRaw(url, `${head}8\r\n{"by":7}\r\n0\r\n\r\n`);
    t.regex(text, /^HTTP\/1\.1 400 /, JSON.stringify(encoding));
    t.is(text.match(/HTTP\/1\.1 \d{3} /g)!.length, 1, text);
  }
  t.is(kv.get("n"), undefined);
});

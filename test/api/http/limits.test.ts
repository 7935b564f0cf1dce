/** The server's limits against clients that send too much, too slowly, or nothing. */
import test from "ava";
import { send, sendRaw } from "../../support/http.ts";
import { startTestNode } from "../../support/nodes.ts";

test("a body over the limit is rejected, also for GET, and the node keeps working", async (t) => {
  const { url } = await startTestNode(t);
  const body = `{"key":"k","value":"${"x".repeat(11 * 1024 * 1024)}"}`;
  for (const [method, path] of [
    ["POST", "/store"],
    ["GET", "/store/key"],
    ["POST", "/replicate"],
  ] as const) {
    const { status, json, headers } = await send(url, method, path, { body });
    t.is(status, 413);
    t.regex(json.error, /larger than 10485760 bytes/);
    t.is(headers.connection, "close");
  }
  t.is((await send(url, "GET", "/ping")).status, 200);
});

test("a value over the capacity of a key is rejected, whatever the configured value limit", async (t) => {
  await t.throwsAsync(startTestNode(t, { valueBytesMax: 8 * 1024 * 1024 + 1 }), { message: /from 1 to 8388608/ });
  const { url } = await startTestNode(t, { valueBytesMax: 8 * 1024 * 1024 });
  const { status, json } = await send(url, "POST", "/store", { body: `{"key":"k","value":"${"x".repeat(9 * 1024 * 1024)}"}` });
  t.is(status, 413);
  t.regex(json.error, /the limit is 8388608/);
});

test("a compressed body is rejected", async (t) => {
  const { url } = await startTestNode(t);
  const { status } = await send(url, "POST", "/store", { body: "x", headers: { "content-encoding": "gzip" } });
  t.is(status, 415);
});

test("connections with unfinished headers are closed by our limits, and not by the later ones of Node", async (t) => {
  const { url } = await startTestNode(t, { idleMs: 5_000 });
  const attacks = ["GET / HTTP/1.1\r\nhost: localhost\r\n", "GET /ping HT"];
  // The node's timers run in this process too, so they fire first however slow the machine is. Node's own limit is a minute.
  const tooLate = setTimeout(() => t.fail("a connection is still open"), 50_000);
  t.teardown(() => clearTimeout(tooLate));
  for (const { text } of await Promise.all(attacks.map((attack) => sendRaw(url, attack)))) {
    t.regex(text, /^$|^HTTP\/1\.1 408/);
  }
});

test("malformed requests get 400 without a stack trace", async (t) => {
  const { url } = await startTestNode(t);
  for (const head of ["NONSENSE\r\n\r\n", "GET / HTTP/1.1\r\n\r\n", "GET /a\\b HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n"]) {
    const { text } = await sendRaw(url, head);
    t.regex(text, /^HTTP\/1\.1 400/);
    t.notRegex(text, /at .*:\d+/);
  }
});

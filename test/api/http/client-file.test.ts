/** The files that a node serves to browsers: the client library and the page. test/gate/package.test.ts has the client's types. */
import { createHash } from "node:crypto";
import test from "ava";
import type * as client from "../../../lib/client/sdk/connect.ts";
import { startTestNode } from "../../support/nodes.ts";
import { including } from "../../support/explained.ts";

test("/client.js is a working module and can be revalidated with its ETag", async (t) => {
  const node = await startTestNode(t);
  const answer = await fetch(`${node.url}/client.js`);
  t.is(answer.headers.get("content-type"), "text/javascript; charset=utf-8");
  t.is(answer.headers.get("x-content-type-options"), "nosniff");
  t.is(answer.headers.get("cache-control"), "no-cache");
  const again = await fetch(`${node.url}/client.js`, { headers: { "if-none-match": answer.headers.get("etag")! } });
  t.deepEqual([again.status, await again.text()], [304, ""]);

  const text = await answer.text();
  t.notRegex(text, /\bimport\b\s*[{("']/, "it needs no other file");
  const { connect, ClientError } = (await import(`data:text/javascript,${encodeURIComponent(text)}`)) as typeof client;
  const store = connect(node.url);
  await store.put("a/1", { x: [1] });
  const mirror = store.mirror({ prefix: "a/" });
  await mirror.ready;
  t.deepEqual([...mirror], [["a/1", { x: [1] }]]);
  mirror.close();
  await t.throwsAsync(store.put("a/1", 1, { ifAbsent: true }), { instanceOf: ClientError, code: "condition-failed" });
});

test("GET / serves a self-contained page with a CSP to browsers, and example commands to other clients", async (t) => {
  const node = await startTestNode(t);
  const text = await (await fetch(node.url)).text();
  t.true(text.includes(`  curl ${node.url.replace("http://", "")}/store -d '{"key":"hello","value":"world"}'\n`), text);
  const headers = { accept: "text/html,application/xhtml+xml,*/*;q=0.8" };
  const page = await fetch(node.url, { headers });
  const html = await page.text();
  t.true(Buffer.byteLength(html) < 190_000, `it has ${Buffer.byteLength(html)} bytes`);
  t.notRegex(html, /(?:src|href)="?(?:https?:)?\/\//, "it loads nothing");
  t.regex(html, /preact [\d.]+\. Copyright[^]*Permission is hereby granted/);
  const [, script = ""] = /<script type="module">([^]*?)<\/script>/.exec(html) ?? [];
  const hash = createHash("sha256").update(script).digest("base64");
  t.true(...including(page.headers.get("content-security-policy")!, `default-src 'none'; script-src 'sha256-${hash}'; style-src 'sha256-`));
  const again = await fetch(node.url, { headers: { ...headers, "if-none-match": page.headers.get("etag")! } });
  t.deepEqual([again.status, await again.text()], [304, ""]);
});

/** In a real browser: an edit changes only what the user has changed, and never overwrites another's edit silently. */
import { createServer, request as forward } from "node:http";
import { gzipSync } from "node:zlib";
import test, { type ExecutionContext } from "ava";
import type { Page, Route } from "playwright-core";
import { connectLines } from "../../api/redis/resp-client.ts";
import { openPage } from "../../support/browser.ts";
import { startEtcd } from "../../support/etcd.ts";
import { send } from "../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { asks, change, memberRow, openKeys, submit } from "../open-keys.ts";
import { button, keyRow, openStage } from "../open-stage.ts";

const editor = (page: Page) => page.locator(".editor textarea");
const alert = (page: Page, text: string) => page.getByRole("alert").getByText(text).waitFor();
const editMember = (page: Page, text: string) => memberRow(page, text).getByRole("button", { name: "Edit" }).click();
const formClosed = (page: Page) => page.locator("form").waitFor({ state: "detached" });

const put = (node: TestNode, path: string, body: string, type = "application/json") =>
  send(node.url, "PUT", `/v1/kv/${path}`, { body, headers: { "content-type": type } });
const get = async (node: TestNode, key: string): Promise<string> => (await fetch(`${node.url}/v1/kv/${key}`)).text();

async function open(page: Page, key: string): Promise<void> {
  await page.goto(new URL(`#keys/${key}`, page.url()).href);
  await page.getByRole("heading", { name: key, exact: true }).waitFor();
}

async function secondTab(page: Page): Promise<Page> {
  const tab = await page.context().newPage();
  tab.setDefaultTimeout(PATIENCE_MS);
  await tab.goto(page.url());
  return tab;
}

/** Opens the editor of the whole value, and replaces a part of its text. */
async function edit(page: Page, part: string, by: string): Promise<void> {
  await page.locator("button.edit").click();
  await editor(page).fill((await editor(page).inputValue()).replace(part, by));
}

async function save(page: Page, name = "Save"): Promise<void> {
  await button(page, name).click();
  await formClosed(page);
}

const VALUES = {
  string: '{"n":77}',
  counter: "77",
  hash: '{"n":77}',
  set: "[77]",
  zset: '{"n":77}',
  list: "[77]",
  stream: '[{"id":"1-0","fields":["n",77]}]',
};

/** Two tabs edit a key of each type, first as a whole and then in its table. The key's deadline never moves. */
async function checkTwoTabs(t: ExecutionContext, node: TestNode, first: Page, types: readonly string[], prefix = ""): Promise<void> {
  const redis = await connectLines(t, node.port);
  const second = await secondTab(first);
  for (const [type, value] of Object.entries(VALUES).filter(([one]) => types.includes(one))) {
    const key = prefix + type;
    const holds = async (number: string) => t.is(await get(node, key), value.replace("77", number), type);
    t.is((await put(node, `${key}?type=${type}&ttl=5000`, value)).status, 200);
    const deadline = await redis(`PEXPIRETIME ${key}`);
    for (const tab of [first, second]) await open(tab, key);
    await edit(first, "77", "11");
    await edit(second, "77", "22");
    await save(first);
    await button(second, "Save").click();
    await alert(second, "another client changed this key. Its new value is shown");
    await holds("11");
    await save(second);
    await holds("22");

    if (["hash", "set", "zset", "list"].includes(type)) {
      const texts = (number: string) => (type === "set" || type === "list" ? [number] : ["n", number]);
      await editMember(second, "22");
      await change(first, "22", texts("33"));
      const question = type === "set" ? /has been removed/ : /has changed this \w+ to "33"/;
      await asks(second, () => submit(second, texts("44")), question);
      await holds("33");
      await asks(second, () => submit(second, []), question, "accept");
      await formClosed(second);
      await holds(type === "set" ? "33,44" : "44");
    }
    t.is(await redis(`PEXPIRETIME ${key}`), deadline, type);
  }
}

test.serial("of two tabs that edit a key of any type, the second is asked, and the deadline stays", async (t) => {
  const { page, faults, node } = await openKeys(t, []);
  await checkTwoTabs(t, node, page, Object.keys(VALUES));
  t.deepEqual(faults, []);
});

test.serial("so it is with agreed keys", async (t) => {
  const etcd = await startEtcd();
  t.teardown(() => etcd.stop());
  const options = { agree: { endpoints: [etcd.url] }, merge: [{ prefix: "a:", policy: "agreed" }] } as const;
  const { page, faults, node } = await openKeys(t, [], "#keys", options);
  await until("etcd is reached", async () => (await put(node, "a:ready", "1")).status === 200, [node]);
  await checkTwoTabs(t, node, page, ["string", "counter", "hash", "set"], "a:");
  t.deepEqual(faults, []);
});

test.serial("so it is behind a proxy that compresses, changes ETags and adds a path", async (t) => {
  const node = await startTestNode(t);
  const proxy = createServer((incoming, outgoing) => {
    const { method, url = "" } = incoming;
    const headers = { ...incoming.headers, "accept-encoding": "identity" };
    const upstream = forward(node.url + url.slice("/kv".length), { method, headers }, (reply) => {
      const { "content-length": _, etag, ...others } = reply.headers;
      outgoing.writeHead(reply.statusCode!, {
        ...others,
        "content-encoding": "gzip",
        ...(etag && { etag: `W/${etag.slice(0, -1)}-gzip"` }),
      });
      void reply.toArray().then((chunks: Buffer[]) => outgoing.end(gzipSync(Buffer.concat(chunks))));
    });
    incoming.pipe(upstream.on("error", () => outgoing.destroy()));
  });
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  t.teardown(() => proxy.close());
  const { page, faults } = await openPage(t, `http://localhost:${(proxy.address() as { readonly port: number }).port}/kv/#keys`);
  await checkTwoTabs(t, node, page, ["string", "list"]);
  t.deepEqual(faults, []);
});

test.serial("the page asks before it renames a changed member, or saves one that is gone or has got a TTL", async (t) => {
  const { page, faults, redis } = await openKeys(t, ["HSET h a 1 b 2 c 3", "ZADD z 1 a", "RPUSH l a b"], "#keys/h");
  await editMember(page, "a");
  await redis("HSET h a theirs");
  await asks(page, () => submit(page, ["renamed"]), /changed this field to "theirs"/);
  await redis("HDEL h a");
  await asks(page, () => submit(page, ["a", "mine"]), /has been removed/);
  t.is(await redis("HMGET h a renamed"), "[nil $ nil $]");
  await button(page, "Cancel").click();

  await editMember(page, "b");
  await redis("HEXPIRE h 5000 FIELDS 1 b");
  const deadline = await redis("HPEXPIRETIME h FIELDS 1 b");
  await asks(page, () => submit(page, ["b", "mine"]), /now expires in 83 min/, "accept");
  await formClosed(page);
  t.deepEqual([await redis("HGET h b"), await redis("HPEXPIRETIME h FIELDS 1 b")], ["$mine", deadline]);
  await change(page, "mine", ["moved"]);
  t.regex(await redis("HTTL h FIELDS 1 moved"), /^\[:(?:5000|4\d{3})\]$/);
  const movedDeadline = await redis("HPEXPIRETIME h FIELDS 1 moved");
  await asks(page, () => edit(page, "3", "4"), /loses its TTL/, "accept");
  await save(page);
  t.deepEqual([await redis("HGET h c"), await redis("HPEXPIRETIME h FIELDS 1 moved")], ["$4", movedDeadline]);

  await open(page, "z");
  await editMember(page, "a");
  await redis("ZADD z 5 a");
  await asks(page, () => submit(page, ["renamed"]), /changed this member to "5"/);
  await button(page, "Cancel").click();

  await open(page, "l");
  await editMember(page, "a");
  await redis("LPOP l");
  await asks(page, () => submit(page, ["mine"]), /has been removed/, "accept");
  await formClosed(page);
  t.is(await redis("LRANGE l 0 -1"), "[$b $mine]");
  t.deepEqual(faults, []);
});

test.serial("a write that comes between the page's check and its request is not overwritten", async (t) => {
  const { page, faults, redis } = await openKeys(t, ["HSET h a 1"], "#keys/h");
  await page.route("**/v1/collections/h", async (route) => {
    await redis("HINCRBY h a 1");
    await route.continue();
  });
  await editMember(page, "a");
  await submit(page, ["a", "mine"]);
  await alert(page, "nothing was written");
  t.deepEqual([await redis("HGET h a"), await page.getByRole("textbox", { name: "Value" }).inputValue()], ["$2", "mine"]);
  await button(page, "Cancel").click();
  await memberRow(page, "2").getByRole("button", { name: "Remove" }).click();
  await button(page, "Really?").click();
  await memberRow(page, "3").waitFor();
  t.deepEqual(faults, []);
});

test.serial("a member keeps its JSON type", async (t) => {
  const { page, faults, node } = await openKeys(t, []);
  await put(node, "h?type=hash", '{"a":true,"b":{"x":1},"c":12345678901234567890,"d":"10115"}');
  await open(page, "h");
  await editMember(page, "b");
  await submit(page, ["b", '{"x":']);
  await alert(page, "not JSON");
  await button(page, "Cancel").click();
  for (const texts of Object.entries({ a: "false", b: '{ "x": 2.0 }', c: "12345678901234567891", d: "10117" }))
    await change(page, texts[0], texts);
  t.is(await get(node, "h"), '{"a":false,"b":{"x":2.0},"c":12345678901234567891,"d":"10117"}');
  for (const type of ["list", "set"]) {
    await put(node, `${type}?type=${type}`, '[{"x":1},"10115"]');
    await open(page, type);
    await change(page, '{"x":1}', ['{"x":2}']);
    await change(page, "10115", ["10117"]);
    t.is(await get(node, type), '[{"x":2},"10117"]');
  }
  t.deepEqual(faults, []);
});

test.serial("the bytes that the user has not touched stay", async (t) => {
  const { page, faults, node } = await openKeys(t, []);
  const values = [
    ["application/json", '{"a":"old word","b":[1.0,1e3,"\\u00e9"]}'],
    ["application/json", ' {"a" : "old",\r\n\t"b":1}\n'],
    ["text/plain", "\uFEFFone\r\ntwo\nold\rfour\r\n"],
  ] as const;
  for (const [at, [type, text]] of values.entries()) {
    await put(node, `k${at}`, text, type);
    await open(page, `k${at}`);
    await edit(page, "old", "new");
    await save(page);
    t.is(Buffer.from(node.kv.get(`k${at}`)!.value).toString(), text.replace("old", "new"));
  }
  await button(page, "Edit").click();
  for (const key of ["Control+Home", "End", "Enter", "x", "Control+End", "Backspace"]) await editor(page).press(key);
  await save(page);
  t.is(Buffer.from(node.kv.get("k2")!.value).toString(), "\uFEFFone\r\nx\ntwo\nnew\rfour");
  t.deepEqual(faults, []);
});

test.serial("a draft survives another client's TTL or deletion, and the page says which it was", async (t) => {
  const { page, faults, redis } = await openKeys(t, ["SET k old", "HSET h a 1"], "#keys/k");
  await edit(page, "old", "mine");
  await redis("EXPIRE k 5000");
  const deadline = await redis("PEXPIRETIME k");
  await button(page, "Save").click();
  await alert(page, "changed this key's TTL");
  await save(page);
  t.deepEqual([await redis("GET k"), await redis("PEXPIRETIME k")], ["$mine", deadline]);

  await edit(page, "mine", "again");
  await redis("DEL k");
  await button(page, "Save").click();
  await alert(page, "this key has been deleted");
  await save(page, "Create it again");
  t.is(await redis("GET k"), "$again");

  await open(page, "h");
  await editMember(page, "a");
  await page.getByRole("textbox", { name: "Value" }).fill("draft");
  await redis("DEL h");
  await page.getByText("This key does not exist").waitFor();
  await asks(page, () => submit(page, []), /has been deleted.*Create it again/, "accept");
  await formClosed(page);
  t.is(await redis("HGET h a"), "$draft");
  t.deepEqual(faults, []);
});

test.serial("a double click is one action, and so is a second click while the reply is slow", async (t) => {
  const { page, faults, redis } = await openKeys(t, ["RPUSH l a", "SET k old"], "#keys/l");
  const writes: Route[] = [];
  await page.route(/v1\/(?:kv|collections)\/\w(?:\?|$)/, (route) =>
    route.request().method() === "GET" ? route.continue() : void writes.push(route),
  );
  const clickThrice = async (name: string, count: number): Promise<void> => {
    await button(page, name).dblclick();
    await until("the request is held", () => writes.length >= count);
    await button(page, name).click();
    await writes[count - 1]!.continue();
    await formClosed(page);
  };
  await button(page, "New element").click();
  await page.locator(".member-form textarea").fill("b");
  await clickThrice("Add", 1);
  await open(page, "k");
  await button(page, "Delete").dblclick();
  await button(page, "Really delete it?").waitFor();
  await edit(page, "old", "new");
  await clickThrice("Save", 2);
  await page.locator("pre", { hasText: "new" }).waitFor();
  t.deepEqual([writes.length, await redis("LRANGE l 0 -1"), await page.getByRole("alert").count()], [2, "[$a $b]", 0]);

  // With a fast reply, the second click must not confirm the overwriting.
  await page.unrouteAll();
  await edit(page, "new", "mine");
  await redis("SET k theirs");
  await button(page, "Save").click();
  await alert(page, "another client changed this key");
  await button(page, "Save").dispatchEvent("click", { detail: 2 });
  t.true(await editor(page).isEditable());
  t.is(await redis("GET k"), "$theirs");
  t.deepEqual(faults, []);
});

test.serial("a key and its table recover after a failed read, although the data has not changed", async (t) => {
  const { page, faults } = await openKeys(t, ["HSET h a 1", "HSET i b 2"]);
  for (const [key, field, failing] of [
    ["h", "a", /collections\/h/],
    ["i", "b", /collections\/i\?limit=50/],
  ] as const) {
    await page.route(failing, (route) => route.abort("connectionrefused"));
    await keyRow(page, key).click();
    await alert(page, "the node is not responding");
    await page.unrouteAll();
    await memberRow(page, field).waitFor();
    t.is(await page.getByRole("alert").count(), 0);
  }
  t.deepEqual(faults, []);
});

test.serial("a key that is opened while its node is stopped appears when the node is back", async (t) => {
  const options = { folder: await temporaryFolder(t) };
  const { page, node } = await openKeys(t, ["SET k kept"], "#keys", options);
  await keyRow(page, "k").waitFor();
  await node.stop();
  await keyRow(page, "k").click();
  await page.locator(".detail").getByRole("alert").waitFor();
  await startTestNode(t, { ...options, port: node.port });
  await page.locator("pre", { hasText: "kept" }).waitFor();
  t.is(await page.locator(".detail").getByRole("alert").count(), 0);
});

test.serial("settings and the search stay with another node, and the forms say what is true", async (t) => {
  const { page, faults } = await openStage(t, 2, {}, async (nodes) => void (await put(nodes[0]!, "k", "1")));
  await page.getByRole("link", { name: "Keys" }).click();
  await page.getByRole("link", { name: "New" }).click();
  await page.getByLabel("Key", { exact: true }).fill("k");
  await editor(page).fill("2");
  await button(page, "Write").click();
  await alert(page, "this key already exists. Choose another name");
  await asks(page, () => page.getByLabel("Database").selectOption("3"), /unsaved/);
  t.is(await page.getByLabel("Database").inputValue(), "0");

  for (const name of ["Dark", "Larger, for a projector"]) await button(page, name).click();
  await page.getByLabel("Search the keys").fill("k");
  await asks(page, () => page.getByRole("combobox", { name: "Node", exact: true }).selectOption("node2"), /unsaved/, "accept");
  await until("node2 has answered", async () => (await page.title()).startsWith("node2"));
  t.deepEqual([await page.locator("html.dark.large").count(), await page.getByLabel("Search the keys").inputValue()], [1, "k"]);
  t.is(await editor(page).inputValue(), "");
  t.deepEqual(faults, []);
});

test.serial("Ctrl+Enter checks a TTL as the button does, and a refusal of the page needs no operator", async (t) => {
  const { page, faults, redis, holds } = await openKeys(t, ["SET k old EX 9000"], "#keys/k");
  const saved: string[] = [];
  page.on("request", (request) => request.method() === "PUT" && saved.push(new URL(request.url()).searchParams.get("ttl") ?? "none"));
  await button(page, "Edit").click();
  await editor(page).fill("new");
  for (const seconds of ["0", "-5", "99999999999"]) {
    await page.getByLabel("Expires after").fill(seconds);
    await editor(page).press("Control+Enter");
  }
  await alert(page, "at most a hundred years");
  t.deepEqual([saved, await redis("GET k")], [["99999999999"], "$old"]);
  await page.getByLabel("Expires after").fill("");
  await editor(page).press("Control+Enter");
  await holds("TTL k", ":-1");
  await page.locator(".editor").waitFor({ state: "detached" });
  await page.getByRole("link", { name: "Run" }).click();
  await page.getByRole("region", { name: "Needs attention" }).getByText("No problems found.").waitFor();
  t.deepEqual(faults, []);
});

test.serial("the page says that an element may be stored when its reply is lost", async (t) => {
  const { page, redis } = await openKeys(t, ["RPUSH l a"], "#keys/l");
  await button(page, "New element").click();
  await page.route(/collections\/l/, async (route) => {
    if (route.request().method() === "GET") return route.continue();
    await route.fetch();
    await route.abort("connectionreset");
  });
  await submit(page, ["b"]);
  await alert(page, "The change may be stored");
  t.is(await redis("LLEN l"), ":2");
});

test.serial("a reload keeps the node, the theme and the search", async (t) => {
  const { page, faults } = await openStage(t, 2);
  await page.getByRole("link", { name: "Keys" }).click();
  await page.getByRole("combobox", { name: "Node", exact: true }).selectOption("node2");
  await page.getByLabel("Search the keys").fill("user");
  await button(page, "Dark").click();
  await page.reload();
  await until("node2 has answered", async () => (await page.title()).startsWith("node2"));
  await page.locator("html.dark").waitFor();
  t.deepEqual([await page.getByLabel("Search the keys").inputValue(), faults], ["user", []]);
});

/** Types, databases and members in the Keys view, in a real browser. A Redis client writes the data and checks the edits. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import test from "ava";
import type { Route } from "playwright-core";
import { connectLines, connectResp } from "../../api/redis/resp-client.ts";
import { openProxy } from "../../support/proxy.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { freePorts } from "../../support/ports.ts";
import { add, asks, change, memberRow, openKeys, remove, submit, untilListed } from "../open-keys.ts";
import { button, keyRow } from "../open-stage.ts";
import { findVisualFaults } from "../visual-faults.ts";
import { someOf } from "../../support/explained.ts";

const HTML = "<img/src=x/onerror=alert(1)>";

test.serial("one member of each type is added, changed and removed, and members stay text", async (t) => {
  const lines = ["SELECT 3", `HSET h a 1 b ${HTML}`, "HEXPIRE h 5000 FIELDS 1 a", "RPUSH l a b a", "SADD s a b", "ZADD z 1 a 2 b"];
  const { page, faults, redis, holds } = await openKeys(t, [...lines, "XADD x 1-0 f v", "EXPIRE z 5000"], "#keys@3/h");
  await memberRow(page, HTML).waitFor();
  t.is(await page.locator("main img").count(), 0);
  await add(page, "field", ["c", "two\nlines"]);
  await change(page, "a", ["a", "9"]);
  await remove(page, "b");
  t.is(await redis("HMGET h a b c"), "[$9 nil $ $two\nlines]");
  t.regex(await redis("HTTL h FIELDS 1 a"), /^\[:(?:5000|4\d{3})\]$/);

  await keyRow(page, "l").click();
  await add(page, "element", ["last"]);
  await button(page, "New element").click();
  await page.getByLabel("at the head").check();
  await submit(page, ["first"]);
  await memberRow(page, "first").waitFor();
  await change(page, "b", ["middle"]);
  await remove(page, "last");
  t.is(await redis("LRANGE l 0 -1"), "[$first $a $middle $a]");

  await keyRow(page, "s").click();
  await page.locator(".head", { hasText: "set" }).waitFor();
  await change(page, "a", ["renamed"]);
  await remove(page, "b");
  t.is(await redis("SMEMBERS s"), "[$renamed]");

  await keyRow(page, "x").click();
  await button(page, "New record").click();
  await button(page, "Another field").click();
  await submit(page, ["g", "1", "g", "2"]);
  await memberRow(page, "g: 1, g: 2").waitFor();
  await remove(page, "1-0");
  t.regex(await redis("XRANGE x - +"), /^\[\[\$\d+-0 \[\$g \$1 \$g \$2\]\]\]$/);

  await keyRow(page, "z").click();
  await add(page, "member", ["c", "-inf"]);
  await memberRow(page, "a").getByRole("button", { name: "Edit" }).click();
  await submit(page, ["a", "many"]);
  await page.getByRole("alert").waitFor();
  await page.getByRole("textbox", { name: "Score" }).fill("2.5");
  t.deepEqual(await findVisualFaults(page), []);
  await promisify(execFile)("sh", ["-c", (await page.locator(".member-form code").textContent())!]);
  await holds("ZRANGE z 0 -1 WITHSCORES", "[$c $-inf $b $2 $a $2.5]");
  await memberRow(page, "2.5").waitFor();
  t.regex(await redis("TTL z"), /^:(?:5000|4\d{3})$/);
  t.deepEqual([await redis("SELECT 0"), await redis("DBSIZE")], ["+OK", ":0"]);
  t.deepEqual(faults, []);
});

test.serial("an edit keeps line ends and binary names", async (t) => {
  const { page, faults, node } = await openKeys(t, [], "#keys/h");
  const url = `${node.url}/v1/collections/h`;
  const name = "\uFDD0base64:/wA=";
  await fetch(url, { method: "POST", body: JSON.stringify({ type: "hash", set: [{ name, value: "a\r\nb" }] }) });
  await memberRow(page, "‹base64› /wA=").getByRole("button", { name: "Edit" }).click();
  // The form takes the focus when it opens.
  await page.locator(".member-form textarea:focus").waitFor();
  await page.getByRole("textbox", { name: "Value" }).press("Control+Home");
  await page.keyboard.type("xy");
  await button(page, "Save").click();
  await page.locator(".member-form").waitFor({ state: "detached" });
  t.like(await (await fetch(url)).json(), { count: 1, members: [{ name, value: "xya\r\nb" }] });
  t.deepEqual(faults, []);
});

test.serial("a stream with a consumer group lists its records, and an edit keeps the group", async (t) => {
  const lines = ["XADD s 1 f a", "XGROUP CREATE s g 0", "XREADGROUP GROUP g ann STREAMS s >"];
  const { page, faults, redis } = await openKeys(t, lines);
  await keyRow(page, "s").click();
  await memberRow(page, "1-0").waitFor();
  t.deepEqual(await page.getByRole("group", { name: "Consumer groups" }).locator("td").allTextContents(), ["g", "1", "1", "0", "1-0"]);
  await button(page, "Edit as JSON").click();
  const editor = page.getByRole("textbox", { name: "Value" });
  await until("the editor has the group", async () => (await editor.inputValue()).includes("deliveries"));
  await editor.fill((await editor.inputValue()).replace("[", '[{"id":"2-0","fields":["f","b"]},'));
  await button(page, "Save").click();
  await memberRow(page, "2-0").waitFor();
  t.deepEqual([await redis("XLEN s"), await redis("XPENDING s g"), faults], [":2", "[:1 $1-0 $1-0 [[$ann $1]]]", []]);
});

test.serial("each type can be created, and an edit never changes a type", async (t) => {
  const { page, faults, redis } = await openKeys(t, ["SELECT 2"], "#keys@2");
  await page.getByRole("link", { name: "New" }).click();
  await page.getByLabel("Key", { exact: true }).fill("..");
  await page.getByRole("textbox", { name: "Value" }).fill("1");
  await button(page, "Write").click();
  await page.getByRole("alert").getByText("A URL cannot name").waitFor();
  // Another type replaces the typed value.
  page.once("dialog", (dialog) => void dialog.accept());
  for (const type of ["counter", "hash", "list", "set", "stream", "zset"]) {
    await page.getByRole("link", { name: "New" }).click();
    await page.getByLabel("Key", { exact: true }).fill(type);
    await page.getByRole("region", { name: "New key" }).getByRole("combobox", { name: "Type" }).selectOption(type);
    await button(page, "Write").click();
    await keyRow(page, type).locator(`.tag:text-is("${type}")`).waitFor();
    await page.locator(`.head .type:text-is("${type}")`).waitFor();
    t.is(await redis(`TYPE ${type}`), type === "counter" ? "+string" : `+${type}`);
  }

  await button(page, "Edit as JSON").click();
  await page.getByRole("textbox", { name: "Value" }).fill('{"member":"quoted"}');
  await button(page, "Save").click();
  await page.getByRole("alert").waitFor();
  t.is(await redis("ZSCORE zset member"), "$1.5");
  await page.getByRole("textbox", { name: "Value" }).fill('{"member":2}');
  await button(page, "Save").click();
  await memberRow(page, "2").waitFor();
  t.is(await redis("ZSCORE zset member"), "$2");

  await button(page, "Edit as JSON").click();
  await button(page, "Save").waitFor();
  await redis("SET zset theirs");
  for (let saves = 0; saves < 2; saves++) {
    const answered = page.waitForResponse((response) => response.request().method() === "PUT");
    await button(page, "Save").click();
    t.false((await answered).ok());
    await page.getByRole("alert").waitFor();
  }
  t.is(await redis("GET zset"), "$theirs");
  t.deepEqual(faults, []);
});

test.serial("replacing values of two types keeps the type that is shown", async (t) => {
  const ports = await freePorts(2);
  const proxies = await Promise.all(ports.map((port) => openProxy(t, port)));
  for (const proxy of proxies) proxy.begin({ kind: "refuse" });
  const peers = proxies.map(({ url }) => url);
  const optionsOf = (at: number) => ({ port: ports[at]!, address: peers[at]!, peers, timeoutMs: 60_000 });
  const { page, faults, redis, holds, node } = await openKeys(t, ["ZADD z 1 a"], "#keys/z", optionsOf(0));
  const other = await startTestNode(t, optionsOf(1));
  const otherRedis = await connectLines(t, other.port);
  t.is(await otherRedis("RPUSH z b"), ":1");
  for (const proxy of proxies) proxy.end();
  await until("both values are shown", () => page.locator(".siblings").isVisible(), [node, other]);
  await button(page, "Replace all with a new value").click();
  await page.getByRole("textbox", { name: "Value" }).fill('{"a":"quoted"}');
  await button(page, "Replace all").click();
  await page.getByRole("alert").waitFor();
  t.is(await redis("TYPE z"), "+zset");
  await page.getByRole("textbox", { name: "Value" }).fill('{"c":3}');
  await button(page, "Replace all").click();
  await holds("ZRANGE z 0 -1", "[$c]");
  await memberRow(page, "c").waitFor();
  t.deepEqual(faults, []);
});

test.serial("keys are found by database, pattern and type, and conflicts in every database", async (t) => {
  const filler = Array.from({ length: 2_500 }, (_, at) => `many:${at} 1`).join(" ");
  const lines = [`MSET ${filler}`, "SET user:1:name ada", "SADD user:1:tags a", "SADD user:2:tags b", "SELECT 3", "SET seat free"];
  const { page, faults, redis, node } = await openKeys(t, lines);
  await page.getByText("2,503 keys in database 0, 2,504 in all").waitFor();
  await page.getByLabel("Search the keys").fill("*:1:*");
  await untilListed(page, ["user:1:name", "user:1:tags"]);
  for (const line of ["SELECT 0", "DEL user:1:name", "SET a:1:new 1"]) await redis(line);
  await untilListed(page, ["a:1:new", "user:1:tags"]);
  await page.getByLabel("Search the keys").fill("2:tag");
  await untilListed(page, ["user:2:tags"]);
  await redis("MSET odd[1] 1 odd1 1");
  await page.getByLabel("Search the keys").fill("odd[1]");
  await untilListed(page, ["odd[1]"]);
  await page.getByLabel("Search the keys").fill("");
  await page.getByLabel("Only this type").selectOption("set");
  await untilListed(page, ["user:1:tags", "user:2:tags"]);
  await page.getByLabel("Only this type").selectOption("all types");
  await page.getByLabel("Database").selectOption("db 3 (1)");
  await untilListed(page, ["seat"]);

  const url = `${node.url}/v1/kv/seat?db=3`;
  const token = (await fetch(url)).headers.get("concord-token")!;
  for (const body of ["ada", "ben"]) await fetch(url, { method: "PUT", headers: { "concord-token": token }, body });
  // Every poll misses the conflict, as when it is resolved to the value that the last poll saw.
  const json: unknown = await (await fetch(`${node.url}/status`)).json();
  await page.route("**/status", (route) => route.fulfill({ json }));
  await page.reload();
  await page.getByRole("link", { name: "Run" }).click();
  await page.getByRole("link", { name: "Resolve" }).click();
  await keyRow(page, "seat").getByText("db 3").click();
  await page.getByRole("region", { name: "History" }).waitFor();
  await page.getByRole("listitem").filter({ hasText: "ada" }).getByRole("button", { name: "Keep this one" }).click();
  await page.getByText("No matching keys.").waitFor();
  t.deepEqual([await redis("GET seat"), await redis("SELECT 3"), await redis("GET seat")], ["nil $", "+OK", "$ada"]);
  t.deepEqual(faults, []);
});

test.serial("a large collection is paged and searched, and never read whole", async (t) => {
  const { page, faults, node } = await openKeys(t, []);
  const paths: string[] = [];
  page.on("request", (request) => void paths.push(new URL(request.url()).pathname));
  const send = await connectResp(t, node.port);
  await send("RPUSH", "jobs", ...Array.from({ length: 3_000 }, (_, at) => `job${at}`));
  await keyRow(page, "jobs").click();
  await page.getByText("1–50 of 3,000").waitFor();
  await button(page, "Next").click();
  await page.getByText("51–100 of 3,000").waitFor();
  t.is(await memberRow(page, "job50").locator(".index").textContent(), "50");
  await change(page, "job60", ["changed"]);
  await memberRow(page, "changed").waitFor();
  await button(page, "Previous").click();
  await memberRow(page, "job0").waitFor();
  await page.getByLabel("last first").check();
  t.is(await memberRow(page, "job2999").locator(".index").textContent(), "2999");
  t.is(await page.locator(".members tbody tr").count(), 50);
  await page.getByLabel("Search the elements").fill("hang");
  await page.getByText("1–1 of the matches").waitFor();
  await memberRow(page, "changed").waitFor();
  await page.getByLabel("Search the elements").fill("job*");
  await page.getByText("1–50 of the matches").waitFor();

  // The search takes two requests, and the second one is held.
  const held: Route[] = [];
  await page.route(/match=.*cursor=/, (route) => void held.push(route));
  await page.getByLabel("Search the elements").fill("*999");
  await page.getByText("Searching … 2,000 elements examined").waitFor();
  t.deepEqual(await page.locator(".members .mono").allTextContents(), ["job2999", "job1999"]);
  await until("the search goes on", () => held.length > 0);
  await held[0]!.continue();
  await page.getByText("1–3 of the matches").waitFor();
  t.deepEqual(await page.locator(".members .mono").allTextContents(), ["job2999", "job1999", "job999"]);
  t.false(...someOf(paths, (path) => path === "/v1/read" || path.startsWith("/v1/kv/")));
  t.is(await button(page, "Edit as JSON").count(), 0);
  t.deepEqual(faults, []);
});

test.serial("a binary key is listed and edited under its spelling", async (t) => {
  const { page, faults, holds } = await openKeys(t, ["HSET \xff\\ a 1", "SET text 1"]);
  const name = "\\xff\\x5c";
  await untilListed(page, ["text", name]);
  await page.locator(".row").last().click();
  await page.reload();
  await add(page, "field", ["b", "2"]);
  await holds("HGET \xff\\ b", "$2");
  t.deepEqual(faults, []);
});

test.serial("a HyperLogLog, a bitmap and JSON are readable, and a folder of one key shows that key", async (t) => {
  const lines = ["PFADD seen a b c", "SETBIT bits 7 1", "SETBIT bits 100 1", 'SET json {"a":[1.0,2]}', "SADD only:this:one a"];
  const { page, faults } = await openKeys(t, lines, "#keys/seen");
  await page.getByText("about 3 distinct elements").waitFor();
  await keyRow(page, "bits").click();
  await page.locator("details", { hasText: "2 of 104 bits set" }).getByText("7, 100").waitFor();
  await keyRow(page, "json").click();
  await page.getByText('{ "a": [1.0, 2] }').waitFor();
  await keyRow(page, "only:this:one").getByText("set").click();
  await memberRow(page, "a").waitFor();
  t.deepEqual(faults, []);
});

test.serial("the page asks before it loses another field, a newer value, a field's TTL or typed text", async (t) => {
  const { page, faults, redis, holds } = await openKeys(t, ["HSET h a 1 b[0] 2", "HEXPIRE h 5000 FIELDS 1 a", "SET other 1"], "#keys/h");
  await asks(page, () => button(page, "Edit as JSON").click(), /loses its TTL/);
  await memberRow(page, "a").getByRole("button", { name: "Edit" }).click();
  t.is(await page.locator("textarea:focus").inputValue(), "1");
  await asks(page, () => submit(page, ["b[0]", "mine"]), /already exists, with "2"/);
  await asks(page, () => keyRow(page, "other").click(), /unsaved/);
  await asks(page, () => button(page, "New field").click(), /unsaved/);
  await redis("HSET h a theirs");
  await asks(page, () => submit(page, ["a"]), /changed this field to "theirs"/);
  await asks(page, () => submit(page, ["b[0]"]), /already exists, with "2".*\n.*to "theirs"/, "accept");
  await holds("HGETALL h", "[$b[0] $mine]");
  t.regex(page.url(), /#keys\/h$/);
  t.deepEqual(faults, []);
});

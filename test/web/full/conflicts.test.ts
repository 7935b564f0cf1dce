/** In a real browser: the page shows a conflict only where a read hides a value, and a choice keeps every merged edit. */
import test, { type ExecutionContext } from "ava";
import type { Page } from "playwright-core";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { openPage } from "../../support/browser.ts";
import { send } from "../../support/http.ts";
import { haveSameData, startProxiedCluster, until, type TestNode } from "../../support/nodes.ts";
import { openProxy } from "../../support/proxy.ts";
import { change, untilListed } from "../open-keys.ts";
import { button, keyRow } from "../open-stage.ts";

type Work = readonly (string | ((node: TestNode) => Promise<unknown>))[];

/** Two sites have the result of `before`, and then each does its work during a network split. The page shows the first site. */
async function afterSplit(t: ExecutionContext, before: Work, work: readonly [Work, Work], options: Partial<ServeOptions> = {}) {
  const nodes = await startProxiedCluster(
    t,
    2,
    (port) => openProxy(t, port),
    () => options,
  );
  const clients = await Promise.all(nodes.map(({ port }) => connectLines(t, port)));
  const run = async (steps: Work, at: number): Promise<void> => {
    for (const step of steps) {
      if (typeof step === "string") t.notRegex(await clients[at]!(step), /^-/, step);
      else await step(nodes[at]!);
    }
  };
  const agree = () => until("the sites agree", () => haveSameData(nodes), nodes);
  await run(before, 0);
  await agree();
  for (const { proxy } of nodes) proxy.begin({ kind: "refuse" });
  for (const [at, steps] of work.entries()) await run(steps, at);
  for (const { proxy } of nodes) proxy.end();
  await agree();
  const conflicts = async (): Promise<string[]> =>
    ((await send(nodes[0]!.url, "GET", "/v1/conflicts")).json.conflicts as { key: string }[]).map(({ key }) => key);
  return { node: nodes[0]!, redis: clients[0]!, conflicts, ...(await openPage(t, `${nodes[0]!.url}/#keys`)) };
}

const keepButton = (page: Page, text: string) =>
  page.locator(".siblings li").filter({ hasText: text }).getByRole("button", { name: "Keep this one" });
const named = (page: Page, names: string) => page.getByText(`Written concurrently: ${names}.`).waitFor();
const resolved = (page: Page) => page.locator(".siblings").waitFor({ state: "detached" });

test.serial(
  "a contested field is named, outlasts other edits, and a choice keeps the merged ones. A counter has no conflict",
  async (t) => {
    const { page, faults, redis, conflicts } = await afterSplit(
      t,
      ["HSET order address old state new note none", "EXPIRE order 5000", "SET stock 100", "SADD tags a"],
      [
        ["HSET order address Elm state packed", "DECRBY stock 30", "SADD tags b"],
        ["HSET order address Oak paid yes", "DECRBY stock 5", "SADD tags c"],
      ],
    );
    const deadline = await redis("PEXPIRETIME order");
    await keyRow(page, "stock").click();
    await page.locator("pre", { hasText: "65" }).waitFor();
    t.is(await page.locator(".siblings, .detail .several").count(), 0);
    await button(page, "Edit").waitFor();
    await page.getByLabel("only keys with several values").check();
    await untilListed(page, ["order"]);

    await keyRow(page, "order").click();
    await named(page, "address");
    await change(page, "none", ["note", "fragile"]);
    await button(page, "Edit as JSON").click();
    const editor = page.locator(".editor textarea");
    await editor.fill((await editor.inputValue()).replace("packed", "sent"));
    await button(page, "Save").click();
    await page.locator(".siblings li").filter({ hasText: "sent" }).nth(1).waitFor();
    t.deepEqual(await conflicts(), ["order"]);

    // The choice is made on a page that has not seen this write yet.
    await page.route("**/v1/kv/order?*", async (route) => {
      await redis("HSET order late 1");
      await route.continue();
    });
    await keepButton(page, "Elm").dblclick();
    await resolved(page);
    t.is(await redis("HMGET order address state note paid late"), "[$Elm $sent $fragile $yes $1]");
    t.deepEqual([await conflicts(), await redis("PEXPIRETIME order"), await redis("GET stock")], [[], deadline, "$65"]);
    t.deepEqual(faults, []);
  },
);

test.serial("the visible value can be chosen too, also of a score and of a record under the rule fields", async (t) => {
  const put = (body: string) => (node: TestNode) =>
    send(node.url, "PUT", "/v1/kv/user", { body, headers: { "content-type": "application/json" } });
  const { page, faults, node, conflicts } = await afterSplit(
    t,
    ["ZADD scores 1 ann 1 bob", put('{"city":"old","n":1.0}')],
    [
      ["ZADD scores 17 ann 2 bob", put('{"city":"Rome","n":1.0,"vip":true}')],
      ["ZADD scores 18 ann", put('{"city":"Oslo","n":1.0}')],
    ],
    { merge: [{ prefix: "user", policy: "fields" }] },
  );
  for (const [key, name] of Object.entries({ scores: "ann", user: "city" })) {
    const shown = (await send(node.url, "GET", `/v1/kv/${key}`)).json;
    await keyRow(page, key).click();
    await named(page, name);
    await button(page, "Keep this one").first().click();
    await resolved(page);
    t.deepEqual((await send(node.url, "GET", `/v1/kv/${key}`)).json, shown);
  }
  t.deepEqual([await conflicts(), faults], [[], []]);
});

test.serial("a conflict in a large hash is named, and resolved without its other members. A deletion takes all values", async (t) => {
  const fields = (count: number, bytes: number): string =>
    Array.from({ length: count }, (_, at) => `f${at} ${"v".repeat(bytes)}`).join(" ");
  const work = (value: string): Work => ["heavy", "long", "unwanted"].map((key) => `HSET ${key} a ${value}`);
  const before = [`HSET heavy ${fields(300, 1_000)}`, `HSET long ${fields(1_500, 1)}`];
  const { page, faults, redis, conflicts } = await afterSplit(t, before, [work("Elm"), work("Oak")]);
  await keyRow(page, "heavy").click();
  await named(page, "a");
  await page.getByText("Only the contested members are shown.").waitFor();
  await keepButton(page, "Elm").click();
  await resolved(page);
  t.deepEqual([await redis("HGET heavy a"), await redis("HLEN heavy")], ["$Elm", ":301"]);

  await keyRow(page, "long").click();
  await page.getByText("too large to compare here").waitFor();
  await named(page, "a");
  await change(page, "a", []);

  await keyRow(page, "unwanted").click();
  await keepButton(page, "Elm").waitFor();
  await button(page, "Delete").click();
  await button(page, "Really delete it?").click();
  await page.getByText("This key does not exist").waitFor();
  t.deepEqual([await conflicts(), await redis("HLEN long"), faults], [[], ":1501", []]);
});

test.serial("each value of a conflict shows its own deadline", async (t) => {
  const { page, faults, redis } = await afterSplit(t, [], [["SET k brief EX 9000"], ["SET k lasting"]]);
  await keyRow(page, "k").click();
  await page.locator(".siblings li", { hasText: "lasting" }).getByText("never expires").waitFor();
  await page
    .locator(".siblings li", { hasText: "brief" })
    .getByText(/^2 h.* left$/)
    .waitFor();
  await keepButton(page, "brief").click();
  await resolved(page);
  t.regex(await redis("TTL k"), /^:(?:9000|8\d{3})$/);
  t.deepEqual(faults, []);
});

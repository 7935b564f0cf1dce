/** The page for a ring and for agreed keys, in a real browser and with nodes in this process. */
import { join } from "node:path";
import test from "ava";
import type { Page } from "playwright-core";
import { send } from "../../support/http.ts";
import { until } from "../../support/nodes.ts";
import { RING, ringReport, settled, writeAtHolders } from "../../support/rings.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { needTool } from "../../torture/tools.ts";
import { findCovered } from "../covered.ts";
import { button, keyRow, openStage, PHONE, showLatest } from "../open-stage.ts";
import { including } from "../../support/explained.ts";

const headline = (page: Page) => page.locator(".say p").first().innerText();

test.serial("a ring: a key goes to its holders, and partitions travel to an added node", async (t) => {
  const { page, faults, nodes } = await openStage(t, 5, { ...RING, copies: 3, partitions: 16 }, (all) => settled(all));
  await showLatest(page, '.strip[aria-label$=" ready"]', 5, nodes);
  await writeAtHolders(nodes, ["apple"], "7");
  await showLatest(page, '.node:has-text("apple")', 3, nodes);
  await showLatest(page, ".message.data", 2);
  const holders = await page.locator('.node:has-text("apple") h2').allTextContents();
  t.regex(await page.locator(".say").innerText(), new RegExp(`writes apple = 7[^]*partition \\d+, held by ${holders.join(".*")}\\.`));
  t.is(await page.locator(".link.equal").count(), 10, "nodes with other partitions do not differ");
  t.deepEqual(await findCovered(page, true), []);

  await writeAtHolders(
    nodes,
    Array.from({ length: 40 }, (_, i) => `key${i}`),
    "1",
  );
  await button(page, "Add a node").click();
  await until("the sixth node", () => nodes.length === 6, nodes);
  await settled(nodes);
  await showLatest(page, '.strip[aria-label="Partitions: 8 ready"]', 6, nodes);
  const { nodes: reported } = await ringReport(nodes[0]!);
  const held = reported.toSorted((a, b) => a.name.localeCompare(b.name)).map(({ keysHere }) => String(keysHere));
  t.deepEqual(await page.locator(".ring text:first-of-type").allTextContents(), held);

  const story: string[] = [];
  for (let text = await headline(page); text !== "node6 is added."; text = await headline(page)) {
    story.unshift(text);
    if (/travel|drop/.test(text)) t.true((await page.locator(".message:visible").count()) > 0, text);
    t.is(await page.locator(".node .gone").count(), 0, "a key that moves is not shown as deleted");
    t.deepEqual(await findCovered(page, true), [], text);
    await button(page, "One step back").click();
  }
  t.regex(story.join("\n"), /node6 gets 8 partitions to hold[^]* to node6\.[^]* drops? /);

  await page.getByLabel("At", { exact: true }).selectOption("at node6");
  t.true(...including(await page.locator(".curl code").innerText(), String(nodes[5]!.port)));
  await page.setViewportSize(PHONE);
  t.deepEqual(await findCovered(page, false), [], "a phone");
  await page.getByRole("link", { name: "Run" }).click();
  await page.locator(".verdict", { hasText: "All six nodes are up. The copies of each partition hold the same data." }).waitFor();
  t.deepEqual(faults, []);
});

test.serial("zones: each node shows its zone, and the Run view what the loss of a zone would take out", async (t) => {
  const optionsOf = (name: string) => ({ ...RING, copies: 2, partitions: 16, zone: name === "node1" ? "east" : "west", timeoutMs: 5_000 });
  const { page, faults, nodes } = await openStage(t, 2, optionsOf, (all) => settled(all));
  await showLatest(page, ".node .zone", 2, nodes);
  t.deepEqual(await page.locator(".node .zone").allTextContents(), ["east", "west"]);
  await page.getByRole("link", { name: "Run" }).click();
  const losses = page.getByRole("region", { name: "Zones" }).locator("td:last-child");
  const areShown = (texts: string) => async () => (await losses.allTextContents()).join() === texts;
  await until("no zone is needed", areShown("no partition,no partition"), nodes);
  await nodes[1]!.stop();
  await until("east is needed", areShown("16 of 16 partitions: 0-15,no partition"), nodes.slice(0, 1));
  t.deepEqual(await page.getByRole("region", { name: "Nodes" }).locator(".zone").allTextContents(), ["east", "west"]);
  t.deepEqual(faults, []);
});

test.serial("a primary: its mark follows a handover, and the captions name forwarding and the second copy", async (t) => {
  const { page, faults, nodes } = await openStage(t, 3, { primary: true, failoverMs: 60_000 });
  const marked = () => page.locator(".node:has(.tag.leader) h2").innerText();
  await showLatest(page, '.tag.leader:text-is("primary")', 1, nodes);
  const first = await marked();
  const { name, url } = nodes.find((node) => node.name !== first)!;
  await until("the handover", async () => (await send(url, "POST", `/v1/primary?to=${name}`)).status === 200, nodes);
  await showLatest(page, `.node[aria-label="${name}"] .tag.leader`, 1, nodes);
  await showLatest(page, ".tag.leader", 1, nodes);
  t.is(await headline(page), `${name} becomes the primary.`);
  t.deepEqual(await findCovered(page, true), []);

  await page.getByRole("link", { name: "Run" }).click();
  await page.locator(".verdict", { hasText: `The primary is ${name}, with a second copy on ` }).waitFor();
  t.is(await page.locator("tr:has(.tag.leader) strong").innerText(), name);

  await page.getByRole("link", { name: "See" }).click();
  const captionOf = async (key: string, at: string): Promise<string> => {
    await send(at, "PUT", `/v1/kv/${key}`, { body: "1" });
    await showLatest(page, `.node:has-text("${key}")`, 3, nodes);
    // A repair may follow the write.
    while (!(await headline(page)).includes(`writes ${key}`)) await button(page, "One step back").click();
    return page.locator(".say p").last().innerText();
  };
  const follower = nodes.find((node) => node.name === first)!;
  t.regex(await captionOf("far", follower.url), new RegExp(`${first} forwarded it to the primary. The reply waits until a second node`));
  t.regex(await captionOf("near", url), /^The write's ID is \w+\. The reply waits/);
  t.deepEqual(faults, []);
});

test.serial("voters: the page shows which of them count, and a node without a majority", async (t) => {
  const [home, voters] = [await temporaryFolder(t), ["node1", "node2", "node3"]];
  const { page, faults, nodes } = await openStage(t, 3, (name) => ({ voters, folder: join(home, name) }));
  const card = page.getByRole("region", { name: "Voters" });
  const shows = (text: RegExp) => until(String(text), async () => text.test((await card.allInnerTexts()).join()), nodes);
  await page.getByRole("link", { name: "Run" }).click();
  await shows(/3 of 3 voters are reachable and up to date, so 1 more may fail/);
  await nodes[2]!.stop();
  await shows(/no more may fail[^]*node2\s+counts\s+node3\s+out of reach/);
  await nodes[1]!.stop();
  await page.locator("tr", { hasText: "node1" }).getByText("refuses requests").waitFor();
  t.regex(
    await page.locator(".verdict").innerText(),
    /1 of 3 voters is reachable and up to date, but a majority needs 2\. node1 refuses requests\./,
  );
  await page.getByRole("link", { name: "See" }).click();
  await showLatest(page, '.node[aria-label="node1"] .tag:text-is("no majority")', 1, nodes.slice(0, 1));
  t.deepEqual(faults, []);
  await button(page, "Write").click();
  await page.locator(".say", { hasText: /^node1 did not acknowledge the write.*majority/ }).waitFor();
});

test.serial("agreed keys: the leader and the keys are marked, and the loss of the majority shows", async (t) => {
  needTool("etcd");
  const { page, faults, nodes } = await openStage(t, 3, { agree: { port: 0 }, merge: [{ prefix: "lock:", policy: "agreed" }] }, (all) =>
    until("three voters", async () => (await send(all[0]!.url, "GET", "/status")).json.agreement?.voters === 3, all),
  );
  await until(
    "the write",
    async () =>
      (await send(nodes[0]!.url, "PUT", "/v1/kv/lock:a", { body: "1", headers: { "content-type": "application/json" } })).status === 200,
    nodes,
  );
  await showLatest(page, '.node li:has(.agreed):has-text("lock:a")', 3, nodes);
  await showLatest(page, ".tag.leader", 1, nodes);
  await showLatest(page, '.legend li:has-text("needs a majority: 2 of 3")', 1, nodes);
  t.deepEqual(await findCovered(page, true), []);

  const leader = () => page.locator(".node:has(.tag.leader) h2").innerText();
  const first = await leader();
  await button(page, `Stop ${first}`).click();
  const running = nodes.filter(({ name }) => name !== first);
  await showLatest(page, `.node:not([aria-label="${first}"]) .tag.leader`, 1, running);
  const second = await leader();
  await button(page, `Stop ${second}`).click();
  const last = running.filter(({ name }) => name !== second);
  await showLatest(page, '.tag:has-text("no majority")', 1, last);
  await showLatest(page, ".tag.leader", 0, last);
  t.deepEqual(await findCovered(page, true), []);

  await last[0]!.kv.write([{ key: "ordinary", value: Buffer.from("1") }]);
  await page.getByRole("link", { name: "Keys" }).click();
  await page.getByRole("combobox", { name: "Node", exact: true }).selectOption(last[0]!.name);
  await keyRow(page, "ordinary").waitFor();
  t.regex(await page.locator(".note").innerText(), /^Only ordinary keys are listed.*2 of 3/);
  t.is(await page.getByRole("alert").count(), 0);
  t.deepEqual(faults, []);
});

/** The See view on a projector and on a phone, in a real browser and with nodes in this process. */
import { join } from "node:path";
import test from "ava";
import { inDatabase } from "../../../lib/core/data/reserved-keys.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { findCovered } from "../covered.ts";
import { button, LAPTOP, openStage, PHONE, showLatest, SMALL } from "../open-stage.ts";
import { findMislabelled } from "../visual-faults.ts";
import { compared } from "../../support/explained.ts";

/** Stops the messages' animation at a fraction of its duration, and returns their positions. */
const freezeAt = (share: number): string => `[...document.querySelectorAll(".message.data")].map((message) => {
  message.style.animationPlayState = "paused";
  for (const animation of message.getAnimations()) animation.currentTime = ${share} * animation.effect.getTiming().duration;
  const { x, y } = message.getBoundingClientRect();
  return { x, y };
})`;

for (const count of [3, 5, 7]) {
  test.serial(`with ${count} nodes, everything fits a projector, and no control or message is covered`, async (t) => {
    const { page, faults, nodes } = await openStage(t, count);
    const { kv } = nodes[0]!;
    await button(page, "Write").click();
    await showLatest(page, ".message.data:visible", count - 1);
    t.deepEqual(await findCovered(page, true), [], "a write");

    const value = Buffer.from('"a value that is too long for a card"');
    const { token } = kv.get("apple")!;
    await kv.write(Array.from({ length: 10 }, (_, i) => ({ key: `a-key-with-a-long-name-${i}`, value })));
    await showLatest(page, '.node:has-text("more keys")', count);
    for (const text of ["8", "9"]) await kv.write([{ key: "apple", value: Buffer.from(text), token }]);
    await showLatest(page, ".node .conflict", count);
    t.deepEqual(await findCovered(page, true), [], "a conflict among eleven keys");

    await button(page, "Isolate node1").click();
    await showLatest(page, ".link.cut .cross", count - 1);
    t.is(await page.locator(".say p").first().textContent(), "node1 is cut off from all other nodes.");
    t.deepEqual(await page.locator(".node.cut-off h2").allTextContents(), ["node1"]);
    await page.getByLabel("Quiz").check();
    await button(page, "Stop node2").click();
    await button(page, "Only at the leader").click();
    t.deepEqual(await findCovered(page, true), [], "an isolated node and a question");

    await page.reload();
    await page.setViewportSize(PHONE);
    await button(page, "Rejoin node1").click();
    await showLatest(page, ".link.cut", 0);
    await button(page, "Write").click();
    await showLatest(page, ".message.data", count - 1);
    t.deepEqual(await findCovered(page, false), [], "a phone");
    const formEnd = await page.evaluate<number>('document.querySelector(".write").getBoundingClientRect().bottom + scrollY');
    t.true(formEnd < PHONE.height, "the form and the links are on the first screen");
    t.deepEqual(faults, []);
  });
}

/** The values of conflicts that an ellipsis shortens. */
const SHORTENED = `[...document.querySelectorAll(".conflict .text")].filter((text) => text.scrollWidth > text.clientWidth).length`;

for (const count of [3, 5]) {
  test.serial(`with ${count} nodes on disk, a small window shows both values of a conflict, and the nodes in the Run view`, async (t) => {
    const folder = await temporaryFolder(t);
    const { page, faults, nodes } = await openStage(t, count, (name) => ({ folder: join(folder, name) }));
    const { kv } = nodes[0]!;
    await kv.write(["nick:star", "a", "b", "c", "d", "e", "f", "g", "h"].map((key) => ({ key, value: Buffer.from("1") })));
    const { token } = kv.get("nick:star")!;
    for (const text of ['"ada"', '"ben"']) await kv.write([{ key: "nick:star", value: Buffer.from(text), token }]);
    await showLatest(page, ".node .conflict .text", 2 * count, nodes);
    for (const size of [SMALL, LAPTOP]) {
      await page.setViewportSize(size);
      t.deepEqual(await findCovered(page, true), []);
      t.is(await page.evaluate<number>(SHORTENED), 0);
    }
    t.true((await page.locator(".node").first().locator("li p").count()) > 3, "a card uses the height that the window has");

    await kv.write([{ key: "nick:star", value: undefined }]);
    await page.getByRole("link", { name: "Run" }).click();
    await page
      .locator(".disk")
      .nth(count - 1)
      .waitFor();
    for (const size of [SMALL, LAPTOP]) {
      await page.setViewportSize(size);
      const { y, height } = (await page.getByRole("region", { name: "Nodes" }).getByRole("table").boundingBox())!;
      // Findings depend on this machine's disk, so their height does not count.
      const findings = (await page.locator(".findings").boundingBox())!;
      t.true(...compared(y + height - findings.height, "<", size.height));
    }
    t.deepEqual(faults, []);
  });
}

test.serial("a write travels far, and covers nothing on its way", async (t) => {
  const { page, faults } = await openStage(t, 3);
  await button(page, "Write").click();
  await showLatest(page, ".message.data", 2);
  await page.evaluate(freezeAt(0));
  await page.emulateMedia({ reducedMotion: "no-preference" });
  const positions: { readonly x: number }[][] = [];
  for (const share of [0.3, 0.5, 0.7, 0.99]) {
    positions.push(await page.evaluate(freezeAt(share)));
    const covered = await findCovered(page, true);
    // The acknowledgements are invisible until the write has arrived.
    t.deepEqual(
      covered.filter((fault) => !fault.includes("✓")),
      [],
      `at ${share}`,
    );
  }
  for (const at of [0, 1]) t.true(...compared(positions.at(-1)![at]!.x - positions[0]![at]!.x, ">", 250));
  t.deepEqual(faults, []);
});

test.serial("links that have no button of their own are cut by a click or from a list", async (t) => {
  const { page, faults, ports, cuts, supervisor } = await openStage(t, 4);
  await page.getByLabel("Links of").selectOption("node4");
  t.deepEqual(await findMislabelled(page), []);
  await button(page, "Cut 2").click();
  await button(page, "Join 2").waitFor();
  t.deepEqual([cuts.get("node4"), cuts.get("node2")], [[ports[1]], [ports[3]]]);
  const { x, y, width, height } = (await page.locator(".link.cut").boundingBox())!;
  await page.mouse.click(x + width / 2, y + height / 2);
  await button(page, "Cut 2").waitFor();
  t.deepEqual([cuts.get("node4"), cuts.get("node2")], [[], []]);

  // Overflow the step history. The view jumps to the end and continues step by step from there.
  const toggleLink = (times: number): void => {
    for (let i = 0; i < times; i++) void supervisor.setWire("node1-node2", i % 2 === 0 ? "cut" : "join");
  };
  toggleLink(600);
  await page.locator('input[max="499"]').waitFor();
  await button(page, "Replay").waitFor();
  toggleLink(4);
  await button(page, "Pause").waitFor();
  t.deepEqual(faults, []);
});

test.serial("among many long names, a card shows the latest change and the conflict, and the past is never called live", async (t) => {
  const key = inDatabase(3, "seat");
  const { page, faults, nodes, supervisor } = await openStage(t, 2, {}, async ([first]) => {
    await first!.kv.write(
      Array.from({ length: 30 }, (_, i) => ({ key: `cache:product:${100 + i}:details:en-GB`, value: Buffer.from("1") })),
    );
    for (const text of ["1", "2"]) await first!.kv.write([{ key, value: Buffer.from(text), beside: true }]);
  });
  const [card, header] = [page.getByRole("region", { name: "node1" }), page.locator("h1")];
  const redis = await connectLines(t, nodes[0]!.port);
  for (const line of ["SELECT 3", "SET \xffid 7"]) await redis(line);
  await showLatest(page, '.node .new:has-text("xffid")', 2);
  t.is(await page.locator(".say p").first().innerText(), "node1 writes \\xffid (db 3) = 7.");
  const names = await card.locator(".key").allTextContents();
  t.deepEqual(names.slice(0, 3), ["\\xffid (db 3)", "seat (db 3)", "cache:p…duct:100:deta…"]);
  t.deepEqual(await findCovered(page, true), []);
  await header.getByText("live").waitFor();

  await button(page, "One step back").click();
  await supervisor.do("node1", "stop");
  await card.getByText("now stopped").waitFor();
  await header.getByText("2 steps behind").waitFor();
  await page.getByRole("link", { name: "Run" }).click();
  await page.getByText("Requests to node2").waitFor();
  t.regex(await header.innerText(), /instead of node1/);
  t.deepEqual(faults, []);
});

/** The Run view of a hub and of a spoke, in a real browser. */
import test from "ava";
import type { Page } from "playwright-core";
import { openPage } from "../../support/browser.ts";
import { allAlive, createStar } from "../../support/star.ts";
import { waitFor } from "../../support/wait.ts";

async function rowsOf(page: Page): Promise<string> {
  const rows = await page.getByRole("region", { name: "Nodes" }).locator("tbody tr").allInnerTexts();
  return rows.map((row) => row.replaceAll(/\s+/g, " ")).join("\n");
}

test("spokes are shown in order and as concord members shows them, and a lost hub is one problem", async (t) => {
  const { hubs, spokes, nodes } = await createStar(t, { spokes: 3, timeout: 30 });
  const [hub, shop] = [hubs[0]!, spokes[0]!];
  for (const node of [hub, ...spokes.toReversed()]) await node.start();
  await allAlive(nodes);
  const { page, faults } = await openPage(t, `${hub.url}`);
  const shows = (rows: RegExp) => waitFor(String(rows), async () => rows.test(await rowsOf(page)), { nodes });
  await shows(/^hub1 .*\nshop1 .* spoke in sync up .*\nshop2 .* in sync .*\nshop3 .* in sync .*$/);
  await spokes[2]!.end("SIGKILL");
  await shows(/shop3 .* last in sync .* ago down/);
  await page.getByText(/^shop3 was last in contact at/).waitFor();

  await page.goto(`${shop.url}`);
  await shows(/^shop1 .*\nhub1 .*\nshop2 .* up via hub1 /);
  t.deepEqual(faults, []);
  await hub.end("SIGKILL");
  await page.getByText(/^Nothing is known about shop\d and shop\d$/).waitFor();
  t.is(await page.getByText(/^shop\d (?:was last|has been)/).count(), 0);
});

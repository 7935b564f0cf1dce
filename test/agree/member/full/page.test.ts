/** The etcd group in the Run view of a real browser, and in `concord status`. */
import test from "ava";
import { renderStatus } from "../../../../cmd/commands/status.ts";
import type { NodeReport } from "../../../../lib/client/sdk/client.ts";
import { openPage } from "../../../support/browser.ts";
import { startCluster, startTestNode, until } from "../../../support/nodes.ts";
import { needTool } from "../../../torture/tools.ts";
import { findVisualFaults } from "../../../web/visual-faults.ts";

needTool("etcd");

test("the page and the status show members, leader and majority, and the remedy for its loss", async (t) => {
  const nodes = await startCluster(t, 2, { agree: { port: 0 } });
  const [first, second] = [nodes[0]!, nodes[1]!];
  const status = async () => (await (await fetch(`${first.url}/status`)).json()) as NodeReport;
  const isWhole = ({ agreement }: NodeReport) => agreement?.hasMajority === true && agreement.voters === 2;
  await until("a group of two", async () => isWhole(await status()), nodes);
  const { page, faults } = await openPage(t, first.url);
  const card = page.getByRole("region", { name: "Agreed keys" });
  await card.getByText(/2 of 2 voting members are up, a majority is 2, and the leader is localhost:\d+\./).waitFor();
  await page.getByText("The etcd group has two members").waitFor();

  await second.stop();
  const why = `2 of 2 etcd members must be up, and ${second.name} is missing`;
  await until("the loss of the majority", async () => (await status()).agreement?.why === why, [first]);
  await card.getByText(`Agreed keys are unavailable: ${why}.`).waitFor();
  await page.getByText(/restart one surviving voter with --agree-recover=\w+/).waitFor();
  t.deepEqual([await findVisualFaults(page), faults], [[], []]);
  const text = renderStatus(await status(), Date.now(), { write: () => true });
  t.regex(text, new RegExp(`^${second.name} +https://127.0.0.1:\\d+ +voter +down$`, "m"));
});

test("the Keys view lists, edits and deletes an agreed key, and follows its changes", async (t) => {
  const node = await startTestNode(t, { agree: { port: 0 }, merge: [{ prefix: "lock", policy: "agreed" }] });
  await until("a write", async () => (await node.command("SET locked 41")) === "OK", [node]);
  const { page, faults } = await openPage(t, `${node.url}/#keys`);
  const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const shows = (hasText: RegExp) => page.locator("pre", { hasText }).waitFor();
  await page.getByRole("treeitem", { name: "locked" }).click();
  await press("+1");
  await shows(/^42$/);
  await node.command("INCR locked");
  await shows(/^43$/);
  await press("Edit");
  await page.getByRole("textbox", { name: "Value" }).fill("7");
  await press("Save");
  await shows(/^7$/);
  t.is(await node.command("GET locked"), '"7"');
  await press("Delete");
  await press("Really delete it?");
  await page.getByRole("treeitem", { name: "locked" }).waitFor({ state: "detached" });
  t.deepEqual([await node.command("EXISTS locked"), faults], ["(integer) 0", []]);
});

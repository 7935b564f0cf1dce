/** In a real browser: the Run view names a node that hangs, although no ping has timed out. */
import test from "ava";
import { openPage } from "../../support/browser.ts";
import { startProxiedCluster } from "../../support/nodes.ts";
import { openProxy } from "../../support/proxy.ts";
import { openStage } from "../open-stage.ts";

test.serial("a peer that hangs is named, and so is the page's own node", async (t) => {
  const options = (at: number) => ({ name: `node${at + 1}`, timeoutMs: 600_000 });
  const [first, second] = await startProxiedCluster(t, 2, (port) => openProxy(t, port), options);
  const { page, faults } = await openPage(t, `${first!.url}/#run`);
  const verdict = page.locator(".verdict");
  await verdict.getByText("Both nodes are up.").waitFor();
  second!.proxy.begin({ kind: "silent" });
  await verdict.getByText("node2 is not responding. Only node1 is up.").waitFor();

  // No request ends, so only the page's own patience can change the verdict.
  const failed: string[] = [];
  page.on("requestfailed", (request) => failed.push(request.url()));
  await page.clock.install();
  await page.route(/status|cluster/, () => undefined);
  await page.waitForRequest(/status/);
  await page.clock.pauseAt((await page.evaluate<number>("Date.now()")) + 5_000);
  await verdict.getByText("node1 no longer reports.").waitFor();
  await page.getByRole("link", { name: "Ask node2" }).waitFor();
  t.deepEqual([failed, faults], [[], []]);
});

for (const how of ["hangs", "answers 503"])
  test.serial(`the page of a cluster leaves a node that ${how}, and notices its return`, async (t) => {
    const { page, faults } = await openStage(t, 2);
    await page.getByRole("link", { name: "Run" }).click();
    await page.getByText("Requests to node1").waitFor();
    await page.route("**/node1/**", (route) => (how === "hangs" ? undefined : route.fulfill({ status: 503 })));
    await page.getByText("Requests to node2").waitFor();
    const note = page.getByText("instead of node1");
    await note.waitFor();
    await page.unrouteAll({ behavior: "ignoreErrors" });
    await note.waitFor({ state: "detached" });
    t.deepEqual(faults, []);
  });

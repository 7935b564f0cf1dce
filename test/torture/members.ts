/**
 * Nine nodes, each in its own network namespace, connected by one bridge. All join through one seed. Then two are partitioned, one changes
 * its address, one leaves, and one is unplugged.
 *
 * Run `npm run build` first. Requires Linux with `ip`, `unshare` and `nsenter`, but no privileges: the namespaces belong to a temporary
 * user namespace.
 */
import { isInsideNamespace, NET, restartInNamespace, Site, type Machine } from "./site.ts";

const NODES = 9;

export async function run(from: number, count: number, log: (line: string) => void): Promise<{ readonly kept: boolean }> {
  if (!isInsideNamespace()) return restartInNamespace();
  for (let round = from; round < from + count; round++) {
    const site = await Site.open(NODES);
    try {
      await play(site, (line) => log(`round ${round}: ${line}`));
    } catch (error) {
      log(`round ${round}: BROKEN: ${(error as Error).message}`);
      for (const machine of site.machines) log(`${machine.name}: ${machine.lines.slice(-8).join("\n  ")}`);
      return { kept: false };
    } finally {
      await site.close();
    }
  }
  return { kept: true };
}

async function play(site: Site, log: (line: string) => void): Promise<void> {
  const [first, ...others] = site.machines as [Machine, ...Machine[]];
  first.start(["--peers="]);
  await site.until("the first node responds", () => first.members());
  for (const machine of others) machine.start([`--join=http://${first.address}:8001`]);
  const beganMs = performance.now();
  await site.until("all nodes know each other", () => site.allKnow(NODES));
  log(`nine nodes know each other ${seconds(beganMs)} s after their start; each was given one seed`);

  const [third, fifth] = [site.machines[2]!, site.machines[4]!];
  site.partition(third, fifth);
  await site.until(
    "the two nodes report each other as down",
    async () => (await third.stateOf(fifth)) === "down" && (await fifth.stateOf(third)) === "down",
  );
  const writtenMs = performance.now();
  await third.put("from-three", "3");
  await site.until("a write arrives through other nodes", () => fifth.get("from-three"));
  log(`two partitioned nodes: a write arrived through other nodes after ${seconds(writtenMs)} s`);
  site.join(third, fifth);
  await site.until("the two nodes reconnect", () => site.allKnow(NODES));

  const last = site.machines.at(-1)!;
  const id = (await first.members())!.find(({ name }) => name === last.name)!.id;
  await last.stop();
  last.move(`${NET}.99`);
  const movedMs = performance.now();
  last.start([`--join=http://${third.address}:8001`]);
  await site.until("all nodes know the moved node", () => site.allKnow(NODES));
  if ((await first.members())!.find(({ name }) => name === last.name)!.id !== id)
    throw new Error("the moved node has a different member id");
  log(`a node at a new address is the same member, known to all ${seconds(movedMs)} s after its start`);

  const [leaving, off] = [site.machines[6]!, site.machines[7]!];
  await leaving.put("only-here", "7");
  if ((await fetch(`http://${first.address}:8001/v1/members/leave?name=${leaving.name}`, { method: "POST" })).status > 202)
    throw new Error("the leave request failed");
  if ((await leaving.ended) !== 0) throw new Error("the leaving node did not exit with code 0");
  await site.until("the leaving node is removed", () => site.allKnow(NODES - 1, [leaving]));
  off.unplug();
  await site.until("the unplugged node is down", async () => (await first.stateOf(off)) === "down");
  await fetch(`http://${first.address}:8001/v1/members/forget?name=${off.name}`, { method: "POST" });
  await site.until("the unplugged node is removed", () => site.allKnow(NODES - 2, [leaving, off]));
  await site.until("all nodes have the data of the node that left", async () => {
    const found = await Promise.all(
      site.machines.filter((machine) => machine !== leaving && machine !== off).map((machine) => machine.get("only-here")),
    );
    return found.every(Boolean);
  });
  log("one node has left and one was forgotten; the other seven have all the data");
}

function seconds(sinceMs: number): string {
  return ((performance.now() - sinceMs) / 1_000).toFixed(1);
}

/** Checks reads from several nodes: the result must include everything that this many nodes held when the read started. */
import { ConcordError } from "../../core/errors.ts";
import { keyToBytes } from "../../core/data/layout.ts";
import type { Machine } from "../world/machine.ts";
import { read, watchDamage } from "./reading.ts";
import { quorumMax, watchQuorum } from "../world/quorum.ts";
import type { World } from "../world/world.ts";

const EXPECTED: ReadonlySet<string> = new Set(["too-few-copies", "storage-failed", "disk-full", "stopping", "elsewhere"]);

export function readTwo(world: World, machines: readonly Machine[], here: Machine, key: string, copies: number): void {
  const { running } = here;
  if (running === undefined) return;
  const startedMs = world.events.nowMs;
  const bytes = keyToBytes(key);
  const mayBeDamaged = watchDamage(world, here, [bytes]);
  const records = world.ledger.records.filter((record) => record.key === bytes && record.sibling !== undefined);
  const others = machines.filter((machine) => machine !== here && machine.mayAnswer(key));
  const held = others.map(({ disk }) => records.filter(({ dot }) => disk.isLive(dot)));
  const lacked = held.some((list) => list.some(({ dot }) => !here.disk.isLive(dot)));
  // A node rejects a read from more nodes than it knows. With one history, the primary answers alone.
  const requested = Math.min(world.plan.primary?.voters !== undefined ? 1 : copies, quorumMax(here));
  const lowestQuorum = watchQuorum(here);
  running.kv.refresh(key, { copies: Math.min(copies, quorumMax(here)) }).then(
    (answered) => {
      if (answered < requested) return world.fail("too-few-read", `${here.name} read ${answered} nodes of ${requested}`);
      if (here.running !== running) return;
      const { losses, shares } = world;
      if (!shares.judges("read-missed", losses.excuseFor(bytes, startedMs) ?? losses.excuseForMove(bytes, startedMs))) return;
      read(world, here, key);
      const isThere = (list: typeof records): boolean =>
        list.every(({ dot }) => here.disk.isLive(dot) || world.ledger.isSuperseded(dot, undefined));
      const agreeing = held.filter(isThere).length;
      if (agreeing < requested - 1) world.fail("read-missed", `${here.name} does not show what ${requested - 1} others held of ${key}`);
      if (requested > 1) world.coverage.count(lacked ? "read-two-repaired" : "read-two");
    },
    (error: unknown) => {
      world.log(() => `the read of ${key} at ${here.name} is rejected: ${String(error)}`);
      const code = error instanceof ConcordError ? error.code : "unknown";
      // A member was forgotten or left, or the table changed, while the request was queued.
      const areTooFew = code === "invalid" && (requested > lowestQuorum() || world.plan.ring !== undefined);
      if (EXPECTED.has(code) || areTooFew || (code === "damaged" && mayBeDamaged())) world.coverage.count("read-two-refused");
      else world.fail("needless-refusal", `${here.name} rejected a read of ${key}: ${String(error)}`);
    },
  );
}

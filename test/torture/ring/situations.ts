/** What happens to the ring. Each situation ends with all members running, and destroys at most one disk. Joins and departures alternate. */
import { setTimeout as sleep } from "node:timers/promises";
import type { NodePlan } from "../../../cmd/commands/up/plan.ts";
import type { Prng } from "../../../lib/sim/prng.ts";
import { COPIES, type Status, type TortureRing } from "./cluster.ts";

/** `some` has the members in random order. */
type Play = (ring: TortureRing, some: readonly [NodePlan, NodePlan, ...NodePlan[]], prng: Prng) => Promise<void>;

/** From a moment to more than the nodes' timeout. */
const aWhile = (prng: Prng): Promise<void> => sleep(prng.between(200, 5_000));

async function joinAndAssign(ring: TortureRing): Promise<NodePlan> {
  const added = await ring.join();
  await ring.untilAssigned(added);
  return added;
}

export const SITUATIONS: readonly (readonly [what: string, play: Play])[] = [
  [
    "a node joins; it and a source are killed, and the source restarts with copies that it has no assignment for",
    async (ring, [source]) => {
      const added = await joinAndAssign(ring);
      await ring.do("stop", added, source);
      await ring.do("start", source);
      await ring.do("start", added);
    },
  ],
  [
    "a node dies and is forgotten",
    async (ring, [dead]) => {
      await ring.do("stop", dead);
      await ring.forget(dead);
    },
  ],
  ["a node loses its disk, and returns with a new id", (ring, [wiped]) => ring.do("wipe", wiped)],
  [
    "a node joins, and loses its disk just after the old holders have dropped their copies",
    async (ring) => {
      const added = await ring.join();
      await ring.settle();
      await ring.do("wipe", added);
    },
  ],
  [
    "a node leaves while another is paused",
    async (ring, [leaver, paused], prng) => {
      await ring.do("pause", paused);
      await Promise.all([ring.leave(leaver), aWhile(prng).then(() => ring.do("start", paused))]);
    },
  ],
  [
    "a node joins; then all nodes are killed, and replay their logs after the drops",
    async (ring) => {
      await ring.join();
      await ring.settle();
      await ring.do("stop", ...ring.members);
      await ring.do("start", ...ring.members);
    },
  ],
  [
    "a node leaves while another is killed",
    async (ring, [leaver, killed], prng) => {
      const restart = sleep(prng.below(300)).then(() => ring.do("stop", killed).then(() => ring.do("start", killed)));
      await Promise.all([ring.leave(leaver), restart]);
    },
  ],
  [
    "the number of copies is lowered and at once raised, so partitions return to nodes that are dropping them",
    async (ring, [node]) => {
      const setCopies = (copies: number) => ring.until("the change", () => ring.post(node, `/v1/ring/copies?copies=${copies}`));
      const held = (await ring.get<Status>(node, "/status"))?.partitions.here.length ?? Infinity;
      await setCopies(COPIES - 1);
      await ring.until("a drop", async () => ((await ring.get<Status>(node, "/status"))?.partitions.here.length ?? held) < held);
      await setCopies(COPIES);
    },
  ],
  [
    "a node joins while the network is split",
    async (ring, some, prng) => {
      const added = await joinAndAssign(ring);
      ring.cutOff([added, ...some.slice(0, prng.between(1, some.length - 2))]);
      await aWhile(prng);
      ring.heal();
    },
  ],
  [
    "the two sides of a split edit the table at once: one forgets a dead node, and the other changes the number of copies",
    async (ring, some, prng) => {
      const [dead, apart] = some.filter((node) => node !== ring.members[0]) as [NodePlan, NodePlan];
      await ring.do("stop", dead);
      ring.cutOff([apart]);
      await Promise.all([ring.forget(dead), ring.until("the change", () => ring.post(apart, `/v1/ring/copies?copies=${COPIES + 1}`))]);
      await aWhile(prng);
      ring.heal();
      await ring.until("the change back", () => ring.post(apart, `/v1/ring/copies?copies=${COPIES}`));
    },
  ],
  [
    "two nodes are killed and a third is paused, so some partitions may have no holder in reach",
    async (ring, [paused, ...others], prng) => {
      const killed = others.slice(0, 2);
      await Promise.all([ring.do("pause", paused), ring.do("stop", ...killed)]);
      await aWhile(prng);
      await ring.do("start", paused, ...killed);
    },
  ],
];

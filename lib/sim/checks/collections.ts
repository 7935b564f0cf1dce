/**
 * Clients that change one sorted set during the faults, and the checks of what they get.
 *
 * The ledger follows each member's entry like any other. Here, each operation must change exactly the entries that it names, and in the end
 * all nodes must show exactly the members that their entries hold.
 */
import { memberKey } from "../../core/collections/entries.ts";
import { COLLECTION_ROWS } from "../../core/collections/rows.ts";
import { formatDot } from "../../core/data/dot.ts";
import { prefixEnd, type EntryKey } from "../../core/data/layout.ts";
import { isZero } from "../../core/data/lives.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import type { MemberChange } from "../../core/interface/collections.ts";
import type { Output } from "../../core/interface/output.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Store } from "../../core/store/store.ts";
import type { Operation } from "../../cluster/replica/replica.ts";
import type { Plan } from "../plan.ts";
import type { World } from "../world/world.ts";
import { holdersOf, isOfExpiringCollection, type Machine } from "./expiring-collections.ts";
import { isSliding } from "./sliding-ttls.ts";
import { isOfStream } from "./stream-records.ts";

const KEY = "members/scores";
const NAMES = ["p", "q", "r", "s", "t"];

/** One seed in twenty, chosen by remainder so that pinned seeds keep their schedules. */
export function hasCollections({ seed }: Plan): boolean {
  return seed >= 100 && seed % 20 === 0;
}

export function isOfCollection(key: EntryKey): boolean {
  return ownerOf(key) === KEY || isOfExpiringCollection(key) || isOfStream(key) || isSliding(key);
}

export function scheduleCollectionClients(world: World, machines: readonly Machine[]): void {
  const prng = world.prng.fork("collections");
  for (let left = 60, atMs = 0; left > 0; left--) {
    atMs = prng.chance(0.3) ? prng.between(0, world.plan.endMs - 1) : Math.min(world.plan.endMs - 1, atMs + prng.between(0, 40));
    const machine = prng.pick(machines);
    const name = Buffer.from(prng.pick(NAMES));
    const score = prng.between(0, 3);
    const changes: MemberChange[] = [
      { kind: "set", name, score },
      { kind: "increment", name, by: 1 },
      { kind: "remove", name },
    ];
    const collection = prng.chance(0.15) ? undefined : { type: "zset" as const, changes: [prng.pick(changes)] };
    const perform = (): void => {
      world.hasPromisesToRun = true;
      machine.running?.kv.write([{ key: KEY, value: undefined, collection }]).catch((error: unknown) => {
        if (!(error instanceof ConcordError) || error.code === "invalid")
          world.fail("needless-refusal", `${machine.name}: ${String(error)}`);
      });
    };
    world.events.at(atMs, () => machine.whenAwake(perform));
  }
}

/** Runs the replica's step for one operation, and compares the entries before and after. */
export function checkCollectionStep(world: World, store: Store, { key, collection }: Operation, step: () => Output[]): Output[] {
  if (key !== KEY) return step();
  const before = dotsByMember(store);
  const outputs = step();
  const after = dotsByMember(store);
  const isRejected = outputs.some((output) => output.type === "answer-client" && !output.result.ok);
  if (isRejected || before === undefined || after === undefined) return outputs;
  const change = collection?.write?.changes[0];
  NAMES.forEach((name, at) => {
    const isNamed = change === undefined || ("name" in change && String(change.name) === name);
    const isAdded = change !== undefined && change.kind !== "remove";
    const isRight = !isNamed ? after[at] === before[at] : isAdded ? after[at] !== "" && after[at] !== before[at] : after[at] === "";
    if (!isRight)
      world.fail("wrong-members", `a ${change?.kind ?? "deletion"} changed member ${name} from [${before[at]}] to [${after[at]}]`);
  });
  return outputs;
}

/** Undefined if an entry is damaged. */
function dotsByMember(store: Store): string[] | undefined {
  try {
    return NAMES.map((name) =>
      store
        .read(memberKey(KEY, "zset", name))
        .filter((sibling) => !isZero(sibling))
        .map(({ dot }) => formatDot(dot))
        .join(),
    );
  } catch (error) {
    if (error instanceof DamagedRecordError) return undefined;
    throw error;
  }
}

/** Call this when the nodes have converged. */
export function checkCollections(world: World, machines: readonly Machine[]): void {
  const versions = holdersOf(world, machines, KEY).map(({ name, store, kv }) => {
    const stored = NAMES.filter((_, at) => dotsByMember(store)?.[at] !== "");
    const value = kv.get(KEY);
    const members = [...(value?.collection?.members() ?? [])].map((member) => `${String(member.name)}=${member.score}`);
    const shown = members.map((member) => member.charAt(0)).sort();
    if (shown.join() !== stored.join() || (value?.collection?.count ?? 0) !== stored.length)
      world.fail("wrong-members", `${name} stores ${stored.join()}, but shows ${shown.join()} and counts ${value?.collection?.count}`);
    return `${value?.tag} ${members.join()}`;
  });
  if (new Set(versions).size > 1) world.fail("wrong-members", `the nodes show different collections: ${versions.join("; ")}`);
}

/** A deadline without members is swept only after a further round of pings, so call this well after the convergence. */
export function checkNoLeftovers(world: World, machines: readonly Machine[]): void {
  // Only a primary sweeps, and it keeps the deadline of members that its disk has lost, because they may still return.
  const awaitsMembers = machines.some(
    ({ running }) => running!.node.primary?.route === "here" && running!.kv.stores.storeOf(KEY).quarantine.hasLostMembers(KEY),
  );
  const isGuessing = machines.every(({ running }) => running!.clock.time.isGuessed) && machines.some(({ clock }) => clock.offsetMs !== 0);
  for (const { name, store } of holdersOf(world, machines, KEY)) {
    const isEmpty = dotsByMember(store)?.every((dots) => dots === "") === true;
    // Zeros are swept like expired values, which `checkSwept` judges: they wait for lost members, and an hour for their writer.
    const hasZeros = isEmpty && NAMES.some((member) => store.read(memberKey(KEY, "zset", member)).length > 0);
    const excuse = awaitsMembers ? "only-copy-lost" : isGuessing || hasZeros ? "removal-waits" : undefined;
    if (
      isEmpty &&
      world.shares.judges("leftover-kept", excuse) &&
      store.reader.range(COLLECTION_ROWS, prefixEnd(COLLECTION_ROWS), 1).rows.length > 0
    )
      world.fail("wrong-members", `${name} keeps rows of an empty collection`);
  }
}

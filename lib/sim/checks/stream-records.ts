/**
 * Clients that append to a capped stream and delete from it during the faults, with ids that often collide. The ledger follows their entries.
 * Here, no write may lower the last id, and in the end each node must show exactly the records that it stores.
 */
import { placeOf } from "../../core/collections/entries.ts";
import { suffixOf } from "../../core/collections/ids.ts";
import { emptySource } from "../../core/collections/source.ts";
import { decodeHead, HEAD_NAME, higherId, idInName } from "../../core/collections/stream-records.ts";
import { additionOfRecord, Stream } from "../../core/collections/stream.ts";
import { CollectionView } from "../../core/collections/view.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { membersPrefix, ownerOf } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import type { MemberChange } from "../../core/interface/collections.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { Plan } from "../plan.ts";
import type { World } from "../world/world.ts";
import { holdersOf, type Machine } from "./expiring-collections.ts";

const KEY = "members/events";
const LENGTH_MAX = 3;

/** One seed in twenty, among those that no test pins. */
export function hasStreamRecords({ seed, primary }: Plan): boolean {
  return seed >= 2_000 && seed % 20 === 13 && primary === undefined;
}

export function isOfStream(key: EntryKey): boolean {
  return ownerOf(key) === KEY;
}

function streamAt(kv: Kv): Stream {
  return new Stream(kv.get(KEY)?.collection ?? new CollectionView(emptySource("stream")));
}

function changesOf(action: "add" | "delete", stream: Stream, suffix: string): MemberChange[] {
  if (action === "delete") return stream.removalOf([...stream.oldestFirst].slice(-2), "delete");
  const trimmed = [...stream.oldestFirst].slice(0, 1 - LENGTH_MAX);
  return [additionOfRecord(stream.lastId + 1n, [Buffer.from("f"), Buffer.from(suffix)], suffix), ...stream.removalOf(trimmed, "trim")];
}

export function scheduleStreamClients(world: World, machines: readonly Machine[]): void {
  const prng = world.prng.fork("stream records");
  for (let left = 80; left > 0; left--) {
    const machine = prng.pick(machines);
    const action = prng.pick(["add", "add", "delete"] as const);
    const suffix = suffixOf(left);
    const perform = async (kv: Kv): Promise<void> => {
      const before = streamAt(kv);
      const { lastId } = before;
      await kv.write([{ key: KEY, value: undefined, collection: { type: "stream", changes: changesOf(action, before, suffix) } }]);
      if (machine.running?.kv === kv && streamAt(kv).lastId < lastId)
        world.fail("wrong-members", `${machine.name} has lowered the last id`);
    };
    const start = (): void => {
      world.hasPromisesToRun = true;
      if (machine.running === undefined) return;
      perform(machine.running.kv).catch((error: unknown) => {
        const isExpected = error instanceof ConcordError && error.code !== "invalid";
        if (!isExpected) world.fail("needless-refusal", `${machine.name}: ${String(error)}`);
      });
    };
    world.events.at(prng.between(0, world.plan.endMs - 1), () => machine.whenAwake(start));
  }
}

/** Call this when the nodes have converged. */
export function checkStreamRecords(world: World, machines: readonly Machine[]): void {
  for (const { name, store, kv } of holdersOf(world, machines, KEY)) {
    const entries = Array.from(store.collections.entriesUnder(membersPrefix(KEY)), ([key, siblings]) => ({ ...placeOf(key), siblings }));
    const records = entries.filter(({ part, id }) => part === "stream" && id !== HEAD_NAME).map(({ id }) => id);
    const heads = entries.flatMap(({ id, siblings }) => (id === HEAD_NAME ? siblings : []));
    const lastId = [...records.map(idInName), ...heads.map(({ value }) => decodeHead(value).lastId)].reduce(higherId, 0n);
    const stream = streamAt(kv);
    const shown = Array.from(stream.oldestFirst, (record) => record.name.toString("latin1"));
    if (shown.join() !== records.join() || stream.length !== records.length || stream.lastId !== lastId)
      world.fail("wrong-members", `${name} stores ${records.join()} up to ${lastId}, but shows ${shown.join()} up to ${stream.lastId}`);
  }
}

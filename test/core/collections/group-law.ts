/** A consumer group against its model, under random schedules of commands and replication on three nodes. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { rebuildDerived } from "../../../lib/core/collections/rebuild.ts";
import { ORDER, TALLY } from "../../../lib/core/collections/rows.ts";
import { higherId, parseStreamId } from "../../../lib/core/collections/stream-records.ts";
import { prefixEnd } from "../../../lib/core/data/layout.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import { Keyspace } from "../../../lib/core/routing/keyspace.ts";
import { LateRecordHandover } from "../../../lib/server/maintenance/late-records.ts";
import { CommandNodes } from "./command-nodes.ts";

const CONSUMERS = ["ann", "bob"];

/** What one node has seen. Deliveries are numbered in the order of time, and records are known by their marks. */
class Model {
  readonly records = new Set<string>();
  readonly deliveries = new Map<number, readonly [id: string, consumer: string]>();
  readonly ended = new Set<number>();
  position = 0n;

  /** The owner of each pending id. Of concurrent deliveries the latest counts. */
  get pending(): Map<string, string> {
    return new Map([...this.deliveries].sort(([a], [b]) => a - b).flatMap(([number, one]) => (this.ended.has(number) ? [] : [one])));
  }

  end(id: string): void {
    for (const [number, [other]] of this.deliveries) if (other === id) this.ended.add(number);
  }

  receive(other: Model): void {
    for (const mark of other.records) this.records.add(mark);
    for (const [number, delivery] of other.deliveries) this.deliveries.set(number, delivery);
    for (const number of other.ended) this.ended.add(number);
    this.position = higherId(this.position, other.position);
  }
}

const anyStep = fc.record({
  at: fc.nat(2),
  kind: fc.constantFrom(
    "add",
    "add",
    "add",
    "read",
    "read",
    "noack",
    "ack",
    "claim",
    "leave",
    "tick",
    "rebuild",
    "receive",
    "receive",
    "receive",
  ),
  /** The sender, a time, a count, or the index of a pending record. */
  number: fc.nat(2),
  consumer: fc.constantFrom(...CONSUMERS),
});

type Step = typeof anyStep extends fc.Arbitrary<infer T> ? T : never;

class Run {
  readonly models = [new Model(), new Model(), new Model()];
  /** The marks that any consumer has got. */
  readonly delivered = new Set<string>();
  readonly nodes: CommandNodes;
  #count = 0;

  constructor(nodes: CommandNodes) {
    this.nodes = nodes;
  }

  async play({ at, kind, number, consumer }: Step): Promise<void> {
    const [{ nodes }, model] = [this, this.models[at]!];
    const id = [...model.pending.keys()].at(-number % Math.max(1, model.pending.size));
    if (kind === "add") {
      // Nodes that are apart issue equal ids, and ids below each other's.
      const mark = String(this.#count++);
      const { "last-generated-id": last } = Object.fromEntries((await nodes.run(at, "XINFO STREAM k")) as Map<string, string>);
      await nodes.run(at, `XADD k ${Math.max(parseInt(last!), 1 + number)}-* mark ${mark}`);
      model.records.add(mark);
    } else if (kind === "read" || kind === "noack") await this.read(at, consumer, number, kind === "read");
    else if (kind === "tick") await this.handOver(at);
    else if (kind === "rebuild") this.assertRebuildsAlike(at);
    else if (kind === "receive") {
      await nodes.send(number, at);
      model.receive(this.models[number]!);
    } else if (kind === "leave") {
      const owned = [...model.pending].filter(([, owner]) => owner === consumer);
      assert.equal(await nodes.run(at, `XGROUP DELCONSUMER k g ${consumer}`), owned.length);
      for (const [one] of owned) model.end(one);
    } else if (id !== undefined) {
      await nodes.run(at, kind === "ack" ? `XACK k g ${id}` : `XCLAIM k g ${consumer} 0 ${id}`);
      model.end(id);
      if (kind === "claim") model.deliveries.set(this.#count++, [id, consumer]);
    }
  }

  /** Returns the number of records. */
  async read(at: number, consumer: string, count: number, needsAck: boolean): Promise<number> {
    const model = this.models[at]!;
    const reply = await this.nodes.run(at, `XREADGROUP GROUP g ${consumer} COUNT ${count} ${needsAck ? "" : "NOACK "}STREAMS k >`);
    const records = (reply instanceof Map ? [...reply.values()][0] : []) as [string, Buffer[]][];
    for (const [id, fields] of records) {
      this.delivered.add(String(fields[1]));
      model.position = higherId(model.position, parseStreamId(id)!);
      if (!needsAck) continue;
      model.end(id);
      model.deliveries.set(this.#count++, [id, consumer]);
    }
    return records.length;
  }

  handOver(at: number): Promise<void> {
    const { kv } = this.nodes.nodes[at]!;
    return new LateRecordHandover({ kv, write: (operations) => new Keyspace(kv).write(operations, { client: THIS_PROCESS }) }).handOver();
  }

  async converge(): Promise<void> {
    await this.nodes.converge();
    for (const model of this.models) for (const other of this.models) model.receive(other);
  }

  async assertShows(at: number): Promise<void> {
    const [{ nodes }, { pending, position, records }] = [this, this.models[at]!];
    const listed = async (suffix: string): Promise<Map<string, string>> => {
      const rows = (await nodes.run(at, `XPENDING k g - + 99${suffix}`)) as [string, Buffer][];
      return new Map(rows.map(([id, owner]) => [id, String(owner)]));
    };
    assert.deepEqual(await listed(""), pending);
    const ownedBy = (consumer: string): Map<string, string> => new Map([...pending].filter(([, owner]) => owner === consumer));
    for (const consumer of CONSUMERS) assert.deepEqual(await listed(` ${consumer}`), ownedBy(consumer));
    const consumers = (await nodes.run(at, "XINFO CONSUMERS k g")) as Map<string, unknown>[];
    for (const one of consumers) assert.equal(one.get("pending"), ownedBy(String(one.get("name"))).size);
    const [group] = (await nodes.run(at, "XINFO GROUPS k")) as [Map<string, string>];
    const shown = [group.get("pending"), group.get("consumers"), parseStreamId(group.get("last-delivered-id")!)];
    assert.deepEqual([...shown, await nodes.run(at, "XLEN k")], [pending.size, consumers.length, position, records.size]);
  }

  assertRebuildsAlike(at: number): void {
    const { collections, reader } = this.nodes.nodes[at]!.node.replica.store;
    const rows = () => [TALLY, ORDER].flatMap((kind) => reader.range(kind, prefixEnd(kind), 999).rows);
    const state = () => [collections.groupEntries, rows().map(({ key, value }) => key + Buffer.from(value).toString("hex"))];
    const before = state();
    Array.from(rebuildDerived(collections));
    assert.deepEqual(state(), before);
  }
}

export const GROUP_LAW = fc.asyncProperty(fc.array(anyStep, { maxLength: 24, size: "max" }), fc.nat(2), async (steps, last) => {
  const run = new Run(await CommandNodes.create(3));
  for (const at of run.models.keys()) await run.nodes.run(at, "XGROUP CREATE k g 0 MKSTREAM");
  for (const step of steps) {
    await run.play(step);
    await run.assertShows(step.at);
  }
  await run.converge();
  for (const at of run.models.keys()) {
    run.assertRebuildsAlike(at);
    await run.handOver(at);
  }
  await run.converge();
  for (const at of run.models.keys()) await run.assertShows(at);
  assert.equal(new Set(run.nodes.texts()).size, 1);

  // One consumer works off the rest, on any node.
  const model = run.models[last]!;
  while ((await run.read(last, "ann", 0, true)) + model.pending.size > 0)
    while (model.pending.size > 0) await run.play({ at: last, kind: "ack", number: 0, consumer: "" });
  assert.deepEqual(run.delivered, model.records, "no record is skipped");
});

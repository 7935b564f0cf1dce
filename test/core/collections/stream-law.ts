/** A stream against its model, under random schedules of commands and replication on three nodes. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { decodeFields, formatStreamId, higherId, streamId, type StreamId } from "../../../lib/core/collections/stream-records.ts";
import { idOfRecord, Stream } from "../../../lib/core/collections/stream.ts";
import { CommandNodes } from "./command-nodes.ts";

/** What one node has seen. Records are known by their marks. */
class Model {
  readonly added = new Map<string, StreamId>();
  readonly removed = new Set<string>();

  get live(): string[] {
    return [...this.added.keys()].filter((mark) => !this.removed.has(mark));
  }

  get lastId(): StreamId {
    return [...this.added.values()].reduce(higherId, 0n);
  }

  remove(isRemoved: (id: StreamId) => boolean): void {
    for (const mark of this.live) if (isRemoved(this.added.get(mark)!)) this.removed.add(mark);
  }

  receive(other: Model): void {
    for (const [mark, id] of other.added) this.added.set(mark, id);
    for (const mark of other.removed) this.removed.add(mark);
  }
}

const anyStep = fc.record({
  at: fc.nat(2),
  kind: fc.constantFrom("add", "add", "add", "delete", "trim", "empty", "receive", "receive", "receive"),
  /** The sender, or a sequence number. */
  number: fc.nat(2),
});

function assertShows(nodes: CommandNodes, at: number, model: Model): void {
  const collection = nodes.value(at)?.collection;
  assert.equal(collection !== undefined, model.added.size > 0, "an emptied stream exists");
  if (collection === undefined) return;
  const stream = new Stream(collection);
  const shown = Array.from(stream.oldestFirst, (record) => [String(decodeFields(record.value)[1]), idOfRecord(record)] as const);
  assert.deepEqual(new Map(shown), new Map(model.live.map((mark) => [mark, model.added.get(mark)])));
  assert.ok(shown.every(([, id], index) => index === 0 || shown[index - 1]![1] <= id));
  assert.deepEqual([stream.length, stream.lastId], [model.live.length, model.lastId]);
}

/** All ids are in one millisecond, so nodes that are apart issue equal ones. */
export const STREAM_LAW = fc.asyncProperty(fc.array(anyStep, { maxLength: 20, size: "max" }), async (steps) => {
  const nodes = await CommandNodes.create(3);
  const models = nodes.nodes.map(() => new Model());
  for (const [mark, { at, kind, number }] of steps.entries()) {
    const [model, id] = [models[at]!, streamId(7n, BigInt(number))];
    if (kind === "add") {
      await nodes.run(at, `XADD k 7-* mark ${mark}`);
      model.added.set(String(mark), higherId(streamId(7n, 0n), model.lastId + 1n));
    } else if (kind === "receive") {
      await nodes.send(number, at);
      model.receive(models[number]!);
    } else {
      await nodes.run(
        at,
        { delete: `XDEL k ${formatStreamId(id)}`, trim: `XTRIM k MINID ${formatStreamId(id)}`, empty: "XTRIM k MAXLEN 0" }[kind],
      );
      model.remove((held) => kind === "empty" || (kind === "delete" ? held === id : held < id));
    }
    assertShows(nodes, at, model);
  }
  await nodes.converge();
  for (const other of models) models[0]!.receive(other);
  for (const at of models.keys()) assertShows(nodes, at, models[0]!);
  assert.equal(new Set(nodes.texts()).size, 1);
});

/** Parsing of server-sent events. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { readEvents, type StreamEvent } from "../../../lib/client/sdk/watch.ts";
import { holds } from "../../support/property.ts";

async function* chunksOf(text: string, cuts: readonly number[] = []): AsyncGenerator<Uint8Array> {
  const bytes = Buffer.from(text);
  let from = 0;
  for (const cut of [...cuts].sort((a, b) => a - b)) {
    yield bytes.subarray(from, Math.min(cut, bytes.length));
    from = Math.min(cut, bytes.length);
  }
  yield bytes.subarray(from);
}

async function collect<T>(events: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const event of events) all.push(event);
  return all;
}

const STREAM =
  'retry: 1000\nid: a-0\n\nid: a-1\nevent: put\ndata: {"key":"ключ",\ndata: "value":1}\n\n: \nid: a-2\n\nevent:delete\r\ndata:x\r\n\r\nevent: cut\ndata: o';

test("events parse the same for any chunking, and a truncated event is dropped", async (t) => {
  const expected: StreamEvent[] = [
    { id: "a-0", event: "message", data: "" },
    { id: "a-1", event: "put", data: '{"key":"ключ",\n"value":1}' },
    { id: "a-2", event: "message", data: "" },
    { id: "a-2", event: "delete", data: "x" },
  ];
  await holds(
    t,
    fc.asyncProperty(fc.array(fc.nat({ max: Buffer.byteLength(STREAM) }), { maxLength: 12 }), async (cuts) => {
      assert.deepEqual(await collect(readEvents(chunksOf(STREAM, cuts))), expected);
    }),
  );
});

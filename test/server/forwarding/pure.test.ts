/** The format of forwarded messages, and the order in which holders are asked. */
import { once } from "node:events";
import { setImmediate } from "node:timers/promises";
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { assignEvenly } from "../../../lib/cluster/ring/assignments.ts";
import { RequestQueue } from "../../../lib/server/forwarding/request-queue.ts";
import { decode, encode } from "../../../lib/server/forwarding/codec.ts";
import { preferredHolders } from "../../../lib/server/forwarding/preference.ts";
import { anyCharacter, holds } from "../../support/property.ts";
import { compared } from "../../support/explained.ts";

test("a message decodes to what was encoded", async (t) => {
  const text = fc.oneof(fc.string({ unit: anyCharacter }), fc.constantFrom("$", "__proto__", "\ud800"));
  const number = fc.double().filter((value) => !Object.is(value, -0));
  const leaf = fc.oneof(
    text,
    number,
    fc.boolean(),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  );
  const { message } = fc.letrec((tie) => ({
    message: fc.oneof(
      { maxDepth: 3 },
      leaf,
      fc.array(fc.option(tie("message"), { nil: undefined }), { maxLength: 4 }),
      fc.array(fc.tuple(text, tie("message")), { maxLength: 4 }).map((pairs) => new Map(pairs)),
      fc.tuple(tie("message"), leaf).map(([key, value]) => ({ key, value })),
    ),
  }));
  await holds(
    t,
    fc.property(message, (sent) => assert.deepEqual(decode(encode(sent)), sent)),
  );
});

test("as a ring grows, every node is asked first for about its share of the partitions", (t) => {
  let assigned: number[][] = Array.from({ length: 64 }, () => []);
  for (let count = 1; count <= 10; count++) {
    const ids = Array.from({ length: count }, (_, at) => `node${at}`);
    assigned = assignEvenly(assigned, count, Math.min(3, count));
    const holders = assigned.map((some) => some.map((at) => ids[at]!));
    const ordered = preferredHolders({ holders });
    t.deepEqual(
      ordered.map((some) => [...some].sort()),
      holders.map((some) => [...some].sort()),
    );
    const firsts = ids.map((id) => ordered.filter(([first]) => first === id).length);
    t.true(Math.max(...firsts) <= Math.ceil((1.25 * 64) / count), `${count} nodes: ${firsts.join()}`);
  }
});

test("calls wait for the previous request and then share one, but a slow request does not hold them up for ever", async (t) => {
  const play = async (lingerMs: number, answersFirst: boolean): Promise<number[]> => {
    const [sizes, first] = [[] as number[], new AbortController()];
    const queue = new RequestQueue(async (calls) => {
      if (sizes.push(calls.length) === 1) await once(first.signal, "abort");
      return calls.map(() => ({ result: undefined }));
    }, lingerMs);
    const calls: Promise<unknown>[] = [];
    for (let i = 0; i < 4; i++, await setImmediate()) calls.push(queue.call({ method: "address" }));
    if (!answersFirst) await Promise.all(calls.slice(1));
    first.abort();
    await Promise.all(calls);
    return sizes;
  };
  t.deepEqual(await play(3_600_000, true), [1, 3]);
  t.true(...compared((await play(1, false)).length, ">", 1));
});

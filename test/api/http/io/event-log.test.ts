/** The memory of the log that watchers resume from. */
import { setImmediate as nextTask } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import test from "ava";
import { bytesOfEvent, createEventLog } from "../../../../lib/api/http/io/event-log.ts";

test("an event that the limit of bytes has evicted is freed at once", async (t) => {
  const log = createEventLog({ eventsMax: 1_000, bytesMax: 3_000 });
  const added = Array.from({ length: 100 }, () => {
    const bytes = bytesOfEvent("x".repeat(1_000));
    log.add((_, number) => ({ number, bytes }));
    return new WeakRef(bytes);
  });
  await nextTask();
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  t.deepEqual([added.filter((bytes) => bytes.deref() !== undefined).length, log.remembered.length], [3, 3]);
});

test("a small event holds only its own bytes", (t) => {
  t.is(bytesOfEvent("größer").buffer.byteLength, 8);
});

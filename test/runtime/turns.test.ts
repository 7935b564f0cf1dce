/** The queue that shares the event loop. It reads the process's count of connections, so this file needs its own process. */
import { setImmediate as nextIteration } from "node:timers/promises";
import test from "ava";
import { isTurnOver, noteAccepted, TurnQueue } from "../../lib/runtime/turns.ts";

function useUpTurn(): void {
  while (!isTurnOver());
}

for (const startsPromises of [false, true])
  test.serial(
    `tasks run in order, and the event loop runs after each turn${startsPromises ? ", which includes promises" : ""}`,
    async (t) => {
      const queue = new TurnQueue({ startsPromises });
      const done: number[] = [];
      for (let at = 0; at < 3; at++)
        queue.add(() => {
          done.push(at);
          if (startsPromises) void Promise.resolve().then(useUpTurn);
          else useUpTurn();
        });
      const seen: string[] = [];
      while (queue.size > 0) seen.push(await nextIteration().then(() => done.join()));
      t.deepEqual(seen.filter(Boolean), ["0", "0,1", "0,1,2"]);
    },
  );

test.serial("a round waits while connections have been arriving for long, but one that has begun goes on", async (t) => {
  const queue = new TurnQueue({ startsPromises: false });
  let done = 0;
  const task = (): void => {
    done++;
    useUpTurn();
  };
  const accept = async (count: number): Promise<number> => {
    for (let left = count; left > 0; left--) await nextIteration(noteAccepted());
    return done;
  };
  const acceptForLong = async (): Promise<void> => {
    for (const endMs = performance.now() + 110; performance.now() < endMs;) await accept(1);
  };
  await acceptForLong();
  for (let left = 3; left > 0; left--) queue.run(task);
  t.is(await accept(5), 0);
  while (queue.size === 3) await accept(1);
  queue.run(task);
  t.is(await accept(5), 3);
  for (let left = 3; left > 0; left--) await nextIteration();
  t.is(done, 4);
  noteAccepted();
  queue.run(task);
  t.is(done, 5, "one connection delays nothing");
});

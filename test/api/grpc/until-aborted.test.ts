/** The requests of a streaming call. */
import { setImmediate as nextTask } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import test from "ava";
import { untilAborted } from "../../../lib/api/grpc/until-aborted.ts";
import { compared } from "../../support/explained.ts";

test("an open stream does not keep the requests that it has passed on, and ends when the node stops", async (t) => {
  const sent: WeakRef<object>[] = [];
  async function* requests(): AsyncIterable<object> {
    while (sent.length < 50) {
      const request = {};
      sent.push(new WeakRef(request));
      yield request;
    }
    await new Promise(() => undefined);
  }
  const stopping = new AbortController();
  const stream = untilAborted(requests(), stopping.signal)[Symbol.asyncIterator]();
  while (sent.length < 50) await stream.next();
  const waiting = stream.next();
  await nextTask();
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  t.true(...compared(sent.filter((request) => request.deref() !== undefined).length, "<", 5));
  stopping.abort();
  await t.throwsAsync(waiting, { message: /this node is stopping/ });
});

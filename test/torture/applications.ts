/** What applications do to a node, for the soak. Each visit has its own connections, and all its keys expire or stay bounded. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { connectLines, type SendLine } from "../api/redis/resp-client.ts";
import type { NodeProcess } from "../support/processes.ts";
import { withTeardown, type Teardown } from "../support/teardown.ts";

export interface Visits {
  completed: number;
  /** A fault may interrupt a visit. */
  failed: number;
  lastError?: string;
}

const PAUSE_MS = 50;
const VISIT_MS_MAX = 15_000;

/** Returns a function that ends the visits. */
export function startApplications(node: NodeProcess, visits: Visits): () => Promise<void> {
  const stopping = new AbortController();
  const loop = async (): Promise<void> => {
    while (!stopping.signal.aborted) {
      try {
        await withTeardown((t) => visit(t, node, visits.completed + visits.failed));
        visits.completed++;
      } catch (error) {
        visits.failed++;
        visits.lastError = String(error);
      }
      await sleep(PAUSE_MS);
    }
  };
  const ended = loop();
  return () => {
    stopping.abort();
    return ended;
  };
}

async function visit(t: Teardown, { port, url }: NodeProcess, n: number): Promise<void> {
  const [client, worker] = await Promise.all([connectLines(t, port), connectLines(t, port)]);
  const watch = await fetch(`${url}/v1/watch?prefix=session:${n}`, { signal: AbortSignal.timeout(VISIT_MS_MAX) });
  const events = watch.body!.pipeThrough(new TextDecoderStream()).getReader();
  t.teardown(() => events.cancel().catch(() => undefined));
  await Promise.all([
    expect(worker, "BRPOP jobs 5", /job/),
    expect(client, `SET session:${n} ${"s".repeat(200)} EX 2`, /OK/),
    // The text of each script is new.
    expect(client, `EVAL redis.call('LPUSH',KEYS[1],'job${n}')return(redis.call('INCR',KEYS[2])) 2 jobs added`, /^:/),
    expect(client, `HSET cart:${n} item 1`, /:1/),
    expect(client, `EXPIRE cart:${n} 2`, /:1/),
    expect(client, "XGROUP CREATE log readers 0 MKSTREAM", /OK|BUSYGROUP/),
    expect(client, `XADD log MAXLEN 100 * visit ${n}`, /^\$/),
  ]);
  const read = await expect(worker, "XREADGROUP GROUP readers one STREAMS log >", /visit/);
  await expect(worker, `XACK log readers ${read.match(/\d+-\d+/g)!.join(" ")}`, /^:/);
  // Both connections close in the middle of something.
  await expect(worker, `SUBSCRIBE news:${n}`, /subscribe/);
  await expect(client, `WATCH cart:${n}`, /OK/);
  for (let text = ""; !text.includes("event: put");) text += (await events.read()).value ?? assert.fail("the watch has ended");
}

async function expect(send: SendLine, line: string, expected: RegExp): Promise<string> {
  const reply = await send(line);
  assert.match(reply, expected);
  return reply;
}

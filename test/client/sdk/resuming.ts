/** A worker that keeps a copy of some keys, and a check that it resumes in any mode. */
import type { ExecutionContext } from "ava";
import type { Connection } from "../../../lib/client/sdk/connect.ts";
import { until, type TestNode } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";

export class Worker {
  readonly values = new Map<string, unknown>();
  since: string | undefined;
  readonly #prefix: string;

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** Reads until it has caught up. Resolves with the events as sorted lines such as "put a". */
  async run(store: Connection): Promise<string[]> {
    const lines = new Set<string>();
    let isRelisting = false;
    using watch = store.watch({ prefix: this.#prefix, initial: true, since: this.since });
    for await (const event of watch) {
      if (event.kind === "checkpoint") this.since = event.checkpoint;
      else if (event.kind !== "caught-up") lines.add("key" in event ? `${event.kind} ${event.key.slice(this.#prefix.length)}` : event.kind);
      if (event.kind === "put") this.values.set(event.key, event.value);
      if (event.kind === "delete" || event.kind === "expire") this.values.delete(event.key);
      if (event.kind === "reset") this.values.clear();
      isRelisting ||= event.kind === "reset";
      if (isRelisting ? event.kind === "checkpoint" && event.checkpoint !== "reset" : event.kind === "caught-up") break;
    }
    return [...lines].sort();
  }
}

/** Ticks the nodes until the promise has settled. */
export async function ticking<T>(nodes: readonly Pick<TestNode, "tick">[], promise: Promise<T>): Promise<T> {
  let isSettled = false;
  void Promise.allSettled([promise]).then(() => (isSettled = true));
  await until("the call has ended", () => isSettled, nodes);
  return promise;
}

/** Before the cluster level has risen, a checkpoint holds only at its node. */
export function untilLevelRose(nodes: readonly (TestNode | { readonly url: string })[]): Promise<void> {
  const hasRisen = async ({ url }: { readonly url: string }) => {
    const response = await fetch(`${url}/v1/changes`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: '{"prefix":"none/"}',
    });
    const { checkpoint } = (await response.json()) as { checkpoint?: string };
    return checkpoint !== undefined && !checkpoint.split(":")[2]!.split("~")[1];
  };
  return until(
    "the cluster level has risen",
    async () => (await Promise.all(nodes.map(hasRisen))).every(Boolean),
    nodes.filter((node) => "tick" in node),
  );
}

/** A worker lists at the first node, and resumes at each node in turn. It must get only the changes. So must a live watch. */
export async function checkResuming(t: ExecutionContext, nodes: readonly TestNode[], prefix: string): Promise<void> {
  const stores = nodes.map(({ url }) => connect(url));
  const [store, worker] = [stores[0]!, new Worker(prefix)];
  const names = Array.from({ length: 12 }, (_, at) => `k${at}`);
  await Promise.all(names.map((name) => store.put(prefix + name, 0)));
  const got = new Set<string>();
  const catchUp = async (at: Connection, expected: readonly string[]): Promise<void> => {
    got.clear();
    const hasAll = async (): Promise<boolean> => {
      for (const line of await ticking(nodes, worker.run(at))) got.add(line);
      return expected.every((line) => got.has(line));
    };
    await until("the worker has the changes", hasAll, nodes);
    t.deepEqual([...got].sort(), expected.toSorted());
  };
  await catchUp(
    store,
    names.map((name) => `put ${name}`),
  );
  for (const [at, other] of stores.entries()) {
    await Promise.all([store.put(`${prefix}k0`, at + 1), store.delete(`${prefix}k${at + 1}`), store.put(`${prefix}new${at}`, ["x"])]);
    await catchUp(other, ["put k0", `delete k${at + 1}`, `put new${at}`]);
    t.deepEqual([worker.values.get(`${prefix}k0`), worker.values.get(`${prefix}new${at}`)], [at + 1, ["x"]]);
  }
  using live = stores.at(-1)!.watch({ prefix, initial: true, since: worker.since });
  await live.opened;
  const lines: string[] = [];
  const following = (async () => {
    for await (const event of live) if ("key" in event) lines.push(`${event.kind} ${event.key}`);
  })();
  await store.delete(`${prefix}k0`);
  await until("the live watch has the deletion", () => lines.length > 0, nodes);
  live.close();
  await following;
  t.deepEqual(lines, [`delete ${prefix}k0`]);
}

/** A node that knows that it lacks its peer's data, for as long as a test needs. */
import type { ServeOptions } from "../../lib/server/serve.ts";
import { startTestNode, until } from "./nodes.ts";
import { connect } from "./patience.ts";
import type { Teardown } from "./teardown.ts";

/** Starts an empty node whose repair waits for `finish`. */
export async function startFilling(t: Teardown, source: { readonly url: string; tick?(): void }, options: Partial<ServeOptions> = {}) {
  let mayStart = false;
  const tuning = { pingEveryMs: 1, jitterMs: 0, mayStart: () => mayStart } as NonNullable<ServeOptions["tuning"]>;
  const node = await startTestNode(t, { peers: [source.url], tuning, ...options });
  const [own, theirs] = [connect(node.url), connect(source.url)];
  await until("the node knows that it lacks data", async () => (await own.status()).peers.some(({ inSync }) => inSync === false), [node]);
  node.tick();
  const finish = async (): Promise<void> => {
    mayStart = true;
    const isDone = async () => (await own.status()).ready && node.kv.hash() === (await theirs.status()).hash;
    await until("the copy is complete", isDone, [node, { tick: () => source.tick?.() }]);
  };
  return { node, finish };
}

/** A watch detects that its node is cut off from its peers, and moves to a better connected one. */
import test, { type ExecutionContext } from "ava";
import type { WatchState } from "../../../lib/client/sdk/connect.ts";
import { watchConnectivity } from "../../../lib/client/sdk/watch.ts";
import { createNodes } from "../../../lib/client/sdk/nodes.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { CLOSED_URL, problem, startStub } from "./support.ts";

type PeerStatus = "alive" | "dead" | "unknown";

/** Starts a stub node that reports these peer states, or rejects the status request. */
function startNodeWithPeers(t: ExecutionContext, ...peers: readonly PeerStatus[]): Promise<string> {
  return startStub(t, (incoming, outgoing) => {
    if (incoming.url === "/status") return void outgoing.end(JSON.stringify({ ready: true, peers: peers.map((status) => ({ status })) }));
    outgoing.writeHead(200, { "content-type": "text/event-stream" }).write("id: a-1\n\n");
  });
}

interface WatchOutcome {
  /** The node that gets the next request, if the stream was closed. */
  readonly left: string | undefined;
  readonly state: string | undefined;
}

async function pollConnectivity(t: ExecutionContext, addresses: readonly string[]): Promise<WatchOutcome> {
  const nodes = createNodes(addresses, { fetch: (input, init) => fetch(input, init), token: undefined, timeoutMs: 10_000 });
  let preferred: string | undefined;
  let isClosed = false;
  let state: string | undefined;
  const chunks = (async function* () {})();
  const stream = { node: addresses[0]!, chunks, close: () => (isClosed = true) };
  const stop = watchConnectivity({ ...nodes, prefer: (address) => (preferred = address) }, stream, (next) => (state = next), 10);
  await until("it has looked", () => isClosed || state !== undefined);
  stop();
  return { left: isClosed ? preferred : undefined, state };
}

test("a watch stays with a well connected node", async (t) => {
  const full = await startNodeWithPeers(t, "alive", "alive");
  const most = await startNodeWithPeers(t, "alive", "dead");
  const fresh = await startNodeWithPeers(t, "unknown", "unknown");
  const alone = await startNodeWithPeers(t);
  for (const watched of [full, most, fresh, alone])
    t.deepEqual(await pollConnectivity(t, [watched, full]), { left: undefined, state: "live" });
  const silent = await startStub(t, (_, outgoing) => void outgoing.writeHead(401).end(problem("no-token", 401)));
  t.deepEqual(await pollConnectivity(t, [silent, full]), { left: undefined, state: "live" });
});

test("a watch leaves an isolated or dead node for a better one, or else reports behind", async (t) => {
  const cut = await startNodeWithPeers(t, "dead", "dead");
  const good = await startNodeWithPeers(t, "dead", "alive");
  t.deepEqual(await pollConnectivity(t, [cut, CLOSED_URL, good]), { left: good, state: undefined });
  t.deepEqual(await pollConnectivity(t, [CLOSED_URL, cut]), { left: cut, state: undefined });
  t.deepEqual(await pollConnectivity(t, [cut, cut, CLOSED_URL]), { left: undefined, state: "behind" });
  t.deepEqual(await pollConnectivity(t, [cut]), { left: undefined, state: "behind" });
});

test("a watch fails over automatically and reports its states", async (t) => {
  const cut = await startNodeWithPeers(t, "dead", "dead");
  const node = await startTestNode(t);
  const states: WatchState[] = [];
  const watch = connect({ nodes: [cut, node.url] }).watch({ onState: (state) => states.push(state) });
  t.is(watch.state, "connecting");
  await watch.opened;
  t.is(watch.node, cut);
  for await (const change of watch) {
    t.deepEqual(change, { kind: "reset" });
    break;
  }
  t.is(watch.node, node.url);
  t.deepEqual(states, ["live", "reconnecting", "live", "closed"]);
});

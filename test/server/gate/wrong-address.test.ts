/** Names that lead to the wrong node, over real sockets. A proxy stands for a name: connections that are open stay where they lead. */
import test from "ava";
import { Peer } from "../../../lib/cluster/membership/peer.ts";
import { incarnationIn } from "../../../lib/core/data/dot.ts";
import { OnceClient } from "../../../lib/net/transport/once.ts";
import { ForwardingPeer } from "../../../lib/server/forwarding/peer.ts";
import type { MemberRow } from "../../../lib/server/membership-operations.ts";
import { flushMicrotasks } from "../../support/driven-nodes.ts";
import { send } from "../../support/http.ts";
import { startProxiedCluster, until, type OptionsOf, type TestNode } from "../../support/nodes.ts";
import { openProxy, type TcpProxy } from "../../support/proxy.ts";
import { RING, ringReport, settled } from "../../support/rings.ts";
import type { Teardown } from "../../support/teardown.ts";

type Named = TestNode & { readonly proxy: TcpProxy };

async function startNamed(t: Teardown, count: number, optionsOf: OptionsOf): Promise<Named[]> {
  const nodes = await startProxiedCluster(t, count, (port) => openProxy(t, port), optionsOf);
  await allUp(nodes);
  return nodes;
}

function allUp(nodes: readonly Named[]): Promise<void> {
  const seesAll = async ({ url }: Named): Promise<boolean> => {
    const { peers } = (await send(url, "GET", "/status")).json as { peers: { status: string }[] };
    return peers.length === nodes.length - 1 && peers.every(({ status }) => status === "alive");
  };
  return until("all nodes to see each other", async () => (await Promise.all(nodes.map(seesAll))).every(Boolean), nodes);
}

const reportsOf = ({ lines }: Named): string[] => lines.filter((line) => line.includes(" answers at "));

/** Each node comes back on the IP address of the next, until all have noticed. Then the names are corrected. */
async function rotateForAWhile(nodes: readonly Named[]): Promise<void> {
  const ports = nodes.map(({ proxy }) => proxy.targetPort);
  for (const [at, { proxy }] of nodes.entries()) {
    proxy.targetPort = ports[(at + 1) % ports.length]!;
    proxy.begin({ kind: "refuse" });
    proxy.end();
  }
  await until("each node to report the wrong address", () => nodes.every((node) => reportsOf(node).length > 0), nodes);
  for (const [at, { proxy }] of nodes.entries()) proxy.targetPort = ports[at]!;
  await allUp(nodes);
}

test("two nodes on each other's address find each other again", async (t) => {
  const nodes = await startNamed(t, 2, () => ({}));
  await rotateForAWhile(nodes);
  t.is((await send(nodes[0]!.url, "POST", "/store?w=2", { body: '{"key":"k","value":1}' })).status, 200);
  t.is(reportsOf(nodes[0]!).length, 1);
});

test("a ring on rotated addresses keeps its table", async (t) => {
  const nodes = await startNamed(t, 3, () => RING);
  await settled(nodes);
  const before = await ringReport(nodes[0]!);
  await rotateForAWhile(nodes);
  await settled(nodes);
  t.is((await ringReport(nodes[0]!)).version, before.version);
});

test("a forwarded call that meets the wrong node is refused, and the next one uses a new connection", async (t) => {
  const [right, wrong] = (await startNamed(t, 2, () => ({ primary: true }))) as [Named, Named];
  const name = await openProxy(t, wrong.proxy.targetPort);
  const { members } = (await send(right.url, "GET", "/v1/members")).json as { members: MemberRow[] };
  const member = new Peer(name.url, true, 1_000, 0);
  member.id = incarnationIn(members.find(({ asked }) => asked)!.id);
  const client = new OnceClient({ address: "http://localhost:1", bytesMax: 1_000 });
  t.teardown(() => client.close());
  const peer = new ForwardingPeer(member, client);
  t.is(await peer.clientAddress(), undefined);
  // The pool reuses a connection only from the next turn on.
  await flushMicrotasks();
  name.targetPort = right.proxy.targetPort;
  t.not(await peer.clientAddress(), undefined);
});

/** Reverse polls over HTTP, where only one node can connect: behind a reverse proxy, with TLS, and with a man in the middle. */
import { createServer, request, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import test, { type ExecutionContext } from "ava";
import { LEVEL } from "../../lib/core/wire/extras.ts";
import { encodeFrame } from "../../lib/core/wire/frame.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { longTest } from "../support/long.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { freePorts } from "../support/ports.ts";
import { certificatesFor, clusterKeyFile } from "../support/secrets.ts";
import { someOf } from "../support/explained.ts";

interface Proxy {
  readonly url: string;
  /** The number of long polls. */
  waiting: number;
  answered: number;
  /** The requests that the proxy aborted after its idle timeout. */
  cut: number;
  /** Replaces the response to a long poll. */
  forged: Buffer | undefined;
}

/** A proxy that buffers whole responses and aborts any that takes longer than `idleMs`. */
async function startProxy(t: ExecutionContext, port: number, idleMs: number): Promise<Proxy> {
  const pass = (incoming: IncomingMessage, outgoing: ServerResponse): void => {
    const waits = String(incoming.headers["prefer"]).startsWith("wait=");
    if (waits) proxy.waiting++;
    const { method, url: path, headers } = incoming;
    const onward = request({ port, host: "localhost", method, path, headers, agent: false }, (answer) => {
      const chunks: Buffer[] = [];
      answer.on("data", (chunk: Buffer) => chunks.push(chunk));
      answer.on("end", () => {
        const body = waits && answer.statusCode === 200 && proxy.forged !== undefined ? proxy.forged : Buffer.concat(chunks);
        const { "content-length": _, "transfer-encoding": __, ...others } = answer.headers;
        if (waits) proxy.answered++;
        outgoing.writeHead(answer.statusCode ?? 502, others).end(body);
      });
    });
    onward.setTimeout(idleMs, () => {
      proxy.cut++;
      onward.destroy();
    });
    onward.on("error", () => outgoing.destroy());
    onward.on("close", () => waits && proxy.waiting--);
    outgoing.on("close", () => onward.destroy());
    incoming.pipe(onward);
  };
  const server: Server = createServer(pass);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.teardown(() => server.close());
  t.teardown(() => server.closeAllConnections());
  const proxy: Proxy = {
    ...{ url: `http://localhost:${(server.address() as AddressInfo).port}`, waiting: 0, answered: 0, cut: 0, forged: undefined },
  };
  return proxy;
}

interface Pair {
  readonly office: TestNode;
  readonly home: TestNode;
  readonly proxy: Proxy | undefined;
}

/** One ping per second, the fastest rate that nodes support. */
const TUNING = { pingEveryMs: 1_000, jitterMs: 0 };

async function startPair(t: ExecutionContext, given: Partial<ServeOptions>, idleMs?: number): Promise<Pair> {
  const options = { ...given, tuning: TUNING };
  const [port, nowhere] = (await freePorts(2)) as [number, number];
  const address = `${options.tls === undefined ? "http" : "https"}://localhost:${nowhere}`;
  const office = await startTestNode(t, { ...options, port, peers: [address] });
  const proxy = idleMs === undefined ? undefined : await startProxy(t, port, idleMs);
  const home = await startTestNode(t, { ...options, address, peers: [proxy?.url ?? office.address] });
  return { office, home, proxy };
}

const isReversePolled = (office: TestNode) => () => {
  const [peer] = office.kv.status().peers;
  return peer?.status === "alive" && peer.connects === "peer";
};

const put = (node: TestNode, key: string) => node.kv.write([{ key, value: Buffer.from("1") }]);

test("reverse polls work with TLS and a cluster key", async (t) => {
  const tls = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const { office, home } = await startPair(t, { tls, clusterKeyFile: await clusterKeyFile(t) });
  await until("the office is polled", isReversePolled(office), [office, home]);
  await put(office, "k");
  await until("home has the write", () => home.kv.get("k") !== undefined);
  t.is(home.kv.status().peers[0]?.connects, "this-node");
});

test("reverse polls work between two machines that both advertise localhost", async (t) => {
  const office = await startTestNode(t, { tuning: TUNING });
  const homes = await Promise.all(
    ["one", "two"].map((name) =>
      startTestNode(t, { name, tuning: TUNING, address: office.address, peers: [office.address.replace("localhost", "127.0.0.1")] }),
    ),
  );
  const names = () =>
    office.kv
      .status()
      .peers.filter(({ status, connects }) => status === "alive" && connects === "peer")
      .map(({ name }) => name);
  await until("both nodes poll the office", () => names().sort().join() === "one,two", [office, ...homes]);
  await put(office, "k");
  await until("both nodes have the write", () => homes.every((home) => home.kv.get("k") !== undefined));
  await put(homes[0]!, "l");
  await until("each node has the other's write", () => homes[1]!.kv.get("l") !== undefined, [office, ...homes]);
  t.is(office.kv.status().peers.length, 2);
});

longTest("behind a reverse proxy, each poll is answered before the proxy's idle timeout", async (t) => {
  const { office, home, proxy } = await startPair(t, {}, 10_000);
  await until("the office is polled", isReversePolled(office), [office, home]);
  const { answered } = proxy!;
  await until("one poll has expired and another is waiting", () => proxy!.answered > answered && proxy!.waiting === 1);
  t.is(proxy!.cut, 0);
  const long = /duration_seconds_bucket\{route="POST \/peer",le="(?:5|\+Inf)"\} (\d+)/g;
  const counts = [...(await (await fetch(`${office.url}/metrics`)).text()).matchAll(long)].map(([, count]) => count);
  t.is(counts.length, 2);
  t.is(counts[0], counts[1], "the wait of a long poll does not count as latency");
  await put(office, "k");
  await until("home has the write", () => home.kv.get("k") !== undefined);
});

test("a response forged by a man in the middle is rejected", async (t) => {
  const { office, home, proxy } = await startPair(t, { clusterKeyFile: await clusterKeyFile(t) }, 10_000);
  await until("the office is polled", isReversePolled(office), [office, home]);
  const summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 1, context: "c".repeat(8) };
  const { address } = home;
  proxy!.forged = encodeFrame({
    kind: "ping",
    exchange: 1,
    name: "mallory",
    address,
    instance: "mmmmmmmm",
    summary,
    extras: { level: LEVEL },
  });
  const { answered } = proxy!;
  await put(office, "k");
  await until("the push was modified in transit", () => proxy!.answered > answered);
  t.is(home.kv.get("k"), undefined);
  t.false(...someOf(home.kv.status().peers, ({ name }) => name === "mallory"));
  proxy!.forged = undefined;
  await until("home has the write", () => home.kv.get("k") !== undefined, [office, home]);
});

/** Every way of ending a connection. redis-server must pass the same table as a node. */
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import { text as readAll } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import test, { type ExecutionContext } from "ava";
import { OldRequests } from "../../../../lib/net/listener/old-requests.ts";
import { watchPauses } from "../../../../lib/server/stalls.ts";
import { findingsIn } from "../../../../lib/client/doctor/findings.ts";
import type { Cluster } from "../../../../lib/client/doctor/cluster-status.ts";
import { pipeInto, startRedisServer } from "../../../api/redis/compare.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { PRIMARY, range } from "../../../server/primary/support.ts";
import { testOnLinux } from "../../../support/linux.ts";
import { send } from "../../../support/http.ts";
import { logInto, startTestNode, until } from "../../../support/nodes.ts";
import { freePorts } from "../../../support/ports.ts";
import { certificatesFor, clusterKeyFile } from "../../../support/secrets.ts";
import { waitFor } from "../../../support/wait.ts";

const LARGE = "7".repeat(900_000);

const http = (target: string, body = "") => `${target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

/** Each leaves 50 in its key. */
const REQUESTS = {
  pipeline: { text: (key: string) => `INCR ${key}\r\nEXISTS ${key}\r\n`.repeat(50), reply: /^(:\d+\r\n){100}$/ },
  multi: {
    text: (key: string) => `INCR ${key}\r\nWATCH ${key}\r\nMULTI\r\nINCRBY ${key} 49\r\nEXEC\r\nDEL ${key}`,
    reply: /\*1\r\n:50\r\n$/,
  },
  http: { text: (key: string) => http(`PUT /v1/kv/${key}`, "50"), reply: /^HTTP\/1.1 20[^]*\}$/ },
};

async function open(port: number, isSecure: boolean): Promise<{ readonly tcp: Socket; readonly socket: Socket }> {
  const tcp = connect({ port, host: "127.0.0.1", noDelay: true });
  const socket = isSecure ? connectTls({ socket: tcp, rejectUnauthorized: false }) : tcp;
  await once(socket, isSecure ? "secureConnect" : "connect");
  return { tcp, socket };
}

/** Sends, half-closes, and reads to the end. */
async function ask(port: number, isSecure: boolean, text: string): Promise<string> {
  return readAll((await open(port, isSecure)).socket.end(text));
}

async function start(t: ExecutionContext, server: string, isSecure: boolean, lines: string[]): Promise<number> {
  const tls = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const ports = await freePorts(2);
  if (server === "redis-server") {
    const files = ["--tls-cert-file", tls.cert, "--tls-key-file", tls.key];
    const plain = await startRedisServer(t, ["--tls-port", String(ports[0]), "--tls-auth-clients", "no", ...files]);
    return isSecure ? ports[0]! : plain;
  }
  const options = { log: logInto(lines), ...(isSecure && { tls, clusterKeyFile: await clusterKeyFile(t) }) };
  if (server === "a single node") return (await startTestNode(t, options)).port;
  const urls = ports.map((port) => `${isSecure ? "https" : "http"}://127.0.0.1:${port}`);
  const startAt = (port: number, at: number) =>
    startTestNode(t, { ...options, ...PRIMARY, name: `node${at}`, port, address: urls[at]!, peers: urls.toSpliced(at, 1) });
  const nodes = await Promise.all(ports.map(startAt));
  const roles = async () =>
    Promise.all(ports.map(async (port) => /"role":"(\w+)"/.exec(await ask(port, isSecure, http("GET /status")))?.[1]));
  await until("the election", async () => (await roles()).sort().join() === "follower,primary", nodes);
  return ports[(await roles()).indexOf("follower")]!;
}

for (const server of ["redis-server", "a single node", "a follower"]) {
  for (const isSecure of [false, true]) {
    test(`${server} runs what was sent whole over ${isSecure ? "TLS" : "TCP"}, however the connection ends`, async (t) => {
      const lines: string[] = [];
      const port = await start(t, server, isSecure, lines);
      let stalls = 0;
      t.teardown(watchPauses(new OldRequests(), logInto([]), () => stalls++).stop);
      for (const [name, { text, reply }] of Object.entries(REQUESTS)) {
        if (name === "http" && server === "redis-server") continue;
        for (const ending of ["half-close", "close", "reset"]) {
          const key = `${name}:${ending}`;
          const { tcp, socket } = await open(port, isSecure);
          // The server must have finished its handshake before a reset.
          socket.write(name === "http" ? http("GET /healthz") : "PING\r\n");
          await once(socket, "data");
          const [stallsBefore, linesBefore] = [stalls, lines.length];
          const received = ending === "half-close" ? await readAll(socket.end(text(key))) : undefined;
          if (received === undefined) socket.write(text(key), () => (ending === "close" ? socket.destroy() : tcp.resetAndDestroy()));
          // On a busy machine a follower may really stall, and must then refuse.
          const wasOld = () => stalls > stallsBefore && lines.slice(linesBefore).some((line) => line.includes("refused an old write"));
          await until(key, async () => wasOld() || (await ask(port, isSecure, `GET ${key}\r\n`)) === "$2\r\n50\r\n");
          t.true(received === undefined || reply.test(received) || wasOld(), received);
        }
      }
    });
  }
}

test("an HTTP client that half-closes gets streamed and pipelined responses whole", async (t) => {
  const { url, port } = await startTestNode(t);
  await send(url, "PUT", "/v1/kv/large", { body: `"${LARGE}"` });
  const received = await ask(port, false, http("GET /v1/kv/large") + http("GET /store"));
  t.is(received.match(/HTTP\/1.1 200/g)?.length, 2);
  t.true(received.length > 2 * LARGE.length && received.endsWith("\r\n0\r\n\r\n"), received.slice(-20));
});

test("blank lines may precede the first request", async (t) => {
  const { port } = await startTestNode(t);
  for (const file of ["", "\nSET a 1\n"]) await pipeInto(port, Buffer.from(file));
  t.regex(await ask(port, false, `\r\n${http("GET /v1/kv/a")}`), /^HTTP\/1.1 200/);
});

testOnLinux("the kernel probes an idle connection, whatever its protocol", async (t) => {
  const hex = (port: number): string => port.toString(16).toUpperCase().padStart(4, "0");
  for (const isSecure of [false, true]) {
    const port = await start(t, "a single node", isSecure, []);
    const { tcp, socket } = await open(port, isSecure);
    // State 01 is established, and timer 02 is keepalive.
    const row = new RegExp(`:${hex(port)} \\w+:${hex(tcp.localPort!)} 01 \\S+ 02:(\\w+)`);
    const [, ticks] = await waitFor("the timer", async () => row.exec(await readFile("/proc/self/net/tcp", "latin1")) ?? undefined);
    t.true(parseInt(ticks!, 16) > 100 * 60, "the first probe is over a minute away, so that a short outage meets none");
    socket.destroy();
  }
});

test("doctor warns before the slots for Redis clients run out", async (t) => {
  const { url, port } = await startTestNode(t, { clientsMax: 10 });
  await Promise.all(range(8).map(async () => (await connectLines(t, port))("PING")));
  const findings = findingsIn((await send(url, "GET", "/v1/cluster")).json as Cluster);
  t.regex(findings.map(({ what }) => what).join(), /has 8 of at most 10 Redis clients/);
});

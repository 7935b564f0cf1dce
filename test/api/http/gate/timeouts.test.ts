/** Slow and hung connections of every kind are closed within 15 seconds, and the node is unaffected. A silent one may be a Redis client (protocol.test.ts). */
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import test, { type ExecutionContext } from "ava";
import { send } from "../../../support/http.ts";
import { longTest } from "../../../support/long.ts";
import { startTestNode, type TestNode } from "../../../support/nodes.ts";
import { certificatesFor } from "../../../support/secrets.ts";

const GONE_WITHIN_MS = 15_000;

/** Time is counted in timer ticks of this length. On a busy machine they stretch, as the node's timers do. */
const TICK_MS = 20;

interface SlowClient {
  readonly what: string;
  /** Sent at once. */
  readonly head: string;
  /** Sent once a second. */
  readonly drip?: string;
  /** Never reads the response. */
  readonly neverReads?: boolean;
  /** The start of the expected response; undefined if none is required. */
  readonly response?: RegExp;
}

const SLOW_CLIENTS: readonly SlowClient[] = [
  {
    what: "headers that never end",
    head: "GET /ping HTTP/1.1\r\nhost: localhost\r\n",
    drip: "x: y\r\n",
    response: /^HTTP\/1\.1 408 .*error/s,
  },
  { what: "half a request line", head: "GET /pi", drip: "n" },
  {
    what: "a body that trickles",
    head: "POST /store HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000\r\n\r\n",
    drip: " ",
    response: /^HTTP\/1\.1 408 .*error/s,
  },
  {
    what: "a body in chunks that never end",
    head: "GET /store/key HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\n",
    drip: "1\r\n \r\n",
    response: /^HTTP\/1\.1 408 .*error/s,
  },
  {
    what: "a frame that trickles",
    head: "POST /peer HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/octet-stream\r\ncontent-length: 999\r\n\r\n",
    drip: "x",
    // Over TLS it is rejected at once, because it presents no certificate.
    response: /^HTTP\/1\.1 40[83] .*error/s,
  },
  {
    what: "an unfinished request that already has its response",
    head: "GET /ping HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000\r\n\r\n",
    drip: " ",
    response: /^HTTP\/1\.1 200 /,
  },
  { what: "an idle keep-alive connection", head: "GET /ping HTTP/1.1\r\nhost: localhost\r\n\r\n", response: /^HTTP\/1\.1 200 / },
  { what: "a reader of the store that does not read", head: "GET /store HTTP/1.1\r\nhost: localhost\r\n\r\n", neverReads: true },
  {
    what: "a reader of a large value that does not read",
    head: "GET /store/key?key=large HTTP/1.1\r\nhost: localhost\r\n\r\n",
    neverReads: true,
  },
  {
    what: "many pipelined requests whose responses are not read",
    head: "GET /store/key?key=large HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(50),
    neverReads: true,
  },
];

/** Resolves with the received text when the server closes the connection, or with undefined if it does not in time. */
function runClient(port: number, isTls: boolean, { head, drip, neverReads = false }: SlowClient): Promise<string | undefined> {
  return new Promise((resolve) => {
    let received = "";
    let timer: NodeJS.Timeout | undefined;
    // Nothing may be written before the head, however long the TLS handshake takes.
    const begin = (): void => {
      socket.write(head);
      // A paused socket only notices that it was closed when it writes.
      if (neverReads) timer = setInterval(() => socket.write("\r\n"), 250);
      else if (drip !== undefined) timer = setInterval(() => setImmediate(sendDrip, drip), 1_000);
    };
    const target = { port, host: "127.0.0.1", rejectUnauthorized: false };
    const socket = isTls ? connectTls(target, begin) : connect(target, begin);
    if (neverReads) socket.pause();
    else socket.on("data", (chunk: Buffer) => (received += chunk.toString("latin1")));
    // A write to a closed connection fails, and Node then drops unread data. setImmediate runs after the poll phase, so a response that has
    // arrived is read first. No more is sent after an error response.
    const sendDrip = (text: string): void => void (/^HTTP\/1\.1 4/.test(received) || socket.write(text));
    let ticks = 0;
    const deadline = setInterval(() => ++ticks * TICK_MS > GONE_WITHIN_MS && end(undefined), TICK_MS);
    const end = (outcome: string | undefined): void => {
      clearInterval(timer);
      clearInterval(deadline);
      socket.destroy();
      resolve(outcome);
    };
    socket.on("error", () => end(received));
    socket.on("close", () => end(received));
  });
}

const OPEN = "still open";

/** A connection without a complete request line may be closed without a response. */
const NOTHING = /^(HTTP\/1\.1 408 .*)?$/s;

/** Runs all slow clients at once, and checks that the data is unchanged. */
async function checkSlowClients(t: ExecutionContext, { port, kv }: TestNode, isTls: boolean): Promise<void> {
  const value = Buffer.from(JSON.stringify("x".repeat(1024 * 1024)));
  for (let i = 0; i < 30; i++) await kv.write([{ key: `k${i}`, value }]);
  await kv.write([{ key: "large", value: Buffer.from(JSON.stringify("x".repeat(8 * 1024 * 1024 - 2))) }]);
  const hash = kv.hash();
  const outcomes = await Promise.all(SLOW_CLIENTS.map((each) => runClient(port, isTls, each)));
  for (const [i, { what, response = NOTHING }] of SLOW_CLIENTS.entries()) t.regex(outcomes[i] ?? OPEN, response, what);
  t.is(kv.hash(), hash);
}

test("slow and hung connections are closed within 15 s, each with the expected response", async (t) => {
  const node = await startTestNode(t, { idleMs: 10_000, valueBytesMax: 8 * 1024 * 1024 });
  await checkSlowClients(t, node, false);
  t.is((await send(node.url, "GET", "/ping")).status, 200);
  const { json } = await send(node.url, "GET", "/status");
  t.is(json.refused.requests.slow >= 4, true);
});

longTest("slow and hung TLS connections are closed within 15 s", async (t) => {
  const certificates = await certificatesFor(t, ["localhost"]);
  const node = await startTestNode(t, { idleMs: 10_000, valueBytesMax: 8 * 1024 * 1024, tls: certificates.paths("localhost") });
  await checkSlowClients(t, node, true);
  const ping = "GET /ping HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
  t.regex((await runClient(node.port, true, { what: "a ping", head: ping })) ?? "", /pong/);
});

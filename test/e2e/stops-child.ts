/**
 * Starts and stops a TLS listener again and again, beside clients that come and go. It exits with an error if a stop never ends, or if a
 * connection that has ended keeps its socket. Arguments: the certificate, its key, the CA, and the number of stops.
 */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectTcp, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { listenHttp, type HttpServer } from "../../lib/net/listener/server.ts";
import { waitFor } from "../support/wait.ts";

const [certFile, keyFile, caFile, stops] = process.argv.slice(2) as [string, string, string, string];
const tls = { cert: readFileSync(certFile, "utf8"), key: readFileSync(keyFile, "utf8"), ca: readFileSync(caFile, "utf8") };

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const frame = (type: number, length: number) => Buffer.from([0, 0, length, type, 0, 0, 0, 0, 0, ...Array<number>(length).fill(0)]);
const [SETTINGS, GOAWAY] = [frame(4, 0), frame(7, 8)];

/** These clients never close their side, like one whose machine has vanished. */
function openSilent(port: number, ...parts: readonly (string | Buffer)[]): Socket {
  const socket = connectTls({ port, host: "127.0.0.1", ca: tls.ca, ALPNProtocols: ["h2", "http/1.1"] });
  socket.allowHalfOpen = true;
  for (const part of parts) socket.write(part);
  return socket.on("error", () => undefined).resume();
}

const CLIENTS: readonly ((port: number) => Socket)[] = [
  (port) => openSilent(port, PREFACE, SETTINGS),
  (port) => openSilent(port, PREFACE, SETTINGS, GOAWAY),
  (port) => openSilent(port, "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"),
  (port) => openSilent(port, "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n1"),
  (port) => openSilent(port, "PING\r\n"),
  (port) => openSilent(port),
  (port) => connectTcp({ port, host: "127.0.0.1", allowHalfOpen: true }).on("error", () => undefined),
];

function curl(port: number): Promise<unknown> {
  return once(execFile("curl", ["--silent", "--http2", `--cacert`, caFile, `https://127.0.0.1:${port}/`]), "exit");
}

async function start(): Promise<HttpServer> {
  const server = await listenHttp({ hostname: "127.0.0.1", port: 0, tls });
  server.serve({ fetch: () => new Response("ready") });
  // Another protocol's handler that never closes its connections.
  server.setOtherProtocolHandler!((first) => first.toString().startsWith("PING"));
  return server;
}

async function stopBesideClients(round: number): Promise<void> {
  const server = await start();
  const sockets = [CLIENTS[round % CLIENTS.length]!(server.port)];
  await (round % 4 === 0 ? curl(server.port) : sleep(round % 30));
  let hasEnded = false;
  void server.close(50).then(() => (hasEnded = true));
  await waitFor(`stop ${round} to end`, () => hasEnded);
  for (const socket of sockets) socket.destroy();
}

async function endConnectionsWhileRunning(): Promise<void> {
  const server = await start();
  const socket = CLIENTS[1]!(server.port);
  await once(socket, "secureConnect");
  for (let times = 0; times < 10; times++) await curl(server.port);
  await waitFor("the sockets of ended connections to close", () => server.capacity.connections === 0);
  socket.destroy();
  await server.close(50);
}

await endConnectionsWhileRunning();
for (let first = 0; first < Number(stops); first += 4) await Promise.all([0, 1, 2, 3].map((at) => stopBesideClients(first + at)));
console.log(`${stops} stops have ended`);

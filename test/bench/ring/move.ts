/** A node joins a loaded ring while clients read and write. The baseline sends the same number of bytes over a socket into a file. */
import { once } from "node:events";
import { createReadStream, createWriteStream } from "node:fs";
import { rm, stat } from "node:fs/promises";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { DATA_FILE } from "../../../lib/storage/lmdb/probe.ts";
import { post, stop, text, type Server } from "../servers.ts";
import { keyAt, settle, startMember, statusOf, VALUE, type BenchNode } from "./clusters.ts";

export interface JoinFigures {
  readonly keys: number;
  readonly bytes: number;
  readonly seconds: number;
  readonly copySeconds: number;
  readonly restP99Ms: number;
  readonly moveP99Ms: number;
}

const CLIENTS = 4;
const THINK_MS = 10;
const AT_REST_MS = 12_000;

/** Stops the new node afterwards. The time runs from its first response until the old holders have dropped their copies. */
export async function measureJoin(home: string, ring: readonly BenchNode[], flags: readonly string[], keys: number): Promise<JoinFigures> {
  await p99During(ring, keys, sleep(AT_REST_MS / 4));
  const restP99Ms = await p99During(ring, keys, sleep(AT_REST_MS));
  const added = await startMember(home, [Number(new URL(ring[0]!.url).port)], flags);
  const startedMs = performance.now();
  const moveP99Ms = await p99During(ring, keys, settle([...ring, added], false));
  const seconds = (performance.now() - startedMs) / 1_000;
  const { keysHere } = await statusOf(added);
  await stop(added);
  const file = join(added.folder, DATA_FILE);
  return {
    keys: keysHere,
    bytes: (await stat(file)).size,
    seconds,
    copySeconds: await copy(file, join(home, "copy")),
    restP99Ms,
    moveP99Ms,
  };
}

/** The clients use all old nodes and all keys. One request in four is a write. */
async function p99During(nodes: readonly Server[], keys: number, work: Promise<void>): Promise<number> {
  const latencies: number[] = [];
  let [isDone, sent] = [false, 0];
  const client = async (): Promise<void> => {
    for (; !isDone; await sleep(THINK_MS)) {
      const [i, sentMs] = [sent++, performance.now()];
      const [{ url }, key] = [nodes[i % nodes.length]!, keyAt((i * 7_919) % keys)];
      if (i % 4 === 0) await post(`${url}/store`, `{"key":"${key}","value":"${VALUE}"}`);
      else if (!(await text(`${url}/store/key?key=${key}`)).includes(VALUE)) throw new Error(`${url} did not return ${key}`);
      latencies.push(performance.now() - sentMs);
    }
  };
  await Promise.all([work.finally(() => (isDone = true)), ...Array.from({ length: CLIENTS }, client)]);
  return latencies.sort((a, b) => a - b)[Math.floor(latencies.length * 0.99)]!;
}

async function copy(from: string, to: string): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const startedMs = performance.now();
  const received = once(server, "connection").then(([socket]) => pipeline(socket as Socket, createWriteStream(to, { flush: true })));
  await Promise.all([received, pipeline(createReadStream(from), connect((server.address() as AddressInfo).port, "127.0.0.1"))]);
  const seconds = (performance.now() - startedMs) / 1_000;
  server.close();
  await rm(to);
  return seconds;
}

/**
 * Redis clients for the loads that redis-benchmark cannot generate: two commands in turn, keys that never repeat, and figures for each
 * second. Every reply is checked.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";
import { createHistogram } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { CLIENTS, type Timing } from "./redis-programs.ts";

/** 80 bytes that do not compress. */
export const VALUE = randomBytes(60).toString("base64url");

/** Commands that are sent together, and a pattern for all of their replies. The replies have `lines` lines in total. */
export interface Step {
  readonly text: string;
  readonly lines: number;
  readonly expected: RegExp;
}

export interface Run extends Timing {
  readonly requests: number;
  readonly maxMs: number;
  /** The longest time in which no client finished a request. */
  readonly stallMs: number;
  /** The requests that finished in each whole second. */
  readonly perSecond: readonly number[];
}

export function command(...words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

/** Sets the keys in one pipeline. */
export function setStep(keys: readonly string[]): Step {
  return { text: keys.map((key) => command("SET", key, VALUE)).join(""), lines: keys.length, expected: /^(\+OK\r\n)+$/ };
}

/** The 16-byte key that redis-benchmark makes of `key:__rand_int__` for this number. */
export function keyAt(number: number): string {
  return `key:${String(number).padStart(12, "0")}`;
}

export function randomKey(keys: number): string {
  return keyAt(Math.floor(Math.random() * keys));
}

/** Each client runs the steps of one request after another, until `next` returns none, and at most one request in `everyMs`. */
export async function runClients(
  url: string,
  next: (elapsedMs: number) => readonly Step[] | undefined,
  everyMs = 0,
  clientCount = CLIENTS,
): Promise<Run> {
  const clients = await Promise.all(Array.from({ length: clientCount }, () => openClient(url)));
  const latencies = createHistogram();
  const perSecond: (number | undefined)[] = [];
  const beganMs = performance.now();
  let lastMs = beganMs;
  let stallMs = 0;
  const work = async (client: Client): Promise<void> => {
    for (let steps = next(0); steps !== undefined; steps = next(lastMs - beganMs)) {
      const sentMs = performance.now();
      for (const step of steps) await client.send(step);
      const nowMs = performance.now();
      latencies.record(Math.ceil(1_000 * (nowMs - sentMs)));
      stallMs = Math.max(stallMs, nowMs - lastMs);
      lastMs = nowMs;
      const second = Math.floor((nowMs - beganMs) / 1_000);
      perSecond[second] = (perSecond[second] ?? 0) + 1;
      if (everyMs > 0) await sleep(everyMs - (performance.now() % everyMs));
    }
  };
  await Promise.all(clients.map(work)).finally(() => clients.forEach((client) => client.close()));
  return {
    requests: latencies.count,
    rate: (1_000 * latencies.count) / (lastMs - beganMs),
    p50: latencies.percentile(50) / 1_000,
    p99: latencies.percentile(99) / 1_000,
    maxMs: latencies.max / 1_000,
    stallMs,
    perSecond: Array.from(perSecond.slice(0, -1), (count) => count ?? 0),
  };
}

interface Client {
  send(step: Step): Promise<void>;
  close(): void;
}

async function openClient(url: string): Promise<Client> {
  let waiting: { readonly step: Step; resolve(): void; reject(error: Error): void } | undefined;
  let received = "";
  const buffer = Buffer.alloc(16_384);
  const callback = (bytes: number): boolean => {
    received += buffer.toString("latin1", 0, bytes);
    if (waiting === undefined || (received.split("\n").length <= waiting.step.lines && !received.startsWith("-"))) return true;
    if (waiting.step.expected.test(received)) waiting.resolve();
    else waiting.reject(new Error(`${url} replied ${JSON.stringify(received.slice(0, 300))}`));
    received = "";
    return true;
  };
  const socket = connect({ host: "127.0.0.1", port: Number(new URL(url).port), noDelay: true, onread: { buffer, callback } });
  await once(socket, "connect");
  socket.on("error", (error) => waiting?.reject(error));
  socket.on("close", () => waiting?.reject(new Error(`${url} closed the connection`)));
  return {
    send: (step) =>
      new Promise((resolve, reject) => {
        waiting = { step, resolve, reject };
        socket.write(step.text, "latin1");
      }),
    close: () => void socket.destroy(),
  };
}

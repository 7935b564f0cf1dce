/** Tells a program that reads --timeout and --pingfreq from one that has the checker's usual values built in. */
import { setTimeout as sleep } from "node:timers/promises";
import { LONG_SECONDS, PING_MS, TIMEOUT_MS } from "../cluster.ts";
import { PING, post, send } from "../http.ts";
import { carriesData, isOn } from "../network.ts";
import type { Program } from "../program.ts";
import { Mistake, type Scene } from "../scene.ts";

/** Starts the fourth node with long times, and gives it a write. It runs beside the other checks, so that it costs little time. */
export async function startFourth(scene: Scene): Promise<void> {
  const { fourth } = scene.cluster;
  if (fourth.isStarted) return;
  await scene.cluster.start(fourth, { isLone: false });
  // Other checks have the hints for a node that does not start, or that makes its client wait.
  writeWhenUp(fourth, scene.options.stopping).catch(() => undefined);
}

async function writeWhenUp(node: Program, signal: AbortSignal): Promise<void> {
  const isUp = (): Promise<boolean> => send(node.port, PING, signal).then(Boolean, () => false);
  while (node.isStarted && !(await isUp())) await sleep(100, undefined, { signal });
  if (node.isStarted) await send(node.port, post("/store", '{"key":"patience","value":1}'), signal);
}

export async function checkTimeoutFlag(scene: Scene): Promise<void> {
  const { aside, fourth } = scene.cluster;
  await observe(scene, 1.25 * TIMEOUT_MS);
  const tookMs = Math.min(...aside.messages.filter(carriesData).map(({ atMs, gaveUpMs = Infinity }) => gaveUpMs - atMs));
  if (tookMs > (1_000 * LONG_SECONDS) / 2) return;
  throw new Mistake({
    last: `${fourth.name} is started with --timeout=${LONG_SECONDS}, and its push gets no answer`,
    expected: `it waits for ${LONG_SECONDS} s`,
    seen: `it gives up after ${Math.round(tookMs)} ms`,
    hint: "Take the time limit from --timeout.",
  });
}

export async function checkPingFlag(scene: Scene): Promise<void> {
  const { aside, fourth } = scene.cluster;
  await observe(scene, 3.25 * PING_MS);
  for (const link of aside.links) {
    // One ping at the start and the first of a schedule may be close together.
    const [first, , third] = aside.messages.filter((message) => isOn(link)(message) && !carriesData(message));
    if (first === undefined || third === undefined || third.atMs - first.atMs > (1_000 * LONG_SECONDS) / 2) continue;
    throw new Mistake({
      last: `${fourth.name} is started with --pingfreq=${LONG_SECONDS}`,
      expected: `${LONG_SECONDS} s between its pings`,
      seen: `three pings in ${Math.round(third.atMs - first.atMs)} ms`,
      hint: "Take the time between the pings from --pingfreq.",
    });
  }
}

/** Waits until the fourth node's first push is this old. */
async function observe(scene: Scene, ms: number): Promise<void> {
  await startFourth(scene);
  const { messages } = scene.cluster.aside;
  await scene.until(() => messages.some(carriesData));
  await scene.pause((messages.find(carriesData)?.atMs ?? 0) + ms - performance.now());
}

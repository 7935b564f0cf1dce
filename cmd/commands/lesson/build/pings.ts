/**
 * Waits for what the nodes believe about each other, as their pings show it. The design of step 3 repairs only after a fault that it has
 * noticed, and its repair can overtake a push. A check that ignored either would fail a right node by chance.
 */
import { PING_MS } from "./cluster.ts";
import { HASH } from "./http.ts";
import { carriesData, hasSucceeded, is, isOn, isPending, isPing, type Link, type Message } from "./network.ts";
import type { Scene } from "./scene.ts";

const PINGS = "Ping each peer every --pingfreq seconds, also one that is down. Give up on a ping after --timeout seconds.";

/** Waits until the last ping over each link has failed, unless the nodes would repair anyway. */
export async function untilNoticed(scene: Scene, isBroken: (link: Link) => boolean): Promise<void> {
  const { links, messages } = scene.network;
  if (scene.design === "real" || (scene.design === "dots" && links.some((link) => comparesAgain(messages.filter(isOn(link)))))) return;
  const isNoticed = (link: Link): boolean => {
    const isOver = (message: Message): boolean => message.state !== "held" || message.gaveUpMs !== undefined;
    const last = messages.findLast((message) => isOn(link)(message) && !carriesData(message) && isOver(message));
    return last !== undefined && !isPending(last) && !hasSucceeded(last);
  };
  await scene.awaits(() => links.filter(isBroken).every(isNoticed), "a ping that fails, on each broken link", PINGS);
}

/** Waits until no repair of step 3 is running or due, so that a key can be overwritten or deleted. */
export async function untilCalm(scene: Scene): Promise<void> {
  const { joined, network } = scene.cluster;
  if (joined?.design !== "pairs") return;
  await scene.until(() => {
    if (!network.messages.some(isPing)) return performance.now() - joined.atMs > 1.5 * PING_MS;
    return network.links.every((link) => isCalm(network.messages.filter(isOn(link))));
  });
}

/** A ping starts after the repair that the one before it has caused. */
function isCalm(messages: readonly Message[]): boolean {
  const previous = messages.filter((message) => isPing(message) && !isPending(message)).at(-2);
  if (previous === undefined) return false;
  const since = messages.slice(messages.indexOf(previous));
  return since.every(hasSucceeded) && isPing(since.findLast((message) => !carriesData(message))!);
}

/** Whether a node has asked twice for the hash, with no failure in between. */
export function comparesAgain(messages: readonly Message[]): boolean {
  let asked = 0;
  for (const message of messages) {
    if (!isPending(message) && !hasSucceeded(message)) asked = 0;
    else if (is(message.request, HASH) && ++asked === 2) return true;
  }
  return false;
}

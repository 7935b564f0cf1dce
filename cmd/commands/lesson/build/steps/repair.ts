/** The checks of step 3. */
import { PING_MS } from "../cluster.ts";
import { HASH } from "../http.ts";
import { carriesData, hasSucceeded, is, isOn, isPing, mentions, touches, type Link, type Message } from "../network.ts";
import { comparesAgain, untilCalm, untilNoticed } from "../pings.ts";
import type { Program } from "../program.ts";
import type { Scene } from "../scene.ts";
import { randomCheck } from "../random/play.ts";
import { awkwardPairs, hashAt, newHashAt, PUSHED, QUIET_MS, SAME_HASH, shared, STUDENTS, type Check } from "./check.ts";
import { checkPingFlag } from "./flags.ts";

const REPAIRED = "When a peer is back with another hash, send it all your pairs.";

export const PING_AND_REPAIR: readonly Check[] = [
  {
    name: "hash",
    goal: "The hash follows the data, and not the order of the writes.",
    async play(scene) {
      const [node] = scene.nodes;
      await hashAt(scene, node);
      await untilCalm(scene);
      const key = await shared(scene, "one");
      await scene.agree(HASH, SAME_HASH);
      const before = await hashAt(scene, node);
      await scene.put(node, key, "two");
      await scene.spreads(key, "two", PUSHED);
      await newHashAt(scene, node, [before], "Hash the values too, and not only the keys.");
      if (scene.design === "pairs") await compareStores(scene);
      await scene.agree(HASH, SAME_HASH);
    },
  },
  {
    name: "pings",
    goal: "Each node pings each peer, as often as --pingfreq says.",
    designs: STUDENTS,
    async play(scene) {
      const { links, messages } = scene.network;
      const hint = "Ping each peer every --pingfreq seconds, with GET /ping.";
      for (const link of links) {
        const isRegular = (path: string): boolean => hasRhythm(messages.filter((one) => isOn(link)(one) && one.request.path === path));
        const isPinged = (): boolean => isRegular("/ping") || (scene.design === "dots" && isRegular(HASH.path));
        await scene.awaits(isPinged, `pings from ${link.from.name} to ${link.to.name}, one second apart`, hint);
      }
      // Only the third ping proves that no comparison has followed the second.
      const isKnown = (link: Link): boolean => messages.filter((one) => isOn(link)(one) && isPing(one) && hasSucceeded(one)).length >= 3;
      if (scene.design === "pairs") await scene.until(() => links.every(isKnown));
      await untilCalm(scene);
      if (scene.design === "pairs") for (const link of links) checkComparisons(scene, link);
      await checkPingFlag(scene);
    },
  },
  {
    name: "compare",
    goal: "A peer with the same hash is sent nothing.",
    designs: STUDENTS,
    async play(scene) {
      const [, , away] = scene.nodes;
      await untilCalm(scene);
      await shared(scene, "everywhere");
      await scene.agree(HASH, SAME_HASH);
      scene.setRule((link) => (touches(link, away) ? "refuse" : "pass"), `Requests from and to ${away.name} get 429.`);
      await untilNoticed(scene, (link) => touches(link, away));
      const sent = scene.watch();
      scene.heal();
      const hint = "A ping without a 200 has failed. When the peer is back, ask for its hash, and send pairs only if that differs.";
      const links = scene.network.links.filter((link) => touches(link, away));
      const hashOn = (link: Link): Message | undefined => sent().find((message) => isOn(link)(message) && is(message.request, HASH));
      await scene.awaits(() => links.every((link) => hashOn(link)?.answer !== undefined), "GET /store/hash on each joined link", hint);
      await scene.pause(QUIET_MS);
      // With dots, a repair that began before the cut may still arrive.
      const isNew = (message: Message): boolean => scene.design === "pairs" || message.atMs > (hashOn(message)?.atMs ?? Infinity);
      const needless = sent().find((message) => touches(message, away) && carriesData(message) && isNew(message));
      scene.forbid(needless, "no data, because the hashes are equal", hint);
    },
  },
  {
    name: "restart",
    goal: "A node that restarts gets all pairs back, also if a repair fails midway.",
    async play(scene) {
      const [writer, , victim] = scene.nodes;
      await untilCalm(scene);
      const own = await shared(scene, "before", victim);
      const missed = scene.newKey();
      const pairs = awkwardPairs(scene);
      for (const [key, value] of pairs) await scene.put(writer, key, value);
      await scene.kill(victim);
      await untilNoticed(scene, ({ to }) => to === victim);
      const sent = scene.watch();
      await scene.put(writer, missed, "meanwhile");
      if (scene.design !== "real") {
        const hasFailed = (): boolean => sent().some((one) => one.to === victim && mentions(one, missed) && one.state === "unanswered");
        await scene.awaits(hasFailed, `a push to ${victim.name}`, "Push each write to every peer, also to one that seems to be down.");
      }
      if (scene.design === "pairs") await restartWithFailure(scene, victim, missed);
      else await scene.restart(victim);
      await scene.spreads(missed, "meanwhile", REPAIRED);
      const hint = "Send every pair unchanged: also those that the peer had before, and those that other nodes have written.";
      for (const [key, value] of [[own, "before"] as const, ...pairs]) await scene.spreads(key, value, hint);
      await scene.agree(HASH, hint);
    },
  },
  {
    name: "cut",
    goal: "After a silent cut, all nodes have the keys of both sides.",
    async play(scene) {
      const [one, , away] = scene.nodes;
      const left = scene.newKey();
      const right = scene.newKey();
      const sent = scene.watch();
      scene.setRule((link) => (touches(link, away) ? "hold" : "pass"), `Requests from and to ${away.name} get no answer.`);
      await scene.put(one, left, "left");
      await scene.put(away, right, "right");
      const hint = "A peer is also down if a ping takes over --timeout seconds. Give up then, and close the connection.";
      const hasGivenUp = (link: Link): boolean =>
        sent().some((ping) => isOn(link)(ping) && !carriesData(ping) && ping.gaveUpMs !== undefined);
      const links = scene.network.links.filter((link) => touches(link, away));
      if (scene.design !== "real") await scene.awaits(() => links.every(hasGivenUp), "the end of a ping on each silent link", hint);
      // What was held is lost, so only a repair can bring the keys.
      scene.network.setRule((link) => (touches(link, away) ? "cut" : "pass"));
      scene.heal();
      for (const [key, value] of [[left, "left"] as const, [right, "right"] as const])
        await scene.spreads(key, value, `${REPAIRED} Both sides do so, and each adds the other's pairs to its own.`);
    },
  },
  { ...randomCheck("pairs"), name: "random-3", goal: "No new key is lost in a random story of cuts, delays and kills.", replacedIn: 5 },
];

/** Gives one node similar stores in turn. POST /replicate changes no other node. */
async function compareStores(scene: Scene): Promise<void> {
  const [one, other, third] = scene.nodes;
  const stem = scene.newKey();
  const a = `${stem}1`;
  const b = `${stem}11`;
  scene.story.length = 0;
  await scene.replicate(one, a, 11);
  await scene.replicate(other, b, 11);
  await newHashAt(scene, other, [await hashAt(scene, one)], "Hash the keys too, and not only the values.");
  await scene.replicate(other, b, 1);
  await newHashAt(scene, other, [await hashAt(scene, one)], "The hash must tell where a key ends and its value begins.");
  await scene.replicate(one, b, 1);
  await scene.replicate(other, a, 1);
  await scene.replicate(other, b, 11);
  const hashes = [await newHashAt(scene, other, [await hashAt(scene, one)], "The hash must tell which value belongs to which key.")];
  for (const value of ["11", 12, 21, { a: [1, 2] }, { a: [2, 1] }, { b: [2, 1] }, null, false]) {
    await scene.replicate(other, b, value);
    hashes.push(await newHashAt(scene, other, hashes, "Any other value must give another hash. Hash the whole JSON of each value."));
  }
  await scene.replicate(other, a, 11);
  for (const node of [other, third]) await scene.replicate(node, b, 1);
  await scene.replicate(third, a, 11);
}

/** One gap of the right length is enough, because a busy machine distorts the others. A short one would mean too many pings. */
function hasRhythm(pings: readonly Message[]): boolean {
  const gaps = pings.slice(1).map(({ atMs }, at) => (atMs - pings[at]!.atMs) / PING_MS);
  return gaps.some((gap) => gap > 0.7 && gap < 1.5) && gaps.filter((gap) => gap < 0.7).length <= gaps.length / 2 + 1;
}

function checkComparisons(scene: Scene, link: Link): void {
  const messages = scene.network.messages.filter(isOn(link));
  const [first, second] = messages.filter((message) => !carriesData(message));
  if (first !== undefined && hasSucceeded(first) && second !== undefined && isPing(second))
    scene.forbid(
      second,
      "GET /store/hash after the first ping",
      "Each peer counts as down at your start. So compare when it first answers.",
    );
  // Pushes that fail may also count as a sign that the peer is down.
  if (!comparesAgain(messages) || !comparesAgain(messages.slice(-4))) return;
  const hint = "While a peer stays up, only ping it. Without dots, a repair at any other time could overwrite a newer write.";
  scene.forbid(
    messages.findLast(({ request }) => is(request, HASH)),
    "only pings",
    hint,
  );
}

async function restartWithFailure(scene: Scene, victim: Program, key: string): Promise<void> {
  const refused = new Set<Program>();
  const isFirst = (message: Message): boolean => message.to === victim && mentions(message, key) && !refused.has(message.from);
  // The peer must be listening, or the refusal would hit a late push and not the repair.
  const sent = scene.watch();
  const isRepairing = ({ from }: Message): boolean => sent().some((one) => isOn({ from, to: victim })(one) && hasSucceeded(one));
  scene.setRule((message) => {
    if (!isFirst(message) || !isRepairing(message)) return "pass";
    refused.add(message.from);
    return "refuse";
  }, `Each node's first attempt to send ${key} will get 429.`);
  await scene.restart(victim);
  await scene.awaits(() => refused.size > 0, `a repair of ${victim.name}`, REPAIRED);
  const hint = "If a repair fails midway, also by a status other than 200, treat the peer as down. The next ping then tries again.";
  await scene.spreads(key, "meanwhile", hint, [victim]);
}

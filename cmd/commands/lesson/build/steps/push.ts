/** The checks of step 2. Each leaves the nodes with equal data, because these nodes may have no repair. */
import { fieldIn } from "../http.ts";
import { carriesData, is, mentions, type Message } from "../network.ts";
import { untilCalm } from "../pings.ts";
import type { Scene } from "../scene.ts";
import { awkwardPairs, holdRepairs, PUSHED, pushesIn, QUIET_MS, shared, STUDENTS, type Check } from "./check.ts";
import { checkTimeoutFlag, startFourth } from "./flags.ts";
import { checkSilentPeers } from "./silence.ts";

const REPLICATE = { method: "POST", path: "/replicate" };
const OLD_DOTS = "The context of a push has the new dot, and those of the values that it replaces.";

export const PUSH: readonly Check[] = [
  {
    name: "push",
    goal: "A write at any node reaches the others, and leaves other keys alone.",
    async play(scene) {
      if (scene.design !== "real") await startFourth(scene);
      await untilCalm(scene);
      holdRepairs(scene);
      const [first] = scene.nodes;
      const hasDots = scene.design === "dots";
      const kept = await shared(scene, "kept");
      const key = scene.newKey();
      const lost = hasDots
        ? "A push must not carry your whole context, or the peer drops every key that the push leaves out."
        : "A push changes one key only.";
      for (const [at, writer] of [...scene.nodes, first].entries()) {
        await scene.put(writer, key, at + 1);
        await scene.spreads(key, at + 1, at === 0 ? PUSHED : `${PUSHED} ${hasDots ? OLD_DOTS : "There it replaces the old value."}`);
        for (const node of scene.nodes) await scene.stillShows(node, kept, "kept", lost);
      }
      for (const [name, value] of awkwardPairs(scene)) {
        await scene.put(first, name, value);
        await scene.spreads(name, value, "Push the key and the value unchanged, whatever they are.");
      }
    },
  },
  {
    name: "route",
    goal: "A push is one POST /replicate to each peer.",
    designs: ["pairs"],
    async play(scene) {
      await untilCalm(scene);
      const sent = scene.watch();
      const key = await shared(scene, "one");
      await scene.pause(QUIET_MS);
      const pushes = pushesIn(sent());
      const isPair = ({ request }: Message): boolean => is(request, REPLICATE) && fieldIn(request, "key") === key;
      const isFirst = (push: Message): boolean => push.from === scene.nodes[0] && push === pushes.find(({ to }) => to === push.to);
      const hint = 'Only the node that took the write sends it, once to each peer: POST /replicate with {"key":"…","value":…}.';
      const stray = pushes.find((push) => !isPair(push) || !isFirst(push));
      scene.forbid(stray, "one POST /replicate of that pair", hint);
    },
  },
  {
    name: "replicate",
    goal: "A replicated pair is stored, and is not pushed on.",
    async play(scene) {
      await untilCalm(scene);
      holdRepairs(scene);
      // A repair that had begun before may send the first pair.
      const pushed = (await replicateOnce(scene)) && (await replicateOnce(scene));
      if (scene.design !== "real") scene.forbid(pushed, "no request", "POST /replicate stores its pair, and must not push it on.");
    },
  },
  {
    name: "dead-peer",
    goal: "Writes go on while a peer is down.",
    async play(scene) {
      const [writer, ...peers] = scene.nodes;
      const sent = scene.watch();
      for (const dead of peers) {
        const key = scene.newKey();
        scene.cut(dead);
        await scene.put(writer, key, "alive", "A push that fails must not fail the write. Answer first, and catch the error.");
        const alive = scene.nodes.filter((node) => node !== dead);
        await scene.spreads(key, "alive", "A push that fails must not keep the other peer from getting the write.", alive);
        if (scene.design === "real") continue;
        const isTried = (): boolean => sent().some((message) => message.from === writer && message.to === dead && mentions(message, key));
        await scene.awaits(isTried, `a push to ${dead.name}`, "Push to every address in --peers, and to no other.");
        await scene.pause(QUIET_MS);
        if (await scene.has(dead, key, "alive"))
          await scene.shows(dead, key, undefined, "Reach the peers only by the addresses in --peers.");
      }
      scene.heal();
      for (const message of sent()) if (message.state === "cut" && carriesData(message)) await scene.repeat(message);
      await shared(scene, "again");
    },
  },
  {
    name: "silent-peer",
    goal: "A silent peer holds up neither the client nor the other peer.",
    designs: STUDENTS,
    async play(scene) {
      const keys = [scene.newKey(), scene.newKey(), scene.newKey()];
      await checkSilentPeers(scene, (at) => scene.put(scene.nodes[0], keys[at]!, "soon"));
      for (const key of keys.slice(0, 2)) await scene.spreads(key, "soon", PUSHED);
      await checkTimeoutFlag(scene);
    },
  },
];

/** Resolves with a request that has carried the pair to a peer. */
async function replicateOnce(scene: Scene): Promise<Message | undefined> {
  const [node, ...others] = scene.nodes;
  const key = await shared(scene, "old");
  const sent = scene.watch();
  await scene.replicate(node, key, "copy");
  await scene.pause(QUIET_MS);
  await scene.shows(node, key, "copy", "POST /replicate stores its pair, in place of the value that the key had.");
  if (scene.design === "pairs") for (const other of others) await scene.replicate(other, key, "copy");
  return sent().find((message) => message.from === node && mentions(message, key));
}

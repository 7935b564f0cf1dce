/** The checks of step 4. */
import { deletionOf, HASH } from "../http.ts";
import { isOn, type Message } from "../network.ts";
import { untilCalm } from "../pings.ts";
import { Mistake, type Scene } from "../scene.ts";
import { awkwardPairs, DELETION_PUSHED, hashAt, holdRepairs, PUSHED, pushesIn, SAME_HASH, shared, STUDENTS, type Check } from "./check.ts";
import { checkSilentPeers } from "./silence.ts";

export const DELETE: readonly Check[] = [
  {
    name: "delete",
    goal: "A deletion reaches all nodes, and removes one key.",
    async play(scene) {
      const [one, other] = scene.nodes;
      await untilCalm(scene);
      await scene.agree(HASH, SAME_HASH);
      holdRepairs(scene);
      const sent = scene.watch();
      const plain = scene.newKey();
      const kept = scene.newKey();
      await scene.put(one, `${plain}s`, "kept");
      await scene.put(one, kept, "here");
      await scene.spreads(kept, "here", PUSHED);
      await scene.spreads(`${plain}s`, "kept", PUSHED);
      const before = await hashAt(scene, one);
      for (const [at, [key, value]] of [[plain, "here"] as const, ...awkwardPairs(scene)].entries()) {
        const hint = at === 0 ? undefined : "Any key can be deleted, whatever its value is: null is a value too. Read the key as GET does.";
        await scene.put(one, key, value);
        await scene.spreads(key, value, PUSHED);
        await scene.delete(scene.nodes[at]!, key, hint);
        await scene.spreads(key, undefined, at === 0 ? DELETION_PUSHED : "Push the deletion of any key. Encode the key in the push.");
      }
      for (const node of scene.nodes) {
        await scene.stillShows(node, `${plain}s`, "kept", "A deletion removes one key only.");
        await scene.stillShows(node, kept, "here", "A deletion removes one key only.");
      }
      if (scene.design !== "real") checkNothingIsPushedOn(scene, pushesIn(sent()));
      for (const key of [plain, scene.newKey()])
        await scene.ask(other, deletionOf(key), { status: 404 }, "Answer 404 if there is nothing to delete.");
      const after = await hashAt(scene, one);
      if (scene.design !== "pairs" || after === before) return;
      const hint = "The same pairs must give the same hash, so a deleted key must leave no trace in it.";
      throw new Mistake({ last: `${one.name}: GET ${HASH.path}`, expected: `${before}, as before these keys`, seen: after, hint });
    },
  },
  {
    name: "rewrite",
    goal: "A deleted key can be written again.",
    async play(scene) {
      await untilCalm(scene);
      const key = await shared(scene, "first");
      await scene.delete(scene.nodes[0], key);
      await scene.spreads(key, undefined, DELETION_PUSHED);
      await scene.put(scene.nodes[1], key, "first");
      await scene.spreads(key, "first", "A deletion removes one value. It must not ban its key.");
    },
  },
  {
    name: "delete-apart",
    goal: "A silent peer does not hold up a deletion.",
    designs: STUDENTS,
    async play(scene) {
      await untilCalm(scene);
      const keys: string[] = [];
      while (keys.length < 3) keys.push(await shared(scene, "here"));
      scene.story.length = 0;
      await checkSilentPeers(scene, (at) => scene.delete(scene.nodes[0], keys[at]!));
      for (const key of keys.slice(0, 2)) await scene.spreads(key, undefined, DELETION_PUSHED);
    },
  },
];

/** The second and the third node have made one change each. With dots, a repair that had begun before may be among their requests. */
function checkNothingIsPushedOn(scene: Scene, pushes: readonly Message[]): void {
  const allowed = scene.design === "dots" ? 2 : 1;
  const hint = "Only the node that took a change pushes it. A peer must not push it on.";
  const links = scene.network.links.filter(({ from }) => from !== scene.nodes[0]);
  for (const link of links) scene.forbid(pushes.filter(isOn(link))[allowed], "no request", hint);
}

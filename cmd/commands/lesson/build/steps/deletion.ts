/** The checks of step 4. */
import { deletionOf, HASH, PING } from "../http.ts";
import { carriesData, isOn, type Message } from "../network.ts";
import { untilCalm } from "../pings.ts";
import { Mistake, type Scene } from "../scene.ts";
import {
  answersAtOnce,
  awkwardPairs,
  DELETION_PUSHED,
  hashAt,
  holdRepairs,
  PUSHED,
  pushesIn,
  SAME_HASH,
  shared,
  type Check,
} from "./check.ts";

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
        const hint = at === 0 ? undefined : "Any key can be deleted, whatever its value is. Encode it in the push.";
        await scene.put(one, key, value);
        await scene.spreads(key, value, PUSHED);
        await scene.delete(scene.nodes[at]!, key, hint);
        await scene.spreads(key, undefined, hint ?? DELETION_PUSHED);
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
    goal: "A deletion is answered at once, and its key can be written again.",
    async play(scene) {
      const [one, other] = scene.nodes;
      await untilCalm(scene);
      const keys = [await shared(scene, "first"), await shared(scene, "first"), await shared(scene, "first")];
      scene.setRule((message) => (carriesData(message) ? "hold" : "pass"), "Pushes are delayed.");
      await answersAtOnce(
        scene,
        () => scene.send(one, PING),
        (at) => scene.delete(one, keys[at]!),
      );
      scene.heal();
      await scene.spreads(keys[0]!, undefined, DELETION_PUSHED);
      await scene.put(other, keys[0]!, "first");
      await scene.spreads(keys[0]!, "first", "A deletion removes one value. It must not ban its key.");
      const last = [await shared(scene, "last"), await shared(scene, "last")];
      for (const [at, dead] of scene.nodes.slice(1).entries()) {
        const key = last[at]!;
        scene.setRule((message) => (carriesData(message) && message.to === dead ? "cut" : "pass"), `Pushes to ${dead.name} fail.`);
        await scene.delete(one, key);
        await scene.spreads(key, undefined, "A push that fails must not keep the deletion from the other peer.", [scene.nodes[2 - at]!]);
      }
    },
  },
];

/** The second and the third node have made one change each. With dots, a repair that had begun before may be among their requests. */
function checkNothingIsPushedOn(scene: Scene, pushes: readonly Message[]): void {
  const allowed = scene.design === "dots" ? 2 : 1;
  for (const link of scene.network.links.filter(({ from }) => from !== scene.nodes[0]))
    scene.forbid(
      pushes.filter(isOn(link))[allowed],
      "no request",
      "Only the node that took a change pushes it. A peer must not push it on.",
    );
}

/** The checks of each step of examples/build-your-own. They use only the routes that the pages name, so any design can pass. */
import type { Request } from "./program.ts";
import { answerText, jsonIn, Mistake, PING, readOf, type Scene } from "./scene.ts";

export interface Check {
  readonly goal: string;
  play(scene: Scene): Promise<unknown>;
}

const HASH: Request = { method: "GET", path: "/store/hash" };
const DELETION_PUSHED = "Push a deletion to the peers, as you push a write.";
const PUSHED = "After it has stored a write, a node sends it to every address in --peers.";

function replicate(key: string, value: unknown): Request {
  return { method: "POST", path: "/replicate", body: JSON.stringify({ key, value }) };
}

/** Resolves with a new key that all nodes have. */
async function shared(scene: Scene, value: string): Promise<string> {
  const key = scene.newKey();
  await scene.put(scene.nodes[0], key, value);
  await scene.spreads(key, value, PUSHED);
  return key;
}

const A_SERVER: readonly Check[] = [
  {
    goal: "A ping gets a pong.",
    play: (scene) => scene.ask(scene.nodes[0], PING, { status: 200, json: { message: "pong" } }, "Answer with exactly this JSON."),
  },
  {
    goal: "Any JSON value comes back as it was written.",
    async play(scene) {
      for (const value of ["Bern", { tags: ["é", 2] }, 0, false, ""]) {
        const [key, hint] = [
          scene.newKey(),
          value ? undefined : '0, false and "" are values too. Ask whether there is one, not whether it is true.',
        ];
        await scene.put(scene.nodes[0], key, value, hint);
        await scene.shows(scene.nodes[0], key, value, hint ?? 'GET /store/key?key=… answers with the stored value, as {"value":…}.');
      }
    },
  },
  {
    goal: "The second write of a key wins.",
    async play(scene) {
      const key = scene.newKey();
      for (const value of ["first", "second"]) await scene.put(scene.nodes[0], key, value);
      await scene.shows(scene.nodes[0], key, "second", "A write replaces the value that its key had.");
    },
  },
  {
    goal: "A missing key gets 404, and a bad body 400.",
    async play(scene) {
      const [node] = scene.nodes;
      await scene.shows(node, scene.newKey(), undefined, "Answer 404 for a key that was never written.");
      await scene.shows(node, "constructor", undefined, "A plain JavaScript object inherits properties. Keep the pairs in a Map.");
      for (const body of ["{", '{"value":1}'])
        await scene.ask(
          node,
          { method: "POST", path: "/store", body },
          { status: 400 },
          "Check the body: it is JSON, with a key and a value.",
        );
    },
  },
];

const PUSH: readonly Check[] = [
  {
    goal: "A replicated pair is stored, and does not travel in circles.",
    async play(scene) {
      const [[node], key] = [scene.nodes, scene.newKey()];
      await scene.ask(node, replicate(key, "copy"), { status: 200 }, "POST /replicate takes a pair, as POST /store does.");
      await scene.watchLinks();
      await scene.shows(node, key, "copy", "POST /replicate stores its pair.");
    },
  },
  {
    goal: "A write at any node reaches the others.",
    async play(scene) {
      for (const node of scene.nodes) {
        const key = scene.newKey();
        await scene.put(node, key, node.name);
        await scene.spreads(key, node.name, PUSHED);
      }
    },
  },
  {
    goal: "Writes go on while a peer is down.",
    async play(scene) {
      for (const dead of scene.nodes.slice(1)) {
        const key = scene.newKey();
        await scene.kill(dead);
        await scene.put(scene.nodes[0], key, "alive", "A push that fails must not fail the write. Answer first, and catch the error.");
        await scene.spreads(key, "alive", "A push that fails must not keep the other peer from getting the write.");
        await scene.restart(dead);
      }
    },
  },
];

const REPAIRED = "When a peer is back with another hash, push every pair to it.";

const PING_AND_REPAIR: readonly Check[] = [
  {
    goal: "The hash follows the data, and not the order of the writes.",
    async play(scene) {
      const [first, second] = [scene.newKey(), scene.newKey()];
      for (const [at, node] of scene.nodes.entries())
        for (const key of at === 0 ? [first, second] : [second, first])
          await scene.ask(node, replicate(key, 1), { status: 200 }, "See step 2.");
      const hint = 'GET /store/hash answers {"hash":"…"}. Equal pairs must give one hash, in any order: sort them first.';
      const key = await shared(scene, "one");
      const before = await scene.agree(HASH, hint);
      await scene.put(scene.nodes[0], key, "another");
      await scene.spreads(key, "another", PUSHED);
      const after = await scene.agree(HASH, hint);
      if (typeof (jsonIn(after) as { hash?: unknown }).hash === "string" && after.text !== before.text) return;
      const last = `all nodes: GET ${HASH.path}`;
      throw new Mistake({
        last,
        expected: 'a new {"hash":"…"}',
        seen: answerText(after),
        hint: "Hash the values too, and not only the keys.",
      });
    },
  },
  {
    goal: "A node that restarts gets all pairs back.",
    async play(scene) {
      const [[writer, , victim], old, missed] = [scene.nodes, await shared(scene, "before"), scene.newKey()];
      await scene.kill(victim);
      await scene.put(writer, missed, "meanwhile");
      await scene.round(scene.cluster.linksTo(victim));
      await scene.restart(victim);
      await scene.spreads(missed, "meanwhile", `Ping each peer every --pingfreq seconds. ${REPAIRED}`);
      await scene.spreads(old, "before", "Push every pair, and not only those that the peer has missed: it may have lost the others.");
    },
  },
  {
    goal: "After a cut, all nodes have the keys of both sides.",
    async play(scene) {
      const [[one, , other], left, right] = [scene.nodes, scene.newKey(), scene.newKey()];
      await scene.cut(other);
      await scene.put(one, left, "left");
      await scene.put(other, right, "right");
      scene.heal();
      const hint = `${REPAIRED} The peer adds them to its own.`;
      await scene.spreads(left, "left", hint);
      await scene.spreads(right, "right", hint);
    },
  },
];

const DELETE: readonly Check[] = [
  {
    goal: "A deletion reaches all nodes.",
    async play(scene) {
      const key = await shared(scene, "here");
      await scene.delete(scene.nodes[1], key);
      await scene.spreads(key, undefined, DELETION_PUSHED);
      await scene.ask(scene.nodes[2], { ...readOf(key), method: "DELETE" }, { status: 404 }, "Answer 404 if there is nothing to delete.");
    },
  },
  {
    goal: "A deleted key can be written again.",
    async play(scene) {
      const key = await shared(scene, "first");
      await scene.delete(scene.nodes[0], key);
      await scene.spreads(key, undefined, DELETION_PUSHED);
      await scene.put(scene.nodes[1], key, "again");
      await scene.spreads(key, "again", "A deletion removes one value. It must not ban its key.");
    },
  },
];

const DOTS: readonly Check[] = [
  {
    goal: "A deleted key stays deleted.",
    async play(scene) {
      const [[one, , other], key] = [scene.nodes, await shared(scene, "here")];
      await scene.cut(other);
      await scene.delete(one, key);
      await scene.spreads(key, undefined, DELETION_PUSHED);
      await scene.returns(
        other,
        key,
        undefined,
        `${other.name} has pushed the key back. A node must tell "deleted here" from "never seen here".`,
      );
    },
  },
  {
    goal: "An old value does not overwrite a newer one.",
    async play(scene) {
      const [[one, , other], key] = [scene.nodes, await shared(scene, "old")];
      await scene.cut(other);
      await scene.put(one, key, "new");
      await scene.spreads(key, "new", PUSHED);
      await scene.returns(other, key, "new", "The last push has won. A node must know which values it has replaced already.");
    },
  },
  {
    goal: "After writes on both sides of a cut, all nodes show the same value.",
    async play(scene) {
      const [[one, , other], key] = [scene.nodes, scene.newKey()];
      await scene.cut(other);
      await scene.put(one, key, "left");
      await scene.put(other, key, "right");
      scene.heal();
      await scene.agree(readOf(key), "Keep both values, and choose the one to show by a rule that gives the same on every node.");
    },
  },
  {
    goal: "The writes of a restarted node count.",
    async play(scene) {
      const [[node], old, key] = [scene.nodes, await shared(scene, "before"), scene.newKey()];
      await scene.kill(node);
      await scene.restart(node);
      await scene.put(node, key, "after");
      const hint = "The node counts from 1 again, so its peers take new writes for old ones. Draw a new name for the dots at each start.";
      await scene.spreads(key, "after", hint);
      await scene.spreads(old, "before", "A quick restart goes unnoticed. Compare the hashes at every ping.");
    },
  },
];

export const STEPS: readonly (readonly Check[])[] = [A_SERVER, PUSH, PING_AND_REPAIR, DELETE, DOTS];

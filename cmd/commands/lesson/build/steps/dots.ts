/** The checks of step 5. */
import { PING_MS } from "../cluster.ts";
import { fieldIn, HASH, readOf } from "../http.ts";
import { carriesData, isOn, isPending, mentions, touches, type Message } from "../network.ts";
import { comparesAgain, untilCalm, untilNoticed } from "../pings.ts";
import type { Program } from "../program.ts";
import { randomCheck } from "../random/play.ts";
import { Mistake, NEW_NAME, seenText, type Scene } from "../scene.ts";
import { DELETION_PUSHED, hashAt, holdRepairs, newHashAt, PUSHED, SAME_HASH, shared, STUDENTS, type Check } from "./check.ts";

const ONE_RULE = "Keep both values, and choose the one to show by a rule that gives the same on every node, at every read.";
const EVERY_PING = "Compare the hashes at every ping, and not only when a peer is back.";

export const DOTS: readonly Check[] = [
  {
    name: "stays-deleted",
    goal: "A deleted key stays deleted.",
    async play(scene) {
      await untilCalm(scene);
      const [one, witness, away] = scene.nodes;
      const key = await shared(scene, "here");
      scene.cut(away);
      await scene.delete(one, key);
      await scene.spreads(key, undefined, DELETION_PUSHED, [one, witness]);
      await returns(scene, key, undefined, `${away.name} has sent the key back. A node must tell "deleted here" from "never seen here".`);
      const sent = scene.watch();
      scene.cut(one);
      const hint = `${witness.name} must pass the deletion on. A repair carries the whole context, and a merge goes through all keys.`;
      await scene.spreads(key, undefined, hint);
      const tombstone = sent().find((message) => message.from === witness && mentions(message, key));
      if (scene.design === "dots")
        scene.forbid(tombstone, `a state without ${key}`, "Remove a key that has no value left. Keep no tombstone.");
    },
  },
  {
    name: "stays-replaced",
    goal: "An old value does not overwrite a newer one.",
    async play(scene) {
      await untilCalm(scene);
      const [one, witness, away] = scene.nodes;
      const key = await shared(scene, "old");
      scene.cut(away);
      await scene.put(one, key, "new");
      await scene.spreads(key, "new", PUSHED, [one, witness]);
      await returns(scene, key, "new", "The last message has won. A node must know which values it has replaced already.");
      scene.heal();
      await scene.spreads(key, "new", `${away.name} has missed the write. A repair must bring it, and remove the old value.`);
    },
  },
  {
    name: "siblings",
    goal: "A deletion removes only the values that its node has seen.",
    designs: STUDENTS,
    async play(scene) {
      const [one, other, witness] = scene.nodes;
      const key = scene.newKey();
      const sent = scene.watch();
      scene.setRule(
        (message) => (carriesData(message) && message.to === witness ? "pass" : "hold"),
        `Only pushes to ${witness.name} arrive.`,
      );
      for (const writer of [one, other]) {
        await scene.put(writer, key, writer.name);
        const hasArrived = (): boolean => sent().some((push) => push.from === writer && mentions(push, key) && push.state === "answered");
        await scene.awaits(hasArrived, `a push from ${writer.name} to ${witness.name}`, PUSHED);
      }
      const [shown, hidden] = (await scene.has(witness, key, one.name)) ? [one, other] : [other, one];
      await scene.shows(witness, key, shown.name, ONE_RULE);
      await scene.delete(shown, key);
      const unseen = `${shown.name} has never seen the value of ${hidden.name}, so it cannot have deleted it.`;
      const hint = `${unseen} Keep all siblings of a key, and let dots decide, not timestamps.`;
      await scene.spreads(key, hidden.name, hint, [witness]);
      scene.heal();
      await scene.spreads(key, hidden.name, hint);
    },
  },
  {
    name: "conflict",
    goal: "After concurrent writes all nodes show one value, and the next write replaces them all.",
    async play(scene) {
      const keys = [scene.newKey(), scene.newKey(), scene.newKey()];
      const sent = scene.watch();
      scene.setRule(() => "hold", "All requests between the nodes are delayed.");
      for (const key of keys) for (const node of scene.nodes) await scene.put(node, key, node.name);
      scene.heal();
      await scene.agree(HASH, `${SAME_HASH} Sort the siblings of a key too.`);
      await scene.until(() => scene.design === "real" || !sent().some(isPending));
      for (const key of keys) await showsOneValue(scene, key);
      const hint = "A write or a deletion replaces all siblings that its node holds, and not only the one that it shows.";
      await scene.delete(scene.nodes[0], keys[0]!);
      await scene.spreads(keys[0]!, undefined, hint);
      for (const [at, key] of keys.slice(1).entries()) {
        await scene.put(scene.nodes[at]!, key, "merged");
        await scene.spreads(key, "merged", hint);
        await scene.delete(scene.nodes[2], key);
        await scene.spreads(key, undefined, hint);
      }
    },
  },
  {
    name: "hash-of-dots",
    goal: "The hash covers all siblings, and their dots.",
    designs: STUDENTS,
    async play(scene) {
      const [one, other] = scene.nodes;
      const key = scene.newKey();
      const hint = "Hash each key with all its siblings and their dots, because equal values can hide different dots.";
      await scene.agree(HASH, SAME_HASH);
      scene.setRule(() => "hold", "All requests between the nodes are delayed.");
      for (const node of [one, other]) await scene.put(node, key, "same");
      const first = await hashAt(scene, one);
      const second = await newHashAt(scene, other, [first], hint);
      scene.heal();
      await scene.agree(HASH, SAME_HASH);
      await newHashAt(scene, one, [first, second], hint);
    },
  },
  {
    name: "order",
    goal: "A push carries one change, and may arrive late or twice.",
    designs: STUDENTS,
    async play(scene) {
      const [from, to] = scene.nodes;
      const other = await shared(scene, "other");
      const first = scene.newKey();
      const second = scene.newKey();
      const third = scene.newKey();
      holdRepairs(scene);
      await scene.agree(HASH, SAME_HASH);
      const sent = scene.watch();
      const pushes = (): Message[] => sent().filter((message) => isOn({ from, to })(message) && carriesData(message) && !message.isRepeat);
      scene.setRule(() => "hold", "All requests between the nodes are delayed.");
      const changes = [
        [first, 1],
        [second, 2],
        [second, 3],
        [third, 4],
        [third, undefined],
      ] as const;
      for (const [key, value] of changes) {
        const before = pushes().length;
        await (value === undefined ? scene.delete(from, key) : scene.put(from, key, value));
        await scene.awaits(
          () => pushes().length > before,
          `a push to ${to.name}`,
          "Push each change by itself, without waiting for earlier ones.",
        );
      }
      scene.forbid(
        pushes()
          .slice(1)
          .findLast((push) => mentions(push, other) && mentions(push, third)),
        "one key",
        "A push carries only the key that has changed.",
      );
      for (const [line, order] of [["newest", pushes().toReversed()] as const, ["oldest", pushes()] as const]) {
        for (const push of order) await scene.repeat(push);
        scene.story.push(`${to.name} gets these pushes, the ${line} first.`);
        const gaps = "A context is a set of dots. A node that has seen a:3 may not have seen a:2 yet.";
        await scene.stillShows(to, first, 1, gaps);
        const hint = "Add their whole context to yours after each merge, and take no value whose dot you have seen.";
        await scene.stillShows(to, second, 3, hint);
        await scene.stillShows(to, third, undefined, hint);
      }
      scene.heal();
      await scene.agree(HASH, "A repeated merge must change nothing.");
    },
  },
  {
    name: "every-ping",
    goal: "A replicated pair replaces all siblings, and the next repair spreads it.",
    async play(scene) {
      const keys = scene.nodes.map(() => scene.newKey());
      scene.setRule(() => "hold", "All requests between the nodes are delayed.");
      for (const key of keys) for (const writer of scene.nodes) await scene.put(writer, key, writer.name);
      scene.heal();
      await scene.agree(HASH, SAME_HASH);
      const { links, messages } = scene.network;
      const compares = (): boolean => links.every((link) => comparesAgain(messages.filter(isOn(link))));
      if (scene.design !== "real") await scene.awaits(compares, "GET /store/hash at each ping", EVERY_PING);
      // Each node replaces one conflict, because the dot of one of them may hide a sibling that has wrongly stayed.
      for (const [at, node] of scene.nodes.entries()) {
        await scene.replicate(node, keys[at]!, "copy");
        await scene.shows(node, keys[at]!, "copy", "POST /replicate is a write: it has a new dot, and replaces all siblings.");
      }
      for (const key of keys) await scene.spreads(key, "copy", EVERY_PING);
    },
  },
  {
    name: "new-name",
    goal: "The writes of a restarted node count.",
    async play(scene) {
      const [node] = scene.nodes;
      const old = await shared(scene, "before");
      const key = scene.newKey();
      await scene.kill(node);
      scene.cut(node);
      await scene.restart(node);
      await scene.put(node, key, "after");
      scene.heal();
      await scene.spreads(key, "after", NEW_NAME);
      await scene.spreads(old, "before", `A quick restart goes unnoticed. ${EVERY_PING}`);
    },
  },
  { ...randomCheck("dots"), name: "random-5", goal: "All nodes end with the right values in a random story of cuts, delays and kills." },
];

/** The messages of the node that was cut off get through first, and must not change what the others show. */
async function returns(scene: Scene, key: string, value: unknown, hint: string): Promise<void> {
  const [one, witness, away] = scene.nodes;
  await untilNoticed(scene, (link) => touches(link, away));
  const sent = scene.watch();
  scene.setRule(({ to }) => (to === away ? "cut" : "pass"), `${away.name} reaches the others again.`);
  const hasSent = (to: Program): boolean =>
    sent().some((message) => isOn({ from: away, to })(message) && mentions(message, key) && message.state === "answered");
  const repairs = "If a peer's hash differs, send it your state. Do not fetch the peer's.";
  // A real node pulls, so it sends no old value.
  if (scene.design === "real") await scene.pause(PING_MS);
  else await scene.awaits(() => hasSent(one) && hasSent(witness), `a repair from ${away.name} to each peer`, repairs);
  for (const node of [one, witness]) await scene.stillShows(node, key, value, hint);
}

const READS = 5;

async function showsOneValue(scene: Scene, key: string): Promise<void> {
  const answer = await scene.agree(readOf(key), ONE_RULE);
  const value = fieldIn(answer, "value");
  if (!scene.nodes.some(({ name }) => name === value))
    throw new Mistake({
      last: `all nodes: GET ${readOf(key).path}`,
      expected: "one of the values",
      seen: seenText(answer),
      hint: ONE_RULE,
    });
  scene.story.push(`All nodes show ${key} as ${JSON.stringify(value)}.`);
  for (let read = 0; read < READS; read++) for (const node of scene.nodes) await scene.stillShows(node, key, value, ONE_RULE);
}

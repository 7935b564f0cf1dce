/** The checks of step 1. They run on a lone node. */
import { createServer } from "node:net";
import { PING, post } from "../http.ts";
import { Mistake, type Scene } from "../scene.ts";
import type { Check } from "./check.ts";

const READ = 'GET /store/key?key=… answers with the stored value, as {"value":…}.';
const FALSY = 'null, 0, false and "" are values too. Ask whether the body or the store has one, not whether it is true.';

export const A_SERVER: readonly Check[] = [
  {
    name: "ping",
    goal: "A ping gets a pong, on 127.0.0.1 only.",
    async play(scene) {
      const node = lone(scene);
      await scene.ask(node, PING, { status: 200, json: { message: "pong" } }, "Answer with exactly this JSON.");
      if (!(await isTakenElsewhere(node.port))) return;
      const hint = "Listen on 127.0.0.1 only. Otherwise everybody in your network can write to your node.";
      throw new Mistake({ last: `${node.name} listens`, expected: "on 127.0.0.1", seen: "on every address", hint });
    },
  },
  {
    name: "values",
    goal: "Any JSON value comes back as it was written.",
    async play(scene) {
      const values = ["Bern", ' "é"\n\\😀 ', "12", -1.5, 2 ** 40 + 1, true, [], {}, [2, [1], 2], { a: { b: null }, value: 1 }];
      for (const value of [...values, "long ".repeat(199_000), null, 0, false, ""]) {
        const key = scene.newKey();
        scene.story.length = 0;
        await scene.put(lone(scene), key, value, value ? undefined : FALSY);
        await scene.shows(lone(scene), key, value, value ? READ : FALSY);
      }
    },
  },
  {
    name: "keys",
    goal: "Any string is a key.",
    async play(scene) {
      const stem = scene.newKey();
      const endings = [
        " b",
        "+b",
        "%20b",
        "&key=b",
        "/b?#",
        "é😀",
        '"\\',
        "b",
        "B",
        "b ",
        "é".repeat(400),
        "b".repeat(980),
        "b".repeat(981),
      ];
      const keys = [...endings.map((ending) => stem + ending), "7", "07", "__proto__"];
      const hint =
        "A key is any string of up to 1,000 bytes, and so up to 3,000 characters in a URL. Decode the parameter of the URL once, and do not change the key otherwise.";
      for (const [at, key] of keys.entries()) await scene.put(lone(scene), key, at, hint);
      const lines = scene.story.splice(0);
      for (const [at, key] of keys.entries()) {
        scene.story.splice(0, 1, lines[at]!);
        await scene.stillShows(lone(scene), key, at, hint);
      }
    },
  },
  {
    name: "overwrite",
    goal: "The second write of a key wins.",
    async play(scene) {
      const key = scene.newKey();
      for (const value of ["first", "second", { a: 1 }, { b: 2 }, null, "first"]) {
        await scene.put(lone(scene), key, value);
        await scene.stillShows(lone(scene), key, value, "A write replaces the value that its key had.");
      }
    },
  },
  {
    name: "errors",
    goal: "A missing key gets 404, and a bad body 400.",
    async play(scene) {
      const node = lone(scene);
      const key = scene.newKey();
      await scene.shows(node, key, undefined, "Answer 404 for a key that was never written.");
      await scene.shows(node, "constructor", undefined, "A plain JavaScript object inherits properties. Keep the pairs in a Map.");
      const bodies = ["{", "", "null", '"text"', '{"value":1}', '{"key":5,"value":1}', '{"key":null,"value":1}', `{"key":"${key}"}`];
      for (const body of bodies) {
        scene.story.length = 0;
        await scene.ask(node, post("/store", body), { status: 400 }, "Check the body: it is a JSON object, with a string key and a value.");
      }
      for (const name of [key, "5"]) await scene.shows(node, name, undefined, "A request that gets 400 must store nothing.");
    },
  },
  {
    name: "memory",
    goal: "A node that is killed starts again empty.",
    async play(scene) {
      const node = lone(scene);
      const key = scene.newKey();
      await scene.put(node, key, "here");
      await scene.kill(node);
      await scene.restart(node, { isLone: true });
      await scene.shows(node, key, undefined, "Keep the data in memory, and not in a file.");
    },
  },
];

export function lone(scene: Scene) {
  return scene.cluster.nodes[0]!;
}

/** Only Linux can tell: there, a server that listens on every address also occupies its port on the second loopback address. */
function isTakenElsewhere(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once("error", ({ code }: NodeJS.ErrnoException) => resolve(code === "EADDRINUSE"));
    server.listen(port, "127.0.0.2", () => server.close(() => resolve(false)));
  });
}

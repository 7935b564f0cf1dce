/** The See view's pure logic: steps, captions, quiz questions and geometry. */
import test from "ava";
import { differingKeys, type ClusterSnapshot, type NodeSnapshot } from "../../../lib/web/see/cluster.ts";
import { describeStep } from "../../../lib/web/see/describe.ts";
import { guessFor } from "../../../lib/web/see/guesses.ts";
import { along, buttonBeside, extentOf, heightMinOf, layoutOf, lineBetween, overlap, routesOf } from "../../../lib/web/see/layout.ts";
import { addEvent, beginStory, type ClusterEvent, type Story } from "../../../lib/web/see/story.ts";

/** The state that `concord up` reports for a node with these keys. */
function holding(name: string, keys: Readonly<Record<string, string>>, seen: string): Partial<NodeSnapshot> {
  const shown = Object.entries(keys).map(([key, value]) => {
    const values = value.split("|").map((one) => {
      const [text = "", dot = ""] = one.split("/");
      return { text, dot, node: "" };
    });
    return { key, values };
  });
  return { hash: JSON.stringify(keys), keys: shown.length, seen, shown, letter: name.slice(-1) };
}

function addEvents(story: Story, ...events: readonly (readonly [event: string, data: ClusterEvent["data"]])[]): Story {
  return events.reduce((before, [event, data], at) => addEvent(before, { id: `${before.steps.length}-${at}`, event, data }), story);
}

const store = (name: string, keys: Readonly<Record<string, string>>, seen: string) =>
  ["store", { node: name, changed: ["k"], change: { nodes: { [name]: holding(name, keys, seen) } } }] as const;

test("events are grouped into steps: a write, a partition and a repair", (t) => {
  const nodes = ["na", "nb"].map((name) => ({ name, api: "", url: "", state: "up", ours: true, ...holding(name, {}, "") }) as NodeSnapshot);
  const between = ["na", "nb"] as const;
  let story = beginStory({ nodes, wires: { "na-nb": { cut: false } } });
  const push = { from: "na", to: "nb", arrives: true, puts: ["k"], deletes: [] };
  story = addEvents(
    story,
    ["ping", { from: "na", to: "nb", quiet: true }],
    ["push", push],
    store("na", { k: "1/a1" }, "a1"),
    store("nb", { k: "1/a1" }, "a1"),
    ["push-ack", { from: "nb", to: "na" }],
  );
  story = addEvents(story, ["wire", { between, cut: true, change: { wires: { "na-nb": { cut: true } } } }]);
  story = addEvents(story, store("na", { k: "2/a2" }, "a1–2"), ["push", { ...push, arrives: false }], store("nb", { k: "3/b1" }, "a1 b1"));
  t.is(
    guessFor({ wires: ["na-nb"], does: "join" }, story.steps.at(-1)!.after)!.question,
    "k is 2 at na and 3 at nb. What happens when they reconnect?",
  );
  story = addEvents(
    story,
    ["wire", { between, cut: false }],
    ["pong", { from: "nb", to: "na", same: false }],
    ["repair-request", { from: "na", to: "nb", seen: "a1–2" }],
  );
  story = addEvents(
    story,
    ["repair-answer", { from: "nb", to: "na", entries: 1, puts: ["k"], deletes: [] }],
    store("na", { k: "3/b1|2/a2" }, "a1–2 b1"),
    store("nb", { k: "3/b1|2/a2" }, "a1–2 b1"),
  );
  t.deepEqual(
    story.steps.map((step) => describeStep(step).what),
    [
      "Same picture, same data: the nodes agree.",
      "na writes k = 1.",
      "The link between na and nb is cut.",
      "na writes k = 2.",
      "nb writes k = 3.",
      "na and nb are connected again.",
      "nb and na ping each other: their hashes differ.",
      "na asks nb: I have seen a1–2. What is new?",
      "nb sends what na has not seen: k.",
      "Same picture again: all running nodes hold the same data.",
    ],
  );
  t.regex(describeStep(story.steps.at(-1)!).why, /^k has 2 values/);
  t.deepEqual(
    story.steps[1]!.messages.map(({ label }) => label),
    ["+k", "✓"],
  );
  t.deepEqual(
    story.steps[1]!.before.nodes.map(({ keys }) => keys),
    [1, 0],
    "at first only the writer has it",
  );
  t.deepEqual(
    story.quiet.map(({ kind }) => kind),
    ["ping"],
  );
});

test("a repair names a deleted collection as a deletion, and a node removes only what it holds", (t) => {
  const answerTo = (held: Readonly<Record<string, string>>) => {
    const nodes = Object.entries({ na: held, nb: { k: "1/b9" } }).map(
      ([name, keys]) => ({ name, api: "", url: "", state: "up", ours: true, ...holding(name, keys, "") }) as NodeSnapshot,
    );
    const answer = { from: "nb", to: "na", entries: 3, puts: ["h", "k", "new"], shrunk: ["h"], deletes: ["s"] };
    const step = addEvents(beginStory({ nodes, wires: {} }), ["repair-answer", answer]).steps.at(-1)!;
    return { ...describeStep(step), label: step.messages[0]!.label };
  };
  t.deepEqual(answerTo({ h: "{}/b1" }), {
    what: "nb sends what na has not seen: k, new, the deletion of s and more.",
    why: "na removes h: nb has seen that write but no longer has it, so it was deleted.",
    label: "+k +new −s −h",
  });
  t.regex(answerTo({}).why, /^na has nothing to remove/);
});

test("a write's description accounts for cut links and stopped nodes", (t) => {
  const whyOf = (names: readonly string[], cut: boolean, state: NodeSnapshot["state"] = "up"): string => {
    const nodes = names.map((name): NodeSnapshot => {
      return { name, api: "", url: "", state: name === "nc" ? state : "up", ours: true, letter: name };
    });
    const wires = Object.entries({ "na-nb": { cut: false }, "na-nc": { cut }, "nb-nc": { cut: true } });
    const after = { nodes, wires: Object.fromEntries(wires.filter(([wire]) => wire.split("-").every((end) => names.includes(end)))) };
    const message = { id: "1", from: "na", to: "nb", label: "+k", kind: "data", arrives: true } as const;
    return describeStep({ id: "1", kind: "write", data: { from: "na", puts: ["k"] }, messages: [message], before: after, after }).why;
  };
  t.regex(whyOf(["na", "nb", "nc"], false), /sent to the others at once/);
  t.regex(whyOf(["na", "nb", "nc"], true), /sent to the reachable nodes/);
  t.regex(whyOf(["na", "nb", "nc"], false, "stopped"), /sent to the reachable nodes/);
  t.regex(whyOf(["na", "nb"], false), /sent to nb at once/);
  t.notRegex(whyOf(["na"], false), /No peer is reachable/, "there are no peers");
});

test("keys that differ between nodes are identified", (t) => {
  const nodes = [
    holding("na", { a: "1/a1", b: "2/a2", c: "3/a3" }, ""),
    holding("nb", { a: "1/a1", b: "9/b1", d: "4/b2" }, ""),
  ] as NodeSnapshot[];
  t.deepEqual([...differingKeys({ nodes, wires: {} })].sort(), ["b", "c", "d"]);
  const large = nodes.map((node) => ({ ...node, keys: 300, recent: ["d"] }));
  t.deepEqual([...differingKeys({ nodes: large, wires: {} })], ["b", "d"], "c may only be missing from a preview");
});

const LABEL = "x".repeat(19);

test("at any size, cards and pictures do not overlap, and no link passes behind either", (t) => {
  for (const width of [24, 50, 62, 83, 117]) {
    for (let count = 1; count <= 8; count++) {
      for (const extra of [0, 6, 20]) {
        const { hubs, cards } = layoutOf(count, width, heightMinOf(count, width) + extra);
        // Shrink the boxes a little, because a picture touches its card.
        const boxes = [...hubs, ...cards].map((box) => ({ ...box, w: box.w - 0.01 }));
        const about = `${count} nodes, ${width} wide, ${extra} higher`;
        t.false(
          boxes.some((one, at) => boxes.slice(at + 1).some((other) => overlap(one, other))),
          about,
        );
        const lines = hubs.flatMap((one, at) => hubs.slice(at + 1).map((other) => lineBetween(one, other)));
        const points = lines.flatMap((line) => Array.from({ length: 19 }, (_, i) => ({ ...along(line, (i + 1) / 20), w: 0, h: 0 })));
        t.false(
          points.some((point) => boxes.some((box) => overlap(point, box))),
          about,
        );
      }
    }
  }
});

test("a message in flight never covers a card or the button of a link", (t) => {
  const faults: string[] = [];
  for (const count of [2, 3, 4, 5, 7, 8]) {
    for (const [width, extra] of [62, 68, 83, 117].flatMap((one) => [0, 5, 12, 20].map((other) => [one, other] as const))) {
      const layout = layoutOf(count, width, heightMinOf(count, width) + extra);
      const { hubs, cards } = layout;
      for (const label of ["≠", "+apple", LABEL]) {
        const trips = hubs.flatMap((_, from) => hubs.flatMap((__, to) => (from === to ? [] : [{ from, to, label, arrives: true }])));
        const lines = count > 3 ? [] : trips.map(({ from, to }) => lineBetween(hubs[from]!, hubs[to]!));
        const buttons = lines.map((line) => ({ ...buttonBeside(line, layout), w: 2.6, h: 0.9 }));
        const { w, h } = extentOf(label);
        const shares = Array.from({ length: 21 }, (_, i) => i / 20);
        const spots = routesOf(trips, layout).flatMap(({ start, end }) => shares.map((share) => along([start, end], share)));
        const isCovered = [...cards, ...buttons].some((box) => spots.some((spot) => overlap({ ...spot, w: w - 0.1, h: h - 0.1 }, box)));
        if (isCovered || buttons.some((box) => cards.some((card) => overlap(box, card))))
          faults.push(`${count} nodes, ${width} wide, ${extra} higher: ${label}`);
      }
    }
  }
  t.deepEqual(faults, []);
});

function startPair(keys: Readonly<Record<string, string>> = {}, seen = ""): Story {
  const nodes = ["na", "nb"].map((name) => ({ name, state: "up", ...holding(name, keys, seen) }) as NodeSnapshot);
  return beginStory({ nodes, wires: { "na-nb": { cut: false } } });
}

const becomes = (name: string, is: NodeSnapshot["state"]) =>
  ["node", { node: name, is, change: { nodes: { [name]: { state: is } } } }] as const;
const captionsOf = ({ steps }: Story): string[] => steps.slice(1).map((step) => describeStep(step).what);

test("a repair is told in causal order, however late its request and the node's start are reported", (t) => {
  const request = ["repair-request", { from: "nb", to: "na", seen: "" }] as const;
  const answer = ["repair-answer", { from: "na", to: "nb", entries: 1, puts: ["k"] }] as const;
  const [up, filled] = [becomes("nb", "up"), store("nb", { k: "1/a1" }, "a1")];
  for (const events of [
    [up, request, answer, filled],
    [request, answer, filled, up],
    [answer, up, request, filled],
  ]) {
    const started = addEvents(startPair(), becomes("nb", "stopped"), store("na", { k: "1/a1" }, "a1"), becomes("nb", "starting"));
    t.deepEqual(captionsOf(addEvents(started, ...events)).slice(2), [
      "nb starts.",
      "nb is up.",
      "nb asks na: I have seen nothing. What is new?",
      "na sends what nb has not seen: k.",
      "Same picture again: all running nodes hold the same data.",
    ]);
  }
});

test("a deletion that a repair finds without naming the key is told too", (t) => {
  const deleted = addEvents(startPair({ k: "1/a1" }, "a1"), store("na", {}, "a1–2"));
  const story = addEvents(deleted, ["repair-answer", { from: "na", to: "nb", entries: 0 }], store("nb", {}, "a1–2"));
  t.deepEqual(captionsOf(story).slice(0, 3), [
    "na deletes k.",
    "nb asks na: I have seen a1. What is new?",
    "na sends what nb has not seen: the deletion of k.",
  ]);
});

test("a ping that crosses a write is no step, and two writes of one key are two steps", (t) => {
  const story = addEvents(
    startPair(),
    store("na", { k: "1/a1" }, "a1"),
    ["pong", { from: "nb", to: "na", same: false }],
    ["push", { from: "na", to: "nb", puts: ["k"] }],
    store("nb", { k: "1/a1" }, "a1"),
    store("na", { k: "2/a2" }, "a1–2"),
  );
  t.deepEqual(captionsOf(story), ["na writes k = 1.", "na writes k = 2."]);
});

test("a key missing from a truncated listing is not described as deleted", (t) => {
  const descriptionOf = (keys: number, changed: readonly string[]): string => {
    const writer = { ...holding("n", { a: "1/a1", b: "2/a2" }, "a1–9"), name: "n", state: "up", keys } as NodeSnapshot;
    const after = { nodes: [writer], wires: {} };
    return describeStep({ id: "1", kind: "write", data: { node: "n", changed }, messages: [], before: after, after }).what;
  };
  t.is(descriptionOf(2, ["b", "x"]), "n writes b = 2 and deletes x.");
  t.is(descriptionOf(300, ["b", "x", "y"]), "n writes b = 2 and changes x and y.");
});

test("quiz questions appear for surprising outcomes and use the nodes' own keys", (t) => {
  const nodes = [holding("na", { a: "1/a1" }, "a1"), holding("nb", { a: "1/a1", b: "2/b1" }, "")].map((held, at) => {
    return { ...held, name: at === 0 ? "na" : "nb", state: at === 0 ? "stopped" : "up" } as NodeSnapshot;
  });
  const cluster = { nodes, wires: { "na-nb": { cut: false } } };
  const questionFor = (does: "start" | "wipe" | "stop", its = "na", of: ClusterSnapshot = cluster) =>
    guessFor({ node: its, does }, of)?.question;
  t.is(questionFor("start"), "na has missed some writes. What must be sent when it is back?");
  const without = { ...cluster, nodes: [nodes[0]!, { ...nodes[1]!, ...holding("nb", {}, "") }] };
  t.is(questionFor("start", "na", without), "na still has a. The others have deleted it. What happens when na is back?");
  t.is(questionFor("wipe"), "na will come back empty. What happens to the data of the others?");
  t.is(questionFor("stop", "nb"), undefined, "no node would be left to accept a write");
  t.is(guessFor({ wires: ["na-nb"], does: "cut" }, cluster), undefined);
});

test("long keys and values are truncated in descriptions", (t) => {
  const [key, text] = ["k".repeat(500), `"${"v".repeat(5_000)}"`];
  const writer = {
    name: "n",
    api: "n/",
    url: "",
    state: "up",
    ours: true,
    letter: "a",
    shown: [{ key, values: [{ text, dot: "a1", node: "n" }] }],
  } as const;
  const state = { nodes: [writer], wires: {} };
  const step = { id: "1", kind: "write", data: { from: "n", puts: [key] }, messages: [], before: state, after: state } as const;
  t.is(describeStep(step).what, `n writes ${"k".repeat(10)}…${"k".repeat(21)} = "${"v".repeat(27)}….`);
});

test("a late push is shown with its writes, and is not told as a new write", (t) => {
  const report = (key: string, keys: Readonly<Record<string, string>>, seen: string) =>
    ["store", { ...store("na", keys, seen)[1], changed: [key] }] as const;
  const written = addEvents(startPair(), report("j", { j: "1/a1" }, "a1"), report("k", { j: "1/a1", k: "2/a2" }, "a1–2"));
  const story = addEvents(written, ["push", { from: "na", to: "nb", puts: ["j", "k"] }]);
  t.deepEqual(captionsOf(story), ["na writes j = 1.", "na writes k = 2."]);
  t.deepEqual(
    story.steps.map(({ messages }) => messages.length),
    [0, 1, 1],
  );
});

test("a write that only removes a member has IDs of its own", (t) => {
  const { steps } = addEvents(startPair({ k: "[1,2]/a2" }, "a1–2"), store("na", { k: "[2]/a2" }, "a1–4"));
  t.regex(describeStep(steps[1]!).why, /IDs a3–4\./);
});

test("captions tell a split from a takeover, and which copies a reply waits for", (t) => {
  const leads = (node: string, more: Partial<NodeSnapshot> = {}) =>
    ["store", { node, change: { nodes: { [node]: { role: "primary", ...more } } } }] as const;
  const whyOf = (...events: readonly (readonly [string, ClusterEvent["data"]])[]) =>
    describeStep(addEvents(startPair(), ...events).steps.at(-1)!).why;
  t.regex(whyOf(leads("na"), leads("nb")), /only for its side/);
  t.regex(whyOf(leads("na"), becomes("na", "stopped"), leads("nb")), /decides all requests/);
  t.regex(whyOf(leads("na"), leads("nb", { spareVoters: 0 })), /majority/);
  const write = store("na", { k: "1/a1" }, "a1");
  t.regex(whyOf(leads("na", { hasSecondCopy: false }), write), /without a second copy/);
  t.regex(whyOf(leads("na", { spareVoters: 0 }), write), /until a majority/);
});

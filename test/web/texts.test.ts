/** The page's pure logic: rows, diffs, sentences, fingerprints and curl commands. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import test from "ava";
import fc from "fast-check";
import { curlOf } from "../../lib/web/curl.ts";
import { differencesIn } from "../../lib/web/keys/difference.ts";
import { drawingOf } from "../../lib/web/keys/history.ts";
import { jsonErrorIn, prettyPrint } from "../../lib/web/keys/json-format.ts";
import { filled, refreshed, spansIn, startRows, toggled, type MoreRow, type Page, type Row } from "../../lib/web/keys/rows.ts";
import { fingerprintsOf } from "../../lib/web/fingerprint.ts";
import { findingsIn } from "../../lib/web/run/findings.ts";
import { verdictOf } from "../../lib/web/run/verdict.ts";
import { guessFor } from "../../lib/web/see/guesses.ts";
import { edgeTowards, overlap, placeButtons, ringOf, type Place } from "../../lib/web/see/layout.ts";
import { describeStep } from "../../lib/web/see/describe.ts";
import {
  beginStory,
  differingKeys,
  addEvent,
  type ClusterEvent,
  type ClusterSnapshot,
  type NodeSnapshot,
  type Story,
} from "../../lib/web/see/story.ts";
import type { ClusterNode, NodeReport } from "../../lib/web/status.ts";
import { compareKeys, duration, listed, size, visible } from "../../lib/web/format.ts";
import { SEED, holds } from "../support/property.ts";

test("paging through the key tree lists every key exactly once", (t) => {
  const key = fc
    .array(fc.constantFrom("a", "b", ":", "\u{1f642}", "\uffee"), { minLength: 1, maxLength: 4 })
    .map((parts) => parts.join(""));
  holds(
    t,
    fc.property(
      fc.uniqueArray(key, { maxLength: 30 }),
      fc.uniqueArray(key, { maxLength: 30 }),
      fc.integer({ min: 1, max: 5 }),
      (before, after, limit) => {
        let rows: readonly Row[] = startRows("");
        const readAll = (keys: readonly string[]): void => {
          for (let more = rows.find(isMore); more !== undefined; more = rows.find(isMore)) {
            rows = filled(rows, more, pageOf(keys, more.parent, { limit, cursor: more.cursor }), 0);
          }
        };
        readAll(before);
        for (let at = 0; at < rows.length; at++) {
          rows = toggled(rows, at);
          readAll(before);
        }
        assert.deepEqual(
          rows.filter(({ kind }) => kind === "key").map(({ name }) => name),
          before.toSorted(compareKeys),
        );

        // Refresh all rows with different data. New folders start closed.
        for (const span of spansIn(rows, 0, rows.length)) {
          rows = refreshed(rows, span, pageOf(after, span.parent, { limit: 1_000, start: span.first }), 0);
        }
        const first = before.toSorted(compareKeys)[0];
        const shown = after.filter(
          (name) => first !== undefined && compareKeys(name, first.slice(0, first.indexOf(":") + 1 || undefined)) >= 0,
        );
        for (const name of shown) {
          const isSeen = rows.some((row) => row.name === name || (row.kind === "folder" && !row.isOpen && name.startsWith(row.name)));
          const isBeforeOpen = rows.some((row) => row.kind === "folder" && row.isOpen && name.startsWith(row.name));
          assert.ok(isSeen || isBeforeOpen, `${JSON.stringify(name)} among ${JSON.stringify(rows)}`);
        }
        for (const row of rows) if (row.kind === "key") assert.ok(after.includes(row.name), `${row.name} is gone`);
      },
    ),
    { numRuns: 80 },
  );
});

const isMore = (row: Row): row is MoreRow => row.kind === "more";

/** Imitates GET /v1/kv?separators=: */
function pageOf(
  keys: readonly string[],
  prefix: string,
  { limit, cursor = "", start = "" }: { limit: number; cursor?: string | undefined; start?: string },
): Page {
  const names = keys
    .filter((key) => key.startsWith(prefix))
    .map((key) => {
      const at = key.indexOf(":", prefix.length);
      return at < 0 ? { key } : { key: key.slice(0, at + 1), isFolder: true };
    });
  const left = [...new Map(names.map((one) => [`${one.key} ${"isFolder" in one}`, one])).values()]
    .sort((a, b) => compareKeys(a.key, b.key))
    .filter(({ key }) => (cursor === "" || compareKeys(key, cursor) > 0) && compareKeys(key, start) >= 0);
  const page = left.slice(0, limit);
  const folders = page.flatMap((one) => ("isFolder" in one ? [one.key] : []));
  const next = left.length > limit ? { cursor: page.at(-1)!.key } : {};
  return { entries: page.filter((one) => !("isFolder" in one)), folders, ...next };
}

test("a diff marks the differing words and preserves the text", (t) => {
  const marked = (...texts: string[]): string[] =>
    differencesIn(texts).map((pieces) => pieces.map(({ text, differs }) => (differs ? `<${text}>` : text)).join(""));
  t.deepEqual(marked('{"at":"ten","room":1}', '{"at":"noon","room":1}'), ['{"at":<"ten">,"room":1}', '{"at":<"noon">,"room":1}']);
  t.deepEqual(marked("[1,2]", "[1,2]", "[1,3]"), ["[1,<2>]", "[1,2]", "[1,<3>]"]);
  holds(
    t,
    fc.property(fc.array(fc.string({ maxLength: 30, unit: "grapheme" }), { minLength: 2, maxLength: 4 }), (texts) => {
      assert.deepEqual(
        differencesIn(texts).map((pieces) => pieces.map(({ text }) => text).join("")),
        texts,
      );
    }),
  );
});

test("pretty-printing preserves JSON, including the spelling of numbers", (t) => {
  holds(
    t,
    fc.property(fc.json(), (json) => assert.deepEqual(JSON.parse(prettyPrint(json)), JSON.parse(json))),
  );
  t.is(prettyPrint('{"a":1.0,"b":[12345678901234567890,"x, {y}"],"c":{}}'), '{ "a": 1.0, "b": [12345678901234567890, "x, {y}"], "c": {} }');
  t.regex(prettyPrint(JSON.stringify({ a: "x".repeat(60), b: ["y".repeat(20)] })), /^\{\n {2}"a": "x+",\n {2}"b": \["y+"\]\n\}$/);
  t.is(jsonErrorIn("1.0"), undefined);
  t.is(jsonErrorIn("hello"), 'Invalid JSON. Put strings in quotes: "hello"');
});

test("the history graph infers a delete from a write that is neither current nor replaced", (t) => {
  const time = (second: number): string => `2026-12-01T12:00:0${second}.000Z`;
  const { columns, writes, lines } = drawingOf({
    because: "",
    holders: [],
    writes: [
      { dot: "c:1", node: "node3", time: time(4), value: "1" },
      { dot: "a:3", node: "node1", time: time(3), value: "2" },
    ],
    gone: [
      { dot: "a:2", node: "node1", time: time(2), by: ["a:3", "c:1", "a:2"] },
      { dot: "a:1", node: "node1", time: time(1), by: ["b:1"] },
    ],
  });
  t.deepEqual(columns, ["another node", "node1", "node3"]);
  t.deepEqual(
    writes.map(({ dot, is }) => `${dot} ${is}`),
    ["a:1 replaced", "b:1 deletion", "a:2 replaced", "a:3 held", "c:1 shown"],
  );
  t.deepEqual(
    lines.map(({ from, to }) => `${from.dot} ${to.dot}`),
    ["a:2 a:3", "a:2 c:1", "a:1 b:1"],
  );
});

test("fingerprints are deterministic, and differ in colour and word when shown together", (t) => {
  holds(
    t,
    fc.property(
      fc.uniqueArray(fc.string({ minLength: 1, unit: fc.constantFrom(..."0123456789abcdef") }), { minLength: 2, maxLength: 8 }),
      (hashes) => {
        const prints = [...fingerprintsOf(hashes).values()];
        assert.equal(new Set(prints.map(({ colour }) => colour)).size, hashes.length);
        assert.equal(new Set(prints.map(({ word }) => word)).size, hashes.length);
        assert.deepEqual(fingerprintsOf([hashes[0]]).get(hashes[0]!), prints[0]);
      },
    ),
  );
});

test("curl commands survive shell quoting for any input", (t) => {
  const word = fc.string({ unit: "grapheme", maxLength: 20 }).filter((text) => !text.includes("\0"));
  const requests = fc.sample(fc.tuple(word, word), { numRuns: 200, seed: SEED }).map(([value, path]) => {
    return { method: "PUT", path: `v1/kv/${encodeURIComponent(path)}`, headers: { "X-A": `"${value}"` }, body: `@${value}` } as const;
  });
  // Use one shell for all commands. The fake curl prints its arguments, then an empty one as a separator.
  const lines = requests.map((request) => curlOf(request, { base: "http://localhost:8001", hasToken: false }));
  const script = [`curl() { printf '%s\\0' "$@" ''; }`, ...lines].join("\n");
  const output = execFileSync("sh", { input: script, encoding: "utf8" }).split("\0\0");
  t.deepEqual(
    output.slice(0, -1).map((words) => words.split("\0")),
    requests.map(({ path, headers, body }) => ["-X", "PUT", `localhost:8001/${path}`, "-H", `X-A: ${headers["X-A"]}`, "--data-raw", body]),
  );
  t.is(
    curlOf({ method: "GET", path: "status" }, { base: "https://n1", hasToken: true }),
    'curl https://n1/status -H "Authorization: Bearer $TOKEN"',
  );
});

const NOW_MS = Date.parse("2026-12-01T12:00:00");

function node(name: string, about: Partial<ClusterNode> = {}, status: Partial<NodeReport> = {}): ClusterNode {
  const requests = { reads: 0, writes: 0, refused: 0 };
  const report = { name, address: `http://${name}`, hash: "h", keys: 1, count: 1, uptimeMs: 1e6, attention: [], requests, ...status };
  return { name, address: `http://${name}`, state: "up", lagMs: 0, status: report, ...about };
}

test("the health summary describes availability and sync state", (t) => {
  const summaryOf = (...nodes: ClusterNode[]): string => verdictOf({ nowMs: NOW_MS, nodes });
  const down = { state: "down", sinceMs: NOW_MS - 420_000 } as const;
  const [a, b, c] = [node("a", { asked: true }), node("b"), node("c")];
  t.is(summaryOf(a), "a is up, and knows no other node.");
  t.is(summaryOf(a, b), "Both nodes are up. Both hold the same data.");
  t.is(summaryOf(a, b, c), "All three nodes are up. They hold the same data.");
  t.is(summaryOf(a, b, node("c", { lagMs: 400 })), "All three nodes are up. They hold the same data.", "a write in flight");
  t.is(summaryOf(a, b, node("c", { lagMs: 14_000 })), "All three nodes are up. c has been out of sync with the others for 14 s.");
  const repairing = { peer: "http://b", sinceMs: 0, entriesIn: 1, bytesIn: 1 };
  const others = [node("b", { lagMs: 9_000 }), node("c", { lagMs: 14_000 })];
  t.is(
    summaryOf(node("a", { asked: true }, { repairing }), ...others),
    "All three nodes are up. a has been out of sync with the others for 14 s, and is being repaired.",
  );
  t.is(summaryOf(a, b, node("c", down)), "c has been down for 7 min. The other two are up. Both hold the same data.");
  t.is(summaryOf(a, node("b", down), node("c", down)), "b and c have been down. Only a is up.");
  t.is(summaryOf(a, node("", { state: "unknown", address: "http://d" })), "http://d has not responded yet. Only a is up.");
});

test("findings include their cause, and serious ones come first", (t) => {
  const disk = { usedBytes: 1e9, freeBytes: 1e9, sizeBytes: 1e11, grownBytes: 1e9 };
  const nodes = [
    node("a", { asked: true }, { count: 3, uptimeMs: 86_400_000 * 3, disk }),
    node(
      "b",
      { lagMs: 5_000 },
      { repairing: { peer: "http://a", sinceMs: 0, entriesIn: 41_200, bytesIn: 6.6e6, entriesExpected: 68_000 } },
    ),
    node("c", { state: "down", sinceMs: NOW_MS - 1_000, why: "connection refused" }),
  ];
  const findings = findingsIn({ nowMs: NOW_MS, nodes });
  t.deepEqual(
    findings.map(({ what, isBad }) => `${isBad ? "bad: " : ""}${what}`),
    [
      "bad: The disk of a is nearly full",
      "bad: c has been down since 11:59:59",
      "b has been out of sync for 5 s",
      "Some keys hold several values",
    ],
  );
  t.regex(findings[0]!.text, /^1\.0 GB are free\. At the rate of the last 3 d, it will be full in 3 d\./);
  t.regex(findings[1]!.text, /^Connection refused\. Start it again/);
  t.is(findings[2]!.text, "A repair is running: 41,200 of about 68,000 entries received, 6.6 MB.");
  t.deepEqual(findingsIn({ nowMs: NOW_MS, nodes: [node("a", { asked: true }), node("b")] }), []);
});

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
    guessFor({ wire: "na-nb", does: "join" }, story.steps.at(-1)!.after)!.question,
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
      "Equal hashes: the nodes hold the same data.",
      "na writes k = 1.",
      "The link between na and nb is cut.",
      "na writes k = 2.",
      "nb writes k = 3.",
      "na and nb are connected again.",
      "nb and na ping each other: their hashes differ.",
      "na asks nb: I have seen a1–2. What is new?",
      "nb sends what na has not seen: k.",
      "Equal hashes again: all running nodes hold the same data.",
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
    story.quiet.map(({ label }) => label),
    ["="],
  );
});

test("a write's description accounts for cut links and stopped nodes", (t) => {
  const whyOf = (names: readonly string[], cut: boolean, state: NodeSnapshot["state"] = "up"): string => {
    const nodes = names.map((name): NodeSnapshot => {
      return { name, api: "", url: "", state: name === "nc" ? state : "up", ours: true, letter: name };
    });
    const after = { nodes, wires: { "na-nb": { cut: false }, "na-nc": { cut }, "nb-nc": { cut: true } } };
    const message = { id: "1", from: "na", to: "nb", label: "+k", kind: "data", arrives: true, isAnswer: false } as const;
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
});

test("with up to six nodes, link buttons do not overlap, and no link on a ring passes behind a node", (t) => {
  const half = { w: 27, h: 17 };
  const rows = [0, 1, 2, 3].map((i): Place => ({ x: 205 + 486 * (i % 2), y: 120 + 316 * Math.floor(i / 2), w: 183, h: 120 }));
  const ring = (count: number): Place[] => ringOf(count).map(({ x, y }) => ({ x: 121 + 608 * x, y: 92 + 420 * y, w: 121, h: 92 }));
  for (const cards of [rows.slice(0, 2), rows.slice(0, 3), rows, ring(5), ring(6)]) {
    const pairs = cards.flatMap((one, i) => cards.slice(i + 1).map((other) => [one, other] as const));
    const wires = pairs.map(([one, other]) => [edgeTowards(one, other), edgeTowards(other, one)] as const);
    const buttons = placeButtons(wires, cards, half).map((at) => ({ ...at, ...half }));
    const meeting = buttons.filter((one, i) => buttons.some((other, at) => at !== i && overlap(one, other)));
    t.deepEqual(meeting, [], `${cards.length} nodes`);
    if (cards.length < 5) continue;
    for (const [i, [from, to]] of wires.entries()) {
      const others = cards.filter((card) => !pairs[i]!.includes(card));
      const points = [0.1, 0.3, 0.5, 0.7, 0.9].map((share) => ({
        x: from.x + (to.x - from.x) * share,
        y: from.y + (to.y - from.y) * share,
        w: 0,
        h: 0,
      }));
      t.false(
        points.some((point) => others.some((card) => overlap(point, card))),
        `wire ${i} of ${cards.length} nodes`,
      );
    }
  }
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
  t.is(guessFor({ wire: "na-nb", does: "cut" }, cluster), undefined);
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
  t.is(describeStep(step).what, `n writes ${"k".repeat(28)}… = "${"v".repeat(27)}….`);
});

test("durations, sizes and names are formatted for display", (t) => {
  t.deepEqual([41, 1_999, 119_000, 120_000, 7_200_000, 172_800_000].map(duration), ["41 ms", "1 s", "119 s", "2 min", "2 h", "2 d"]);
  t.deepEqual([999, 1_000, 45_600, 6.6e6].map(size), ["999 B", "1.0 kB", "46 kB", "6.6 MB"]);
  t.deepEqual([[], ["a"], ["a", "b"], ["a", "b", "c"]].map(listed), ["", "a", "a and b", "a, b and c"]);
  t.is(visible("a\n\u202eb\u007f"), "a\u240a\ufffdb\u2421");
});

/** The page's pure logic: rows, diffs, sentences, fingerprints and curl commands. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import test from "ava";
import * as fc from "fast-check";
import { curlOf } from "../../../lib/web/curl.ts";
import { differencesIn } from "../../../lib/web/keys/difference.ts";
import { drawingOf, withHistoryOf } from "../../../lib/web/keys/history.ts";
import { jsonErrorIn, prettyPrint } from "../../../lib/web/keys/json-format.ts";
import { filled, refreshed, spansIn, startRows, toggled, type MoreRow, type Page, type Row } from "../../../lib/web/keys/rows.ts";
import { fingerprintsOf } from "../../../lib/web/fingerprint.ts";
import { findingsIn, suggestNewerEtcd } from "../../../lib/client/doctor/findings.ts";
import { verdictOf } from "../../../lib/client/doctor/verdict.ts";
import { suggestVoters } from "../../../lib/client/doctor/voter-findings.ts";
import type { ClusterNode } from "../../../lib/client/doctor/cluster-status.ts";
import type { NodeReport, PrimaryReport } from "../../../lib/core/interface/node-report.ts";
import type { VotersStatus } from "../../../lib/core/interface/voters.ts";
import { compareKeys } from "../../../lib/web/format.ts";
import { SEED, holds } from "../../support/property.ts";
import { REFUSED, unreachable, type PeerProblem } from "../../../lib/core/interface/problems.ts";
import { listed, size, visible } from "../../../lib/client/doctor/wording.ts";

test("paging through the key tree lists every key exactly once", async (t) => {
  const key = fc
    .array(fc.constantFrom("a", "b", ":", "\u{1f642}", "\uffee"), { minLength: 1, maxLength: 4 })
    .map((parts) => parts.join(""));
  await holds(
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

test("a diff marks the differing words and preserves the text", async (t) => {
  const marked = (...texts: string[]): string[] =>
    differencesIn(texts).map((pieces) => pieces.map(({ text, differs }) => (differs ? `<${text}>` : text)).join(""));
  t.deepEqual(marked('{"at":"ten","room":1}', '{"at":"noon","room":1}'), ['{"at":<"ten">,"room":1}', '{"at":<"noon">,"room":1}']);
  t.deepEqual(marked("[1,2]", "[1,2]", "[1,3]"), ["[1,<2>]", "[1,2]", "[1,<3>]"]);
  await holds(
    t,
    fc.property(fc.array(fc.string({ maxLength: 30, unit: "grapheme" }), { minLength: 2, maxLength: 4 }), (texts) => {
      assert.deepEqual(
        differencesIn(texts).map((pieces) => pieces.map(({ text }) => text).join("")),
        texts,
      );
    }),
  );
});

test("pretty-printing preserves JSON, including the spelling of numbers", async (t) => {
  await holds(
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

test("the histories of both sides of a partition combine into two branches", (t) => {
  const write = (dot: string, second: number) => ({ dot, node: dot[0]!, time: `2026-12-01T12:00:0${second}.000Z` });
  const replacedBy = (...by: string[]) => ({
    because: "",
    holders: [],
    writes: [write("c:1", 3), write("a:2", 2)],
    gone: [{ ...write("a:1", 1), by }],
  });
  const { lines } = drawingOf(withHistoryOf(replacedBy("a:2"), [replacedBy("c:1"), replacedBy("b:1")]));
  t.deepEqual(
    lines.map(({ from, to }) => `${from.dot} ${to.dot}`),
    ["a:1 a:2", "a:1 c:1"],
    "b:1 has not reached this node",
  );
});

test("the history of a collection names its latest members, and shows them all as current", (t) => {
  const member = (at: number) => ({ dot: `a:${20 - at}`, node: "node1", time: `00:${59 - at}`, member: `m${at}`, value: "1" });
  const { writes } = drawingOf({ because: "", holders: [], writes: Array.from({ length: 12 }, (_, at) => member(at)), gone: [] });
  t.deepEqual(
    writes.map(({ value, is }) => `${value} ${is}`),
    [7, 6, 5, 4, 3, 2, 1, 0].map((at) => `m${at}: 1 shown`),
  );
});

test("fingerprints are deterministic, and differ in colour and word when shown together", async (t) => {
  await holds(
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

test("curl commands survive shell quoting for any input", async (t) => {
  const word = fc.string({ unit: "grapheme", maxLength: 20 }).filter((text) => !text.includes("\0"));
  const requests = (await fc.sample(fc.tuple(word, word), { numRuns: 200, seed: SEED })).map(([value, path]) => {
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
  return { name, address: `http://${name}`, state: "up", lagMs: 0, status: report as NodeReport, ...about };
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
  const repairing = { peer: "http://b", kind: "delta", why: "", sinceMs: 0, entriesIn: 1, bytesIn: 1 } as const;
  const others = [node("b", { lagMs: 9_000 }), node("c", { lagMs: 14_000 })];
  t.is(
    summaryOf(node("a", { asked: true }, { repairing }), ...others),
    "All three nodes are up. a has been out of sync with the others for 14 s, and is being repaired.",
  );
  t.is(summaryOf(a, b, node("c", down)), "c has been down for 7 min. The other two are up. Both hold the same data.");
  t.is(summaryOf(a, node("b", down), node("c", down)), "b and c are down. Only a is up.");
  t.is(summaryOf(a, node("", { state: "unknown", address: "http://d" })), "http://d has not responded yet. Only a is up.");
});

test("findings include their cause, and serious ones come first", (t) => {
  const disk = { usedBytes: 1e9, freeBytes: 1e9, sizeBytes: 1e11, grownBytes: 1e9 };
  const nodes = [
    node("a", { asked: true }, { uptimeMs: 86_400_000 * 3, disk }),
    node(
      "b",
      { lagMs: 5_000 },
      { repairing: { peer: "http://a", kind: "delta", why: "", sinceMs: 0, entriesIn: 41_200, bytesIn: 6.6e6, entriesExpected: 68_000 } },
    ),
    node("c", { state: "down", sinceMs: NOW_MS - 1_000, why: "connection refused", cause: "connection-refused" }),
  ];
  const findings = findingsIn({ nowMs: NOW_MS, nodes, conflicts: 2 });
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

function withPrimary(name: string, primary: string | undefined, more: Partial<PrimaryReport> = {}): ClusterNode {
  const role = primary === undefined ? "searching" : primary === name ? "primary" : "follower";
  const known = primary === undefined ? undefined : { name: primary, address: `http://${primary}` };
  const report = { role, primary: known, term: 1, failoverMs: 3_000, hasSecondCopy: true, copies: ["b"], splits: [], ...more } as const;
  return node(name, {}, { primary: { name: "mymaster", reached: [], differing: [], ...report } });
}

const findingsOf = (...nodes: ClusterNode[]): string =>
  findingsIn({ nowMs: NOW_MS, nodes })
    .map(({ what, isBad, text }) => `${isBad ? "! " : ""}${what}: ${text}`)
    .join("\n");

test("the summary and the findings name the primary, and what is wrong with it", (t) => {
  const summaryOf = (...nodes: ClusterNode[]): string => verdictOf({ nowMs: NOW_MS, nodes }).split("data. ")[1]!;
  const [a, b] = [withPrimary("a", "a"), withPrimary("b", "a")];
  t.deepEqual([summaryOf(b, a), findingsOf(b, a)], ["The primary is a, with a second copy on b.", ""]);

  const alone = withPrimary("a", "a", { hasSecondCopy: false, copies: [] });
  t.is(summaryOf(b, alone), "The primary is a, and it has no second copy.", "the primary knows better than its follower");
  t.regex(findingsOf(b, alone), /^! The primary a has no second copy: .*Start the nodes that are down/);
  t.regex(findingsOf(alone), /^The primary a has no second copy: .*Add a node/);
  t.is(summaryOf(a, withPrimary("b", "b")), "a and b are primaries at the same time.");
  t.regex(findingsOf(a, withPrimary("b", "b")), /^! a and b are primaries at the same time: /);
  t.regex(findingsOf(withPrimary("a", undefined), withPrimary("b", undefined)), /^! There is no primary: /);
  t.regex(findingsOf(b, a, withPrimary("c", undefined)), /^! c does not reach the primary a: /);

  const splits = [{ kept: "a", yielded: "b", fromMs: NOW_MS - 90_000, untilMs: NOW_MS - 60_000 }];
  const merged = findingsOf(withPrimary("a", "a", { splits }), withPrimary("b", "a", { splits }));
  t.regex(merged, /^There were two primaries: a and b from 11:58:30 to 11:59:00 \(30 s\)\. Their writes were merged/);
});

function votersOf(...states: VotersStatus["members"][number]["state"][]): VotersStatus {
  const needed = Math.floor(states.length / 2) + 1;
  const members = states.map((state, at) => ({ name: "abcde"[at]!, state }));
  const spare = states.filter((state) => state === "counts").length - needed;
  return { isInEffect: true, members, needed, spare, hasOneHistory: true, discardedWrites: 0 };
}

test("with voters, a primary of an older term is no second primary, unless it has dropped the list", (t) => {
  const voters = votersOf("counts", "counts", "counts");
  const [old, next] = [withPrimary("a", "a", { voters }), withPrimary("b", "b", { voters, term: 2, hasSecondCopy: false })];
  t.regex(
    verdictOf({ nowMs: NOW_MS, nodes: [old, next] }),
    /The primary is b\. 3 of 3 voters are reachable and up to date, so 1 more may fail\.$/,
  );
  t.is(findingsOf(old, next), "");
  t.regex(findingsOf(withPrimary("a", "a"), next), /^! a and b are primaries at the same time/);
});

test("the findings name voters that do not count, an even number, and a list that waits", (t) => {
  const of = (voters: VotersStatus): string => findingsOf(withPrimary("a", "a", { voters }));
  t.regex(of(votersOf("counts", "counts", "joining")), /^! One more failure stops the cluster: c is catching up\./);
  t.regex(of(votersOf("counts", "counts", "counts", "counts", "down")), /^Not all voters count: e is out of reach\./);
  const lagging = { name: "c", state: "counts", behind: 500_000, isFull: true } as const;
  const withLag = of({ ...votersOf("counts", "counts", "counts"), members: [...votersOf("counts", "counts").members, lagging], spare: 0 });
  t.regex(withLag, /^! The disk of c is full: .*\n! One more failure stops the cluster: c counts \(500,000 writes behind, disk full\)\./);
  t.regex(of(votersOf("counts", "counts", "counts", "counts")), /^There are 4 voters: .* than 3 would/);
  const waiting = { ...votersOf("counts", "counts", "counts"), pending: { names: ["a", "b", "d"], why: "d is down" } };
  t.regex(of(waiting), /^! a waits for a new list of voters: --voters=a,b,d is not in effect yet: d is down\. Until then the old list/);
  t.regex(of({ ...waiting, isInEffect: false }), /Until then a network split can make two primaries/);
});

test("a replaced machine that is down, and a default name, are no shared --id", (t) => {
  const replaced: ClusterNode = { name: "b", address: "http://old", state: "down" };
  t.notRegex(findingsOf(node("b"), replaced, node("localhost:8001"), node("localhost:8001")), /are called/);
});

test("a node that may be cut off calls the others unreachable, and gives no recipe for their loss", (t) => {
  const lost = (problem: PeerProblem) =>
    ["b", "c"].map((name): ClusterNode => ({ name, address: `http://${name}`, state: "down", ...problem }));
  const voter = withPrimary("a", undefined, { voters: votersOf("counts", "down", "down"), whyCutOff: "no majority" });
  for (const nodes of [
    [voter, ...lost(REFUSED)],
    [node("a"), ...lost(unreachable("no route to it"))],
  ]) {
    t.regex(verdictOf({ nowMs: NOW_MS, nodes }), /^b and c are unreachable from a\./);
    t.regex(findingsOf(...nodes), /^! b has been unreachable from a since .* may still serve/);
    t.notRegex(findingsOf(...nodes), /down|for good|recipe/);
  }
  const slow = lost(unreachable("no answer in time")).map((one): ClusterNode => ({ ...one, state: "slow" }));
  t.regex(verdictOf({ nowMs: NOW_MS, nodes: [voter, ...slow] }), /^b and c are unreachable from a\./);
  t.regex(verdictOf({ nowMs: NOW_MS, nodes: [node("a"), ...lost(REFUSED)] }), /^b and c are down\./);
});

test("an etcd that can serve a stale read is named once, with the release that cannot", (t) => {
  const adviceFor = (version: string) => {
    const nodes = ["a", "b"].map((name) => ({ ...node(name), status: { agreement: { version } } }) as ClusterNode);
    return suggestNewerEtcd({ nowMs: NOW_MS, nodes }).map(({ text }) => /to (\S+) or later/.exec(text)![1]);
  };
  t.deepEqual(["3.4.41", "3.5.16", "3.6.8"].map(adviceFor), [["3.4.42"], ["3.5.28"], ["3.6.9"]]);
  t.deepEqual(["3.4.42", "3.5.30", "3.6.10", "3.7.0", "unknown"].flatMap(adviceFor), []);
});

test("voters are suggested from three nodes on, in an odd number", (t) => {
  const flagFor = (...names: string[]) =>
    suggestVoters({ nowMs: NOW_MS, nodes: names.map((name) => withPrimary(name, "a")) })[0]?.text.match(/--voters=\S+/)?.[0];
  t.deepEqual(
    [flagFor("a", "b"), flagFor("d", "c", "b", "a"), flagFor(..."abcdef".split("")), flagFor("a", "a", "b")],
    [undefined, "--voters=a,b,c", "--voters=a,b,c,d,e", "--voters=node1,node2,node3"],
  );
});

test("pops from one queue are a finding only if several nodes serve them in the same period", (t) => {
  const popping = (name: string, key: string, fromMs: number, untilMs: number): ClusterNode =>
    node(
      name,
      {},
      { history: { fromMs: 0, peers: [], repairs: [], minutes: [], refusals: [], limits: [], popped: [{ key, fromMs, untilMs }] } },
    );
  const a = popping("a", "jobs", 10, 20);
  t.regex(findingsOf(a, popping("b", "mail", 10, 20), popping("c", "jobs", 15, 30)), /^Workers pop .*: jobs on a and c\. .*--primary/);
  t.is(findingsOf(a, popping("b", "mail", 10, 20), popping("c", "jobs", 21, 30)), "");
});

test("sizes and names are formatted for display", (t) => {
  t.deepEqual([999, 1_000, 45_600, 6.6e6].map(size), ["999 B", "1.0 kB", "46 kB", "6.6 MB"]);
  t.deepEqual([[], ["a"], ["a", "b"], ["a", "b", "c"]].map(listed), ["", "a", "a and b", "a, b and c"]);
  t.is(visible("a\n\u202eb\u007f"), "a\u240a\ufffdb\u2421");
});

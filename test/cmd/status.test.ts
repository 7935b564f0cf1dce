import test from "ava";
import { scrubNode } from "../../cmd/commands/scrub.ts";
import { bytesText, renderStatus } from "../../cmd/commands/status.ts";
import { printable, table, wrap } from "../../cmd/cli/terminal.ts";
import type { NodeReport } from "../../lib/client/sdk/client.ts";
import { including } from "../support/explained.ts";

const plain = { write: () => true };
const coloured = { isTTY: true, hasColors: () => true, write: () => true };

const slots = { open: 0, max: 10, refused: 0 };

const report: NodeReport = {
  name: "node1",
  address: "http://localhost:8001",
  version: "1.2.3",
  uptimeMs: 61_000,
  ready: true,
  ...{ attention: [], attentionCodes: [], keysHere: 12, valuesHere: 13, merge: [] },
  ...{ redisClients: slots, httpConnections: slots, http2Requests: slots, watches: slots },
  clock: { nowMs: 100_000, aheadMs: 0, peersAheadMs: {} },
  requests: { reads: 0, writes: 0, refused: 0 },
  refused: { requests: {}, peers: {}, valuesKept: 0, valuesFarAhead: 0 },
  keys: 12,
  count: 13,
  hash: "abc",
  incarnations: 3,
  exceptions: 0,
  peers: [
    { address: "http://localhost:8002", name: "node2", status: "alive", listed: true, sinceMs: 0, roundTripMs: 1.25, inSync: true },
    {
      address: "http://localhost:8003",
      name: "",
      status: "dead",
      listed: true,
      sinceMs: 90_000,
      roundTripMs: undefined,
      inSync: undefined,
      why: "connection refused",
      connects: "this-node",
    },
    {
      address: "http://localhost:8004",
      name: "e\u001b[1mvil",
      status: "suspect",
      listed: false,
      sinceMs: 0,
      roundTripMs: 120,
      inSync: false,
    },
  ],
  scrub: { running: undefined, last: undefined, waiting: 0, waitingKeys: [] },
  repairingWith: undefined,
  sketchReady: true,
  repairs: [],
  lastRepair: {
    number: 1,
    peer: "http://localhost:8002",
    kind: "delta",
    why: "the contexts tell what is missing",
    result: "joined",
    requests: 1,
    differences: 4,
    entriesIn: 2,
    peerLacks: 1,
    dropped: 1,
    kept: 0,
    bytesIn: 340,
    bytesOut: 60,
    entryBytesIn: 200,
    refused: 0,
    tookMs: 4.6,
    endedMs: 95_000,
  },
  lastSent: { peer: "http://localhost:8003", entries: 1, bytes: 52, atMs: 90_000 },
  stopped: undefined,
};

test("status: plain text when the output is not a terminal", (t) => {
  t.deepEqual(renderStatus(report, 100_000, plain).split("\n"), [
    "node         node1  http://localhost:8001, version 1.2.3, up for 61 s",
    "keys         12 in all databases (1 more value from concurrent writes)",
    "hash         abc",
    "last repair  delta from http://localhost:8002: 4 values differed, 2 entries received, 1 value removed (1 request, 340 bytes received, 60 bytes sent, 5 ms; complete); delta, because the contexts tell what is missing",
    "last sent    1 entry (52 bytes) to http://localhost:8003, which repaired from this node 10 s ago",
    "",
    "PEER           ADDRESS                STATE     FOR    ROUND TRIP  DATA",
    "node2          http://localhost:8002  up        100 s  1.3 ms      in sync",
    "-              http://localhost:8003  down      10 s   -           -",
    "e\\u001b[1mvil  http://localhost:8004  up, slow  100 s  120 ms      lag",
    "",
    "http://localhost:8003 is down: connection refused",
    "",
  ]);
});

test("status: colours on a terminal, with problems in red", (t) => {
  const text = renderStatus(
    { ...report, stopped: "the disk is full", lastRepair: undefined, repairingWith: "http://localhost:8002" },
    0,
    coloured,
  );
  t.true(...including(text, "\u001b[31mnot accepting writes: the disk is full\u001b[39m"));
  t.regex(text, /last repair {2}in progress with http:\/\/localhost:8002\n/);
  t.regex(text, /\u001b\[31m- .*down.*\u001b\[39m/);
});

test("status: the primary, its second copy, nodes that differ, and past splits", (t) => {
  const atMs = Date.parse("2020-12-01T12:00:00");
  const primary = {
    ...{ name: "jobs", failoverMs: 3_000, term: 4, primary: { name: "node2", address: "http://localhost:8002" }, reached: [] },
    role: "follower",
    hasSecondCopy: true,
    copies: ["node1"],
    differing: [{ name: "", address: "http://localhost:8003", why: "it runs without --primary" }],
    splits: [{ kept: "node2", yielded: "node1", fromMs: atMs, untilMs: atMs + 5_000 }],
  } as const;
  t.deepEqual(
    renderStatus({ ...report, primary }, 0, plain)
      .split("\n")
      .slice(2, 6),
    [
      "primary        The primary is node2, with a second copy on node1.",
      "role           follower in term 4, with --primary=jobs --failover=3",
      "differs        http://localhost:8003: it runs without --primary",
      "two primaries  node2 and node1 from 2020-12-01 12:00:00 to 2020-12-01 12:00:05 (5 s)",
    ],
  );
  const alone = renderStatus({ ...report, primary: { ...primary, hasSecondCopy: false } }, 0, coloured);
  t.true(...including(alone, "\u001b[31mThe primary is node2, and it has no second copy."));
});

test("status: disk usage and repair progress", (t) => {
  const repairing = {
    peer: "http://localhost:8002",
    kind: "full",
    why: "",
    sinceMs: 0,
    entriesIn: 41,
    entriesExpected: 680,
    leftMs: 7_400,
    bytesIn: 1,
  } as const;
  const disk = { usedBytes: 283_095, grownBytes: 0, freeBytes: 83_981_369_344, sizeBytes: 1 };
  const text = renderStatus({ ...report, disk, repairing, repairingWith: repairing.peer, lastRepair: undefined }, 0, plain);
  t.regex(text, /^disk {9}283 kB of data, 84 GB free$/m);
  t.regex(text, /^last repair {2}in progress with http:\/\/localhost:8002, 41 of about 680 entries received, about 7 s left$/m);
});

test("sizes are rounded", (t) => {
  t.deepEqual([1, 9_999, 10_000, 12_345_678].map(bytesText), ["1 byte", "9999 bytes", "10 kB", "12 MB"]);
});

test("tables, wrapping, and escaping of control characters", (t) => {
  t.deepEqual(
    table([
      ["a", "b"],
      ["long", "c"],
    ]),
    ["a     b", "long  c"],
  );
  t.deepEqual(wrap("one two three", 7), ["one two", "three"]);
  t.deepEqual(wrap("unbreakable", 3), ["unbreakable"]);
  t.is(printable("a\u009bb\u202ec\n"), "a\\u009bb\\u202ec\\u000a");
  t.is(printable("a\tb\nc\r", { keepLines: true }), "a\tb\nc\\u000d");
});

test("status: a stalled repair is shown with its duration and reason", (t) => {
  const stalledRepairs = [{ peer: "http://localhost:8003", sinceMs: 60_000, why: "it does not answer what it is asked for" }];
  const text = renderStatus({ ...report, stalledRepairs }, 360_000, plain);
  t.regex(text, /no repair from +http:\/\/localhost:8003, whose data has differed for 5 min: it does not answer what it is asked for\n/);
});

test("status: clock skew is reported with its size", (t) => {
  const clock = { nowMs: 100_000, aheadMs: 3_600_000, peersAheadMs: { "http://localhost:8002": -30_000, "http://localhost:8003": 900 } };
  const lines = renderStatus({ ...report, clock }, 100_000, plain).split("\n");
  t.deepEqual(
    lines.filter((line) => line.includes("chrony")),
    [
      "this machine's clock is 60 min ahead of the cluster time: synchronise all clocks, for example with chrony",
      "the clock of http://localhost:8002 is 30 s behind the cluster time: synchronise all clocks, for example with chrony",
    ],
  );
});

test("concord scrub does not return while the requested scrub or a later one is in progress", async (t) => {
  const viewOf = (running: number | undefined, number: number) => ({ ...report.scrub, running, last: { number } }) as NodeReport["scrub"];
  const views = [viewOf(undefined, 1), viewOf(2, 1), viewOf(3, 2), viewOf(undefined, 3)];
  const client = { scrub: async () => 2, status: async () => ({ ...report, scrub: views.shift()! }) };
  t.deepEqual(await scrubNode(client), viewOf(undefined, 3));
});

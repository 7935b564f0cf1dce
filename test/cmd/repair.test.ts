/** `concord repair` against in-process nodes: its output, its errors, and that a dry run changes nothing. */
import test, { type ExecutionContext } from "ava";
import { renderComparison, repair, repairToEnd } from "../../cmd/commands/repair.ts";
import type { Comparison, NodeReport, RepairReceipt } from "../../lib/client/sdk/client.ts";
import type { RunningNode } from "../../lib/server/serve.ts";
import { send } from "../support/http.ts";
import { startTimedNode, until } from "../support/nodes.ts";
import { createClient } from "../support/patience.ts";
import { freePorts } from "../support/ports.ts";
import { runCommand, type Run } from "./terminal.ts";
import { including } from "../support/explained.ts";

interface Pair {
  readonly a: RunningNode;
  readonly b: RunningNode;
  readonly run: (...argv: string[]) => Promise<Run>;
}

const HOUR_MS = 3_600_000;

async function put(node: RunningNode, prefix: string, count: number, how: object = { local: true }): Promise<void> {
  const operations = Array.from({ length: count }, (_, i) => ({ key: `${prefix}${i}`, value: Buffer.from(`"${prefix}"`) }));
  await node.kv.write(operations, how);
}

/** Starts two connected nodes with equal data and no background pings. */
async function createPair(t: ExecutionContext): Promise<Pair> {
  const [portA, portB] = (await freePorts(2)) as [number, number];
  const start = (name: string, port: number, peer: number): Promise<RunningNode> => {
    const address = `http://localhost:${peer}`;
    const options = { pingEveryMs: HOUR_MS, timeoutMs: HOUR_MS, createTicker: () => ({ stop: () => undefined }) };
    return startTimedNode(t, { name, port, peers: [address], log: { silent: true }, ...options });
  };
  const a = await start("a", portA, portB);
  const b = await start("b", portB, portA);
  // They meet while empty, because a repair that is still running would deliver the test's writes.
  await until("the nodes have met", () => [a, b].every(({ kv }) => kv.status().peers.some((one) => one.status === "alive" && one.inSync)));
  await put(a, "shared", 20, { copies: 2 });
  return { a, b, run: (...argv) => runCommand(repair, [`--node=${a.url}`, ...argv], { env: {} }) };
}

test("a dry run previews both sides and changes nothing; a real run prints a receipt", async (t) => {
  const { a, b, run } = await createPair(t);
  await put(a, "new-at-a", 3);
  await put(b, "new-at-b", 5);
  await put(b, "shared", 2);
  await b.kv.write([{ key: "shared9", value: undefined }], { local: true });
  const before = [a.kv.hash(), b.kv.hash()];

  const dry = await run(`--peer=${b.address}`, "--dry-run");
  t.deepEqual([dry.exitCode, dry.failure], [0, ""]);
  t.regex(
    dry.stdout,
    new RegExp(`^${a.url} would receive 7 values and remove 3\n.*\n.*\n${b.address} would receive 3 values and remove 0\n`),
  );
  t.regex(dry.stdout, /\(2 requests, \d+ bytes; nothing was changed\)\n$/);
  t.true(...including(dry.stdout, '  receive: "new-at-a0", "new-at-a1", "new-at-a2"\n'));
  const { sides } = JSON.parse((await run("--peer=b", "--dry-run", "--json")).stdout) as Comparison;
  t.deepEqual(sides, { here: { receives: 7, removes: 3 }, peer: { receives: 3, removes: 0 } });
  t.deepEqual([a.kv.hash(), b.kv.hash()], before);

  const done = await run("--peer=b");
  t.deepEqual([done.exitCode, done.failure], [0, ""]);
  const [first, second, third, fourth] = done.stdout.split("\n");
  t.is(first, `from ${b.address} by delta: complete`);
  t.is(second, "delta, because the contexts show what is missing");
  t.is(third, "13 values differed: 8 entries received, 1 value removed");
  t.is(fourth, "the peer lacks 3 values from this node and will fetch them itself");
  const again = JSON.parse((await run("--peer=b", "--json")).stdout) as RepairReceipt;
  t.like(again, { result: "joined", entriesIn: 0, differences: 3, peer: b.address });

  t.like(await createClient({ node: b.url }).repair(a.address), { result: "joined", entriesIn: 3 });
  t.is(a.kv.hash(), b.kv.hash());
  t.regex((await run("--peer=b", "--dry-run")).stdout, /^both nodes have the same data \(1 request/);
});

test("an unknown peer and a peer that is down are both reported as errors", async (t) => {
  const { a, b, run } = await createPair(t);
  const stranger = await run("--peer=http://localhost:1");
  t.is(stranger.exitCode, 3);
  t.regex(stranger.failure, new RegExp(`http://localhost:1 is not a peer of this node; its peers are ${b.address}`));
  t.regex((await run("--peer=http://localhost:1", "--dry-run")).failure, /is not a peer of this node/);
  await b.stop();
  await put(a, "k", 1);
  await a.kv.write([{ key: "pushed", value: Buffer.from("1") }]);
  await until("a has noticed", () => a.kv.status().peers[0]?.status === "dead");
  for (const flag of ["--dry-run", "--json"]) {
    const down = await run("--peer=b", flag);
    t.is(down.exitCode, 3);
    t.regex(down.failure, /is not responding; a repair starts automatically when it is back/);
  }
});

test("invalid flags are rejected before any request is sent", async (t) => {
  const run = (...argv: string[]): Promise<Run> => runCommand(repair, argv, { env: {} });
  t.deepEqual([(await run("--peer=")).exitCode, (await run("--peer=http://localhost:8002/store")).exitCode], [2, 2]);
  t.is((await run("--dry-run", "--peer=b", "--node=http://127.0.0.1:1")).exitCode, 3);
  t.regex((await run("--help")).stdout, /concord repair --peer=http:\/\/localhost:8002 --dry-run/);
});

test("POST /repair rejects missing, unknown and invalid parameters", async (t) => {
  const node = await startTimedNode(t, { log: { silent: true } });
  const post = async (query: string): Promise<readonly [number, unknown]> => {
    const { status, json } = await send(node.url, "POST", `/repair${query}`);
    return [status, json?.error];
  };
  t.deepEqual(await post(""), [400, '"peer" is missing: /repair?peer=http://localhost:8002']);
  t.deepEqual(await post("?peer=b&dryRun=1"), [400, '"dryRun" is true or false, not "1"']);
  t.deepEqual(await post("?peer=b&dry=true"), [400, 'the parameter "dry" is unknown here; did you mean "dryRun"?']);
  t.deepEqual(await post("?peer=b"), [400, "b is not a peer of this node; it has none"]);
  t.is((await send(node.url, "GET", "/repair?peer=b")).status, 405);
});

test("a difference too large to compare is reported as bounds", (t) => {
  const found = { peer: "http://p", requests: 3, bytesIn: 200_000, bytesOut: 90, tookMs: 40, sides: undefined };
  const cost = "(3 requests, 200 kB; nothing was changed)\n";
  t.is(
    renderComparison({ ...found, atLeast: 20_000, atMost: 90_000 }, "http://n"),
    `at least 20000 values differ and at most 90000: too many to compare without a repair ${cost}`,
  );
  t.is(
    renderComparison({ ...found, atLeast: 1, atMost: undefined }, "http://n"),
    `at least 1 value differs: too many to compare without a repair ${cost}`,
  );
});

type Status = Partial<Pick<NodeReport, "repairingWith" | "stopped" | "uptimeMs" | "repairs">>;

/** Simulates a long repair from b, requested after receipt 4. Each poll returns the next status, and the last one repeats. */
async function waitFor(statuses: readonly Status[], waitMinutesMax?: number): Promise<readonly [string | undefined, readonly string[]]> {
  const progress: string[] = [];
  let polls = 0;
  const client = {
    repair: () => Promise.resolve({ underWay: true, peer: "b", after: 4 } as const),
    status: () =>
      Promise.resolve({ uptimeMs: 10, repairs: [], ...statuses[Math.min(polls++, statuses.length - 1)] } as unknown as NodeReport),
  };
  const options = { pollMs: 0, ...(waitMinutesMax !== undefined && { waitMinutesMax }) };
  const ended = repairToEnd(client, "node-b", (line) => progress.push(line), options);
  return [await ended.then(({ number, peer, result }) => `${number} ${peer} ${result}`, String), progress];
}

const receipt = (number: number, peer: string): RepairReceipt => ({ number, peer, result: "joined", entriesIn: 0 }) as RepairReceipt;
const [WAITS, WAITS_FOR_C] = ["the repair from b is queued", "the repair from b is queued: one from c is in progress"];

test("a long repair reports progress, and ignores earlier receipts and those of other peers", async (t) => {
  const earlier = [receipt(3, "b"), receipt(4, "c")];
  const statuses: Status[] = [
    { repairs: earlier, repairingWith: "c" },
    { repairs: [receipt(3, "b"), receipt(5, "c")] },
    { repairs: [receipt(3, "b"), receipt(5, "c")], repairingWith: "b" },
    { repairs: [receipt(5, "c"), receipt(6, "b")] },
  ];
  t.deepEqual(await waitFor(statuses), ["6 b joined", [WAITS_FOR_C, WAITS, "the repair from b is in progress"]]);
});

test("a long repair fails on timeout, or when the node restarts or stops", async (t) => {
  const [late] = await waitFor([{ repairingWith: "b" }], 0);
  t.regex(
    late ?? "",
    /after 0 minutes the repair from b is in progress; the node continues in the background: see concord status --json for the result/,
  );
  t.regex((await waitFor([{}, { uptimeMs: 9 }]))[0] ?? "", /the node restarted before the repair finished/);
  t.regex((await waitFor([{ stopped: "the disk is full" }]))[0] ?? "", /the node has stopped: the disk is full/);
});

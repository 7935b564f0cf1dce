/** `concord lesson --check` rejects wrong solutions on real nodes. test/examples/ runs the right ones. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { LESSONS } from "../../../cmd/commands/lesson/course.ts";
import { lesson } from "../../../cmd/commands/lesson/lesson.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { PRIMARY, startVoters, startWithPrimary } from "../../server/primary/support.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { startRing } from "../../support/rings.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { assertMissing } from "../course/missing.ts";
import { runCommand } from "../terminal.ts";

/** A node's number, a key, and a value with an optional ttl in seconds. Without a value, the key is deleted. */
type Write = readonly [node: 1 | 2, key: string, value?: unknown, ttl?: number];

interface WrongSolution {
  /** Each write reaches both nodes before the next one. */
  readonly writes: readonly Write[];
  /** What the check reports for each of the two exercises. */
  readonly missing: readonly [string, string];
}

const WITH_NODES = LESSONS.flatMap(({ exercises }, number) => (exercises === undefined ? [] : number));

/** In the order of `WITH_NODES`. */
const WRONG: readonly WrongSolution[] = [
  {
    writes: [
      [1, "cherry", 1],
      [2, "cherry", 2],
      [1, "pear", 1],
      [1, "pear"],
    ],
    missing: ["cherry only has values from node2", "no stopped node still had it"],
  },
  {
    writes: [
      [1, "me", "x"],
      [1, "user", null],
    ],
    missing: ["me was written at node1", "user is still null"],
  },
  { writes: [[1, "alone", true]], missing: ["no node was down when alone was written", "but 4 are needed"] },
  {
    writes: [
      [1, "size", "large"],
      [1, "size"],
      [2, "size", "small"],
      [1, "drink", "tea"],
      [2, "drink", "tea"],
    ],
    missing: ["node2 had already seen the deletion", "drink has only one write: cut the link"],
  },
  {
    writes: [
      [1, "party", "tea"],
      [2, "party", "juice"],
      [1, "best:game", 70],
      [2, "best:game", 90],
    ],
    missing: ["party only has values from node2", "best:game holds only one score"],
  },
  {
    writes: [
      [1, "last", 1],
      [1, "memo", 1],
      [1, "memo"],
    ],
    missing: ["only 0 writes", "no node was started with a folder that still had memo"],
  },
  {
    writes: [
      [1, "invitation", 1, 3_600],
      [1, "tries", 3],
    ],
    missing: ["had this ttl from the start", "tries is 3, and never expires"],
  },
  {
    writes: [
      [1, "order/tea", 1],
      [1, "orders", 1],
      [1, "order/tea"],
    ],
    missing: ["orders is 1, but there are 0", "orders does not match"],
  },
  { writes: [[1, "price/coffee", 3]], missing: ["but 3 are needed", "no branch was closed when"] },
  {
    writes: [
      [1, "key1", "changed"],
      [1, "key2", "old"],
    ],
    missing: ['key2 is "old"', "there are 2 keys"],
  },
  {
    writes: [
      [1, "seat/3", "a"],
      [1, "seat/1", "b"],
      [1, "refund/seat/1", "b"],
    ],
    missing: ["seat/2 has no owner yet", '"b" has both the seat and the refund'],
  },
  {
    writes: [
      [1, "lock:report", { holder: "ada", fence: 1 }],
      [1, "name:sun", "ada"],
    ],
    missing: ["lock:report is not an agreed key", "name:sun is not an agreed key"],
  },
  { writes: [[1, "key1", 1]], missing: ["these nodes are no ring", "these nodes are no ring"] },
  { writes: [[1, "last-job", 4]], missing: ["these nodes have no primary", "these nodes have no primary"] },
  { writes: [[1, "last-job", 6]], missing: ["these nodes have no voters", "these nodes have no voters"] },
];

async function startPair(t: ExecutionContext): Promise<TestNode[]> {
  const nodes = await startCluster(t, 2, (at) => ({ name: `node${at + 1}`, timeoutMs: 60_000 }));
  await until("they are connected", () => nodes.every(({ lines }) => lines.some((line) => line.includes("All peers are up"))), nodes);
  return nodes;
}

test("every lesson with nodes has a wrong solution here", (t) => {
  t.is(WRONG.length, WITH_NODES.length);
});

for (const [position, { writes, missing }] of WRONG.entries()) {
  const number = WITH_NODES[position]!;
  test.serial(`lesson ${number} rejects a wrong solution of each exercise`, async (t) => {
    const nodes = await startPair(t);
    for (const [at, key, value, ttl] of writes) {
      const url = `${nodes[at - 1]!.url}/v1/kv/${key}?w=2${ttl === undefined ? "" : `&ttl=${ttl}`}`;
      const put = { method: "PUT", headers: { "content-type": "application/json" }, body: JSON.stringify(value) };
      t.is((await fetch(url, value === undefined ? { method: "DELETE" } : put)).status, 200);
    }
    await assertMissing(t, [String(number), `--node=${nodes[0]!.url}`], missing);
  });
}

/** Requests such as `2 PUT key?ttl=1 value`, each at node 1 or 2, or `pause`. */
const LIKELY_MISTAKES: readonly (readonly [lesson: number, requests: readonly string[], missing: readonly string[]])[] = [
  [
    6,
    [
      "1 PUT invitation?ttl=60 hi",
      "1 POST tries/increment?ttl=60",
      "1 POST tries/increment?ttl=60",
      "pause",
      "2 POST tries/increment?ttl=60",
      "2 PUT invitation?ttl=3600 hi",
    ],
    ["written a second time", "a later login has restarted the minute"],
  ],
  [
    7,
    ["1 PUT order/1 soup", "1 PUT orders 1", "1 PUT order/tea tea", "1 DELETE order/tea"],
    ["orders did not change while order/tea existed"],
  ],
  [
    10,
    ["1 PUT seat/2 ada", "2 PUT seat/2 ben", "1 PUT seat/1 ada", "1 PUT seat/1 ben", "1 PUT refund/seat/1 zebra"],
    ["seat/2 was sold twice", '"zebra" has the refund, but never had seat/1'],
  ],
];

for (const [number, requests, missing] of LIKELY_MISTAKES)
  test.serial(`lesson ${number} rejects the mistake that it is about`, async (t) => {
    const nodes = await startPair(t);
    for (const request of requests) {
      const [at, method = "", path = "", body = null] = request.split(" ");
      if (at === "pause") await sleep(3_000);
      else t.true((await fetch(`${nodes[Number(at) - 1]!.url}/v1/kv/${path}${path.includes("?") ? "&" : "?"}w=2`, { method, body })).ok);
    }
    await assertMissing(t, [String(number), `--node=${nodes[0]!.url}`], missing);
  });

test.serial("while the other node is unreachable, lesson 3 asks to join the link first", async (t) => {
  const [one, other] = (await startPair(t)) as [TestNode, TestNode];
  await other.stop();
  await one.kv.write([{ key: "drink", value: Buffer.from('"tea"') }]);
  const advice = "node2 cannot be reached: join the cut links";
  await assertMissing(t, ["3", `--node=${one.url}`], [advice, advice]);
});

/** The report of a check, once the nodes can reach each other. */
async function settledReport(number: number, nodes: readonly TestNode[]): Promise<string> {
  let stdout = "";
  const isSettled = async (): Promise<boolean> => {
    ({ stdout } = await runCommand(lesson, [String(number), "--check", `--node=${nodes[0]!.url}`]));
    return !/cannot be reached|is not running/.test(stdout);
  };
  await until("the nodes reach each other", isSettled, nodes);
  return stdout;
}

test.serial("a restart after the write is no outage in lessons 0, 2, 5 and 8", async (t) => {
  const folder = await temporaryFolder(t);
  const optionsOf = (at: number) => ({ name: `node${at + 1}`, folder: join(folder, String(at)), timeoutMs: 60_000 });
  const nodes = await startCluster(t, 3, optionsOf);
  await until("they are connected", () => nodes.every(({ lines }) => lines.some((line) => line.includes("All peers are up"))), nodes);
  for (const change of ["PUT pear", "DELETE pear", "PUT memo", "DELETE memo", "PUT alone", "PUT price/coffee"]) {
    const [method, key] = change.split(" ") as [string, string];
    t.is((await fetch(`${nodes[0]!.url}/v1/kv/${key}?w=3`, { method })).status, 200);
  }
  for (const at of [1, 2]) {
    await nodes[at]!.stop();
    nodes[at] = await startTestNode(t, { ...optionsOf(at), port: nodes[at]!.port, peers: nodes.map(({ url }) => url) });
  }
  t.regex(await settledReport(0, nodes), /no stopped node still had it/);
  t.regex(await settledReport(2, nodes), /no node was down when alone was written/);
  t.regex(await settledReport(5, nodes), /no node was started with a folder that still had memo/);
  t.regex(await settledReport(8, nodes), /no branch was closed when/);
});

test.serial("a start of node1 after the last job is no outage in lesson 14", async (t) => {
  const nodes = await startWithPrimary(t, 2, (at) => ({ name: `node${at + 2}` }));
  const send = await connectLines(t, nodes[0].port);
  t.is(await send("INCRBY last-job 4"), ":4");
  const later = await startTestNode(t, { ...PRIMARY, name: "node1", peers: nodes.map(({ url }) => url) });
  t.regex(await settledReport(14, [...nodes, later]), /node1 was not away/);
});

test.serial("lesson 14 rejects a job that is stuck, lost or done twice, and a primary that was never away", async (t) => {
  const [primary] = await startWithPrimary(t, 2);
  const send = await connectLines(t, primary.port);
  const attempts = [
    [["INCRBY last-job 4", "RPUSH done job1 job3 job4", "RPUSH working job2"], "working still holds job2"],
    [["LPOP working"], "job2 is in no list"],
    [["RPUSH done job2 job3"], "job3 is in done 2 times"],
  ] as const;
  for (const [lines, missing] of attempts) {
    for (const line of lines) await send(line);
    await assertMissing(t, ["14", `--node=${primary.url}`], [missing, "node1 was not away"]);
  }
});

test.serial("lesson 13 rejects a third node in place of a third copy, and a stop in place of a leave", async (t) => {
  const nodes = await startRing(t, 3, (at) => ({ name: `node${at + 1}` }));
  await nodes[1]!.stop();
  await assertMissing(t, ["13", `--node=${nodes[0]!.url}`], ["the ring keeps 2 copies", "a node that is only stopped"]);
});

test.serial("lesson 15 rejects orders that were all sent again, and a voter that was stopped after the last job", async (t) => {
  const { nodes } = await startVoters(t, 3, () => ({ failoverMs: 60_000 }));
  const send = await connectLines(t, nodes[0].port);
  for (const order of ["dates", "eggs", "figs", "apples", "bread", "cheese", "dates", "eggs", "figs"])
    await send(`HSET orders ${String(await send("INCR last-job")).slice(1)} ${order}`);
  await nodes[2]!.stop();
  await until("it is down", () => nodes[0].kv.status().peers.some(({ status }) => status === "dead"), nodes);
  await assertMissing(t, ["15", `--node=${nodes[0].url}`], ["more than one job orders dates, eggs and figs", "no job was sent since"]);
});

test.serial("lesson 11 rejects a rule that only unites the entries, and for its second exercise one with tombstones", async (t) => {
  const folder = await temporaryFolder(t);
  const ruleWith = (isAlive: string) => `
    const name = ({ dot }) => dot.by + ":" + dot.count;
    export const NOTHING = { entries: [], gone: [] };
    export const remove = ({ entries, gone }, key) => ({
      entries: entries.filter((entry) => entry.key !== key),
      gone: [...gone, ...entries.filter((entry) => entry.key === key).map(name)],
    });
    export const write = (held, entry) => (({ entries, gone }) => ({ entries: [...entries, entry], gone }))(remove(held, entry.key));
    export function merge(mine, theirs) {
      const gone = [...new Set([...mine.gone, ...theirs.gone])];
      const all = new Map([...mine.entries, ...theirs.entries].map((entry) => [name(entry), entry]));
      return { gone, entries: [...all.values()].filter((entry) => ${isAlive}) };
    }`;
  await writeFile(join(folder, "union.mjs"), ruleWith("true"));
  await assertMissing(t, ["11", `--rule=${join(folder, "union.mjs")}`], ["breaks it", "must pass the first exercise"]);
  await writeFile(join(folder, "tombstones.mjs"), ruleWith("!gone.includes(name(entry))"));
  await assertMissing(t, ["11", `--rule=${join(folder, "tombstones.mjs")}`], ["but its state is"]);
});

test.serial("lesson 11 names the file and the line of an error in the rule", async (t) => {
  const file = join(await temporaryFolder(t), "my rule.mjs");
  const rule = [
    "export const NOTHING = { entries: [] };",
    "export const write = (held, entry) => ({ entries: [...held.entries.filter(({ key }) => key !== entry.key), entry] });",
    "export const remove = (held, deleted) => ({ entries: held.entries.filter(({ key }) => key !== deleted) });",
    "export const merge = (mine) => mine.seen.a;",
  ];
  await writeFile(file, rule.join("\n"));
  await assertMissing(
    t,
    ["11", `--rule=${file}`],
    [`TypeError: Cannot read properties of undefined (reading 'a') (${file}, line 4)`, "first"],
  );
});

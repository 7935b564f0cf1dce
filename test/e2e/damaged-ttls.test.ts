/** Damages keys with a TTL on one real node, in every mode. What the disk has lost must not pass for deleted or expired on any node. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import test, { type ExecutionContext } from "ava";
import { connectLines } from "../api/redis/resp-client.ts";
import { send } from "../support/http.ts";
import { primaryOf, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";

/** In every damaged record of a value. */
const TEXT = "text-to-damage";
const NUMBER = "7351846290731";
/** In every record of a collection's deadline. */
const DEADLINE = "; generation=";

/** The commands that create a key K, and the one that reads it. */
const TYPES = {
  string: [[`SET K ${TEXT}`], "GET K"],
  appended: [["SET K a", `APPEND K ${TEXT}`], "GET K"],
  counter: [[`INCRBY K ${NUMBER}`], "GET K"],
  hyperloglog: [["PFADD K a b c"], "PFCOUNT K"],
  hash: [[`HSET K f ${TEXT} g other`], "HGETALL K"],
  set: [["SADD K a b"], "SMEMBERS K"],
  zset: [["ZADD K 1 a 2 b"], "ZRANGE K 0 -1 WITHSCORES"],
  list: [[`RPUSH K ${TEXT} other`], "LRANGE K 0 -1"],
  stream: [[`XADD K 1-1 f ${TEXT}`], "XRANGE K - +"],
} as const;

const WAYS = {
  expire: ["EXPIRE K 3600"],
  extended: ["EXPIRE K 600", "EXPIRE K 3600"],
  "expire-at": ["PEXPIREAT K 4102444800000"],
  persisted: ["EXPIRE K 600", "PERSIST K"],
};

const CASES: readonly (readonly [key: string, writes: readonly string[], reads: readonly string[]])[] = [
  ...Object.entries(TYPES).flatMap(([type, [creation, read]]) =>
    Object.entries(WAYS).map(([way, ttl]) => [`${type}:${way}`, [...creation, ...ttl], [read, "PEXPIRETIME K"]] as const),
  ),
  ["set-ex", [`SET K ${TEXT} EX 3600`], ["GET K", "PEXPIRETIME K"]],
  ["getex", [`SET K ${TEXT}`, "GETEX K EX 3600"], ["GET K", "PEXPIRETIME K"]],
  ["keepttl", ["SET K a", "EXPIRE K 3600", `SET K ${TEXT} KEEPTTL`], ["GET K", "PEXPIRETIME K"]],
  ["field", [`HSET K f ${TEXT}`, "HEXPIRE K 3600 FIELDS 1 f"], ["HGETALL K", "HPEXPIRETIME K FIELDS 1 f"]],
];

type Client = Awaited<ReturnType<typeof connectLines>>;

async function run(client: Client, part: 1 | 2): Promise<Record<string, string[]>> {
  const replies: Record<string, string[]> = {};
  for (const row of CASES)
    for (const command of row[part]) (replies[row[0]] ??= []).push(await client(command.replace(" K", ` ${row[0]}`)));
  return replies;
}

async function damage({ options }: NodeProcess): Promise<void> {
  const path = join(options.folder!, "data.mdb");
  const file = await readFile(path);
  // Old copies of a page also contain a record, so corrupt every occurrence.
  for (const text of [TEXT, NUMBER, DEADLINE, "HYLL"])
    for (let at = file.indexOf(text); at >= 0; at = file.indexOf(text, at + 1)) file[at + 2]! ^= 4;
  await writeFile(path, file);
}

/** Waits until no node lacks a damaged value, and all have the same values. */
async function settled(nodes: readonly NodeProcess[]): Promise<void> {
  const stateOf = async (node: NodeProcess) => {
    const { hash, keys, scrub } = (await node.status()) ?? {};
    const isReady = (await send(node.url, "GET", "/readyz")).status === 200;
    return isReady && (scrub?.waiting ?? 0) === 0 ? { hash, keys } : node.name;
  };
  const areEqual = async () => (await Promise.all(nodes.map(stateOf))).every((state, _, [first]) => isDeepStrictEqual(state, first));
  await waitFor("all nodes to be whole and equal", areEqual, { nodes });
}

async function shownBy(t: ExecutionContext, nodes: readonly NodeProcess[]) {
  return Promise.all(nodes.map(async ({ port }) => run(await connectLines(t, port), 2)));
}

for (const [mode, flags, role] of [
  ["default mode", [], undefined],
  ["ring", ["--copies=3", "--partitions=4"], undefined],
  ["a primary", ["--primary"], "primary"],
  ["a follower", ["--primary"], "follower"],
  ["a voter", ["--voters=node1,node2,node3"], "primary"],
] as const)
  test.serial(`damaged keys with a TTL return from the peers, and no node's data changes: ${mode}`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 3, flags: [...flags] });
    const primary = role === undefined ? nodes[0]! : await primaryOf(nodes);
    const damaged = role === "follower" ? nodes.find((node) => node !== primary)! : primary;
    await settled(nodes);
    const client = await connectLines(t, damaged.port);
    const errors = Object.values(await run(client, 1))
      .flat()
      .filter((reply) => reply.startsWith("-"));
    t.deepEqual(errors, []);
    const expected = await run(client, 2);
    const hasArrived = async () => (await shownBy(t, nodes)).every((shown) => isDeepStrictEqual(shown, expected));
    await waitFor("all nodes to show the data", hasArrived, { nodes });

    await damaged.end("SIGTERM");
    await damage(damaged);
    await damaged.start();
    const lost = Number(/(\d+) values are lost/.exec(damaged.lines.join("\n"))?.[1]);
    t.true(lost >= (mode === "ring" ? 1 : CASES.length), `${lost} values are lost`);
    await settled(nodes);
    t.deepEqual(await shownBy(t, nodes), [expected, expected, expected]);
  });

/** Workers wait at a real node that then freezes. The node that holds their queue must not keep popping jobs for them. */
import test, { type ExecutionContext } from "ava";
import { connectLines } from "../api/redis/resp-client.ts";
import { NEWEST, releasedProgram } from "../released/releases.ts";
import { compared } from "../support/explained.ts";
import { send } from "../support/http.ts";
import { allUp, createProcessCluster, primaryOf } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";
import { isRingSettled } from "../support/rings.ts";

const statusOf = async ({ url }: NodeProcess) => (await send(url, "GET", "/status")).json;

const WORKERS = 10;
const JOBS = 20;

/** All keys have one tag, so that one node of a ring holds them. */
const QUEUES = [
  { wait: "BRPOP {q}list 0", push: (job: number) => `LPUSH {q}list job${job}` },
  { wait: "BLMOVE {q}moved {q}working RIGHT LEFT 0", push: (job: number) => `LPUSH {q}moved job${job}` },
  { wait: "BZPOPMIN {q}zset 0", push: (job: number) => `ZADD {q}zset ${job} job${job}` },
  { wait: "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS {q}stream >", push: (job: number) => `XADD {q}stream * job job${job}` },
];

async function play(t: ExecutionContext, holder: NodeProcess, frozen: NodeProcess, tag: string): Promise<void> {
  const connectTo = async ({ port }: NodeProcess) => {
    const sendLine = await connectLines(t, port);
    return (line: string) => sendLine(line.replaceAll("{q}", tag));
  };
  const client = await connectTo(holder);
  const blocked = (count: number) =>
    waitFor(`${count} waiting workers`, async () => (await client("INFO clients")).includes(`blocked_clients:${count}\r`), {
      nodes: [holder],
    });
  await client("XGROUP CREATE {q}stream g $ MKSTREAM");
  const replies: string[] = [];
  for (const { wait } of QUEUES)
    for (let worker = 0; worker < WORKERS; worker++)
      (await connectTo(frozen))(wait).then(
        (reply) => replies.push(reply),
        () => replies.push("closed"),
      );
  await blocked(QUEUES.length * WORKERS);

  process.kill(frozen.pid, "SIGSTOP");
  try {
    // Its open poll takes the response with this job.
    await client("LPUSH {q}list first");
    await blocked(QUEUES.length * WORKERS - 1);
    await client("SET {q}after 1");
    for (const { wait, push } of QUEUES) {
      for (let job = 0; job < JOBS; job++) await client(push(job));
      for (let job = 0; job < JOBS; job++) t.regex(await client(wait.replace(/ 0\b/, " 5")), new RegExp(`job${job}\\b`), wait);
    }
  } finally {
    process.kill(frozen.pid, "SIGCONT");
  }
  // The thawed node still serves its workers, or has told them that it has lost them.
  for (const { push } of QUEUES) for (let worker = 0; worker < WORKERS; worker++) await client(push(JOBS + worker));
  await waitFor("every worker to get a reply", () => replies.length === QUEUES.length * WORKERS, { nodes: [holder, frozen] });
  const repeated = replies.filter((reply) => Number(/job(\d+)/.exec(reply)?.[1]) < JOBS);
  t.deepEqual(repeated, []);
  const left = await client("LRANGE {q}list 0 -1");
  t.true(...compared([...replies, left].filter((reply) => reply.includes("first")).length, "<=", 1));
}

/** The last node is the one that freezes. */
async function start(t: ExecutionContext, count: number, flag: string, release: string | undefined): Promise<readonly NodeProcess[]> {
  const last = release === undefined ? {} : { program: await releasedProgram(t, release) };
  const { nodes } = await createProcessCluster(t, { count, flags: [flag], each: (at) => (at === count - 1 ? last : {}) });
  // Two nodes of this version that have met only each other would raise the cluster level, and refuse the previous release.
  await nodes.at(-1)!.start();
  for (const node of nodes.slice(0, -1)) {
    await node.start();
    const hasMetLast = async () => (await node.status())?.peers.some(({ name, status }) => name === `node${count}` && status === "alive");
    await waitFor("the last node to answer", hasMetLast, { nodes });
  }
  await allUp(nodes);
  return nodes;
}

for (const [version, release] of Object.entries({ "this version": undefined, "the previous release": NEWEST })) {
  test.serial(`a frozen follower of ${version} costs its workers only the jobs of one response`, async (t) => {
    const nodes = await start(t, 3, "--voters=node1,node2,node3", release);
    await primaryOf(nodes);
    await nodes[0]!.client.request("POST", "/v1/primary?to=node1");
    await play(t, await primaryOf(nodes), nodes[2]!, "{q}");
  });

  test.serial(`so does a frozen node of ${version} on a ring`, async (t) => {
    const nodes = await start(t, 2, "--copies=1", release);
    const [holder, frozen] = nodes as [NodeProcess, NodeProcess];
    await waitFor("the ring to settle", async () => isRingSettled(await Promise.all(nodes.map(statusOf))), { nodes });
    const client = await connectLines(t, holder.port);
    let tags = 0;
    const isHeld = async () => (await client(`SET {${++tags}}probe 1`)) === "+OK" && (await holder.status())?.keysHere === 1;
    await waitFor("a tag of the first node", isHeld, { nodes });
    await play(t, holder, frozen, `{${tags}}`);
  });
}

/** Workers wait at a real node that then freezes. The node that holds their queue must not keep popping jobs for them. */
import test, { type ExecutionContext } from "ava";
import { connectLines } from "../api/redis/resp-client.ts";
import { send } from "../support/http.ts";
import { primaryOf, startProcessCluster } from "../support/process-clusters.ts";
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

async function play(t: ExecutionContext, holder: NodeProcess, frozen: NodeProcess): Promise<void> {
  const client = await connectLines(t, holder.port);
  const blocked = (count: number) =>
    waitFor(`${count} waiting workers`, async () => (await client("INFO clients")).includes(`blocked_clients:${count}\r`), {
      nodes: [holder],
    });
  await client("XGROUP CREATE {q}stream g $ MKSTREAM");
  const replies: string[] = [];
  for (const { wait } of QUEUES)
    for (let worker = 0; worker < WORKERS; worker++)
      (await connectLines(t, frozen.port))(wait).then(
        (reply) => replies.push(reply),
        () => undefined,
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
  await client("LPUSH {q}list last");
  const isOver = async () => replies.some((reply) => reply.includes("last")) || (await client("RPOP {q}list")).includes("last");
  await waitFor("the last job to be taken", isOver, { nodes: [holder, frozen] });
  t.deepEqual(
    replies.filter((reply) => /job\d/.test(reply)),
    [],
  );
}

test.serial("a frozen follower costs its workers only the jobs of one response", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, flags: ["--voters=node1,node2,node3"] });
  const primary = await primaryOf(nodes);
  await play(
    t,
    primary,
    nodes.find((node) => node !== primary)!,
  );
});

test.serial("so does a frozen node of a ring", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2, flags: ["--copies=1"] });
  const [first, second] = nodes as [NodeProcess, NodeProcess];
  const client = await connectLines(t, first.port);
  await waitFor("the ring to settle", async () => isRingSettled(await Promise.all(nodes.map(statusOf))), { nodes });
  await client("SET {q}probe 1");
  const isFirst = (await first.status())?.keysHere === 1;
  await (isFirst ? play(t, first, second) : play(t, second, first));
});

import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";

import test, { type ExecutionContext } from "ava";

import type { RunningNode } from "../../../../lib/server/serve.ts";
import { startEtcd, type TestEtcd } from "../../../support/etcd.ts";
import { MAIN } from "../../../support/launch.ts";
import { startCluster, startTestNode, until } from "../../../support/nodes.ts";
import { connect } from "../../../support/patience.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { startLossyProxy } from "../support.ts";
import { compared, everyOf, satisfying } from "../../../support/explained.ts";

let etcd: TestEtcd;
test.before(async () => void (etcd = await startEtcd()));
test.after.always(() => etcd.stop());

const LONG = { ttlMs: 600_000 };

async function cluster(t: ExecutionContext, count: number): Promise<RunningNode[]> {
  const agree = { endpoints: [etcd.url], namespace: `${randomUUID()}/` };
  const nodes = await startCluster(t, count, { agree, merge: [{ prefix: "lock:", policy: "agreed" }] });
  for (const node of nodes) await until("agreed keys are served", async () => (await node.command("GET lock:a")) === "(nil)", nodes);
  return nodes;
}

function command(t: ExecutionContext, ...words: string[]) {
  const child = spawn(process.execPath, [...MAIN, "lock", ...words], { stdio: ["ignore", "pipe", "pipe"] });
  t.teardown(() => void child.kill("SIGKILL"));
  const result = { child, output: "", ended: once(child, "close").then(([code]) => code as number) };
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => (result.output += chunk.toString()));
  return result;
}

test.serial("clients of different nodes hold a lock one at a time, with growing fencing numbers", async (t) => {
  const clients = (await cluster(t, 2)).map(({ url }) => connect(url));
  const fences: number[] = [];
  let holders = 0;
  const work = async (at: number): Promise<void> => {
    const lock = await clients[at % 2]!.lock("lock:a", LONG);
    t.is(++holders, 1);
    fences.push(lock.fence);
    await t.throwsAsync(clients[0]!.lock("lock:a", { ...LONG, waitMs: 0 }), { code: "condition-failed", message: /is held by/ });
    holders--;
    t.true(await lock.release());
  };
  await Promise.all([0, 1, 2, 3].map(work));
  t.true(...everyOf(fences, (fence, at) => at === 0 || fence > fences[at - 1]!));
  await t.throwsAsync(clients[0]!.lock("job:a"), { code: "invalid", message: /name it "lock:job:a", or .*--agree --merge='job:=agreed'/ });
});

test.serial("only the holder can renew or release a lock, and renewal keeps the fencing number", async (t) => {
  const [node] = await cluster(t, 1);
  const call = async (method: string, query: string) => {
    const response = await fetch(`${node!.url}/v1/locks/lock:a?${query}`, { method });
    return { ...((await response.json()) as { fence?: number; released?: boolean }), status: response.status };
  };
  const { fence } = await call("PUT", "holder=ada&ttl=600");
  t.true((await node!.keys.read(["lock:a"])).values[0]!.tag.endsWith(`-${fence}`), "it is the revision of acquiring");
  for (const query of ["", `&fence=${fence}`]) t.like(await call("PUT", `holder=ada&ttl=600${query}`), { fence });
  t.like(await call("PUT", `holder=bob&ttl=600&fence=${fence}`), { status: 412 });
  t.like(await call("DELETE", "holder=bob"), { released: false });
  t.like(await call("DELETE", "holder=ada"), { released: true });
  t.like(await call("PUT", `holder=ada&ttl=600&fence=${fence}`), { status: 412 });
});

test.serial("a lost answer does not cost the lock, and a lost connection aborts its signal before another client gets it", async (t) => {
  const [node] = await cluster(t, 1);
  const proxy = await startLossyProxy(t, node!.url);
  proxy.loseNext("/v1/locks/", "answer");
  const first = await connect(proxy.url).lock("lock:a", { ttlMs: 2_000 });
  proxy.cut();
  const second = await connect(node!.url).lock("lock:a", LONG);
  t.like(first.signal.reason, { code: "lock-lost" });
  t.true(...compared(second.fence, ">", first.fence));
  proxy.heal();
  t.false(await first.release());
  t.not(await node!.command("GET lock:a"), "(nil)", "the former holder's release changes nothing");
  await second.release();
});

test.serial("a waiter whose lease expires before it learns of its grant goes on waiting", async (t) => {
  const [node] = await cluster(t, 1);
  const reasons: string[] = [];
  // The first answer is delivered only when another client has the lock, as happens to a paused process.
  let delay: Promise<unknown> | undefined;
  let requests = 0;
  const lateFetch = async (url: string, init: RequestInit): Promise<Response> => {
    const isFirst = requests++ === 0;
    const response = await fetch(url, isFirst ? { ...init, signal: null } : init);
    if (isFirst) await (delay = connect(node!.url).lock("lock:a", LONG));
    return response;
  };
  const waiter = connect({ nodes: [node!.url], fetch: lateFetch }).lock("lock:a", {
    ttlMs: 2_000,
    onWait: ({ code }) => reasons.push(code),
  });
  await waitFor("a failed condition", () => reasons.includes("condition-failed"));
  const other = (await delay) as Awaited<typeof waiter>;
  await other.release();
  const lock = await waiter;
  t.true(...compared(lock.fence, ">", other.fence));
  await lock.release();
});

test.serial("a lock outlasts a restart of etcd and the loss of its node", async (t) => {
  const [first, second] = (await cluster(t, 2)) as [RunningNode, RunningNode];
  const lock = await connect({ nodes: [first.url, second.url] }).lock("lock:a", LONG);
  t.teardown(() => lock.release());
  await Promise.all([first.stop(), etcd.kill()]);
  await etcd.start();
  await waitFor("the lock to be taken", async () => (await second.command("EXISTS lock:a")) === "(integer) 1");
  await t.throwsAsync(connect(second.url).lock("lock:a", { waitMs: 0 }), { code: "condition-failed" });
  t.true(await lock.release());
  t.is(await second.command("GET lock:a"), "(nil)");
});

test.serial("a lone node grants any name, and its fencing numbers grow across a restart", async (t) => {
  const folder = await temporaryFolder(t);
  const fences: number[] = [];
  for (let starts = 0; starts < 2; starts++) {
    const node = await startTestNode(t, { folder });
    const lock = await connect(node.url).lock("job", LONG);
    fences.push(lock.fence);
    await lock.release();
    await node.stop();
  }
  t.true(...satisfying(fences[0], Number.isSafeInteger));
  t.true(...compared(fences[1]!, ">", fences[0]!));
});

test.serial("concord lock passes the fencing number and the exit code, and stops the command of a paused holder", async (t) => {
  const [node] = await cluster(t, 1);
  const at = `--node=${node!.url}`;
  const done = command(t, "lock:a", at, "--ttl=600", "--", "sh", "-c", 'echo "$CONCORD_FENCE $0"; exit 9', "--help");
  t.is(await done.ended, 9);
  t.regex(done.output, /^\d+ --help\n$/);
  t.is(await node!.command("GET lock:a"), "(nil)");

  const paused = command(t, "lock:a", at, "--ttl=4", "--", "sh", "-c", "echo started; sleep 120; echo late");
  await waitFor("the command to start", () => paused.output.includes("started"));
  paused.child.kill("SIGSTOP");
  const next = await connect(node!.url).lock("lock:a", LONG);
  paused.child.kill("SIGCONT");
  t.is(await paused.ended, 76);
  t.regex(paused.output, /^started\n.*the lock lock:a is lost/);
  const busy = command(t, "lock:a", at, "--wait=0", "--", "echo", "ran");
  t.is(await busy.ended, 75);
  t.regex(busy.output, /is held by .*the command was not run\n$/);
  await next.release();
});

test.serial("a held lock is renewed, and its signal aborts when the key is deleted", async (t) => {
  const [node] = await cluster(t, 1);
  const lock = await connect(node!.url).lock("lock:a", { ttlMs: 6_000 });
  await waitFor(
    "the lock to be lost or written again",
    async () => lock.signal.aborted || (await node!.command("GET lock:a")).includes("fence"),
  );
  t.false(lock.signal.aborted);
  await node!.command("DEL lock:a");
  await waitFor("the lock to be lost", () => lock.signal.aborted);
  t.false(await lock.release());
});

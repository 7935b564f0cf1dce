/** Many blocked clients: their order, and the work that they cause while they are not served. */
import test, { type ExecutionContext } from "ava";
import { OFFERS_PER_TURN } from "../../../lib/api/commands/collections/blocking.ts";
import type { Blocking } from "../../../lib/api/commands/command.ts";
import { COMMANDS } from "../../../lib/api/commands/commands.ts";
import { NULL_ARRAY, type Reply } from "../../../lib/api/commands/reply.ts";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import { Policies } from "../../../lib/core/policy/names.ts";
import { BATCH_JOBS_MAX } from "../../../lib/core/transactions/batcher.ts";
import { createDrivenNode, flushMicrotasks } from "../../support/driven-nodes.ts";
import { compared } from "../../support/explained.ts";
import { longTest } from "../../support/long.ts";
import { until } from "../../support/nodes.ts";

interface Client {
  readonly reply: Promise<Reply>;
  /** How often the node has looked at the client's pop. */
  looks: number;
  leave(): Promise<Reply>;
}

async function startStore(t: ExecutionContext) {
  const { kv } = await createDrivenNode("a");
  const work = { reads: 0 };
  const get: typeof kv.get = (key) => {
    work.reads++;
    return kv.get(key);
  };
  const { store } = createCommandRunner({ kv: { ...kv, get }, policies: new Policies([]), nowMs: Date.now, toPeers: () => undefined });
  t.teardown(() => store.blocking.stop());
  const start = (line: string): Client => {
    const [name, ...args] = line.split(" ");
    const gone = new AbortController();
    const look = (target: object, field: string | symbol): unknown => {
      client.looks++;
      return Reflect.get(target, field);
    };
    const pop: Blocking["pop"] = (context, one, ...rest) => store.blocking.pop(context, new Proxy<typeof one>(one, { get: look }), ...rest);
    const own = {
      groups: store.groups.forClient(),
      client: { ...THIS_PROCESS, signal: gone.signal },
      blocking: { pop, deadlines: store.blocking.deadlines } as Blocking,
    };
    const words = args.map((word) => Buffer.from(word));
    const reply = Promise.resolve().then(() => COMMANDS.get(name!)!.run({ ...store, ...own }, words));
    reply.catch(() => undefined);
    const leave = (): Promise<Reply> => {
      gone.abort();
      return reply;
    };
    const client: Client = { reply, looks: 0, leave };
    return client;
  };
  const block = async (count: number, line: string): Promise<Client[]> => {
    const total = store.blocking.clients + count;
    const clients = Array.from({ length: count }, (_, at) => start(line.replace("#", String(at))));
    await until(`${total} clients wait`, () => store.blocking.clients === total);
    return clients;
  };
  return { kv, store, work, block, run: (line: string) => start(line).reply };
}

const CROWDS = [
  { line: "BLPOP q 0", push: "RPUSH q x" },
  { line: "XREADGROUP GROUP g c# BLOCK 0 STREAMS s >", push: "XADD s * f v" },
  { line: "XREAD BLOCK 0 STREAMS s $", push: undefined },
];

for (const { line, push } of CROWDS)
  test(`clients come and go without a look at the others: ${line}`, async (t) => {
    const { store, block, run } = await startStore(t);
    await run("XGROUP CREATE s g $ MKSTREAM");
    await run("XADD s * f v");
    await run("XREADGROUP GROUP g c STREAMS s >");
    const [first, second, , ...others] = await block(20, line);
    for (const other of others) other.looks = 0;
    t.is(await first!.leave(), NULL_ARRAY);
    await block(1, line);
    if (push !== undefined) await Promise.all([run(push), second!.reply]);
    await flushMicrotasks();
    t.is(Math.max(...others.map(({ looks }) => looks)), 0);
    t.is(store.blocking.clients, push === undefined ? 20 : 19);
  });

longTest("more clients than share one commit are served in the order of their arrival", async (t) => {
  const { store, work, block, run } = await startStore(t);
  const clients = await block(2 * BATCH_JOBS_MAX, "BLPOP other q q 0");
  await Promise.all(clients.filter((_, at) => at % 8 === 0).map((client) => client.leave()));
  const staying = clients.filter((_, at) => at % 8 !== 0);
  const elements = staying.map((_, at) => `e${at}`);
  work.reads = 0;
  await run(`RPUSH q ${elements.slice(0, 10).join(" ")}`);
  const late = run("BLPOP q 0");
  await run(`RPUSH q ${elements.slice(10).join(" ")} last`);
  const replies = await Promise.all([...staying.map(({ reply }) => reply), late]);
  t.deepEqual(
    replies.map((reply) => String((reply as Buffer[])[1])),
    [...elements, "last"],
  );
  t.is(store.blocking.clients, 0);
  // The clients of one commit share the reads for the next offer.
  t.true(...compared(work.reads, "<", staying.length / 2));
});

longTest("one write to the keys of many clients does not start all their pops at once", async (t) => {
  const { kv, block, run } = await startStore(t);
  const clients = await block(4 * OFFERS_PER_TURN, "BLPOP q# 0");
  for (const client of clients) client.looks = 0;
  const begun = new Promise<number>((resolve) => {
    kv.watch("q0", () => setImmediate(() => resolve(clients.filter(({ looks }) => looks > 0).length)));
  });
  await run(`EVAL ${clients.map((_, at) => `redis.call('RPUSH','q${at}','x')`).join(";")} 0`);
  t.true(...compared(await begun, "<", clients.length));
  t.false((await Promise.all(clients.map(({ reply }) => reply))).includes(NULL_ARRAY));
});

longTest("the periodic check reads only keys that have moved", async (t) => {
  const { store, block } = await startStore(t);
  const [stayed] = await block(1, "BLPOP here 5.5");
  const [moved] = await block(1, "BLPOP moved 0");
  const looks = { stayed: stayed!.looks, moved: moved!.looks };
  store.keyspace.isLocal = (key) => key !== "moved";
  await stayed!.reply;
  // Leaving takes two looks, for the type and the group.
  t.is(stayed!.looks - looks.stayed, 2);
  await until("the other client has tried its key again", () => moved!.looks > looks.moved);
});

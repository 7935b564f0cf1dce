/** Concurrent transactions on one node are serializable, whichever protocol they and competing writers use. */
import test from "ava";
import * as fc from "fast-check";
import { COMMANDS } from "../../../../lib/api/commands/commands.ts";
import { createCommandRunner } from "../../../../lib/api/commands/runner.ts";
import { runAtomically } from "../../../../lib/api/commands/transactions/atomic.ts";
import type { Kv } from "../../../../lib/core/interface/kv.ts";
import type { LocalKv } from "../../../../lib/core/interface/operation.ts";
import { Policies } from "../../../../lib/core/policy/names.ts";
import { createDrivenNode, flushMicrotasks } from "../../../support/driven-nodes.ts";
import { startCluster, until } from "../../../support/nodes.ts";
import { connectResp, itemsOf, type Resp, type Send } from "../resp-client.ts";
import { findAnomaly, type Committed } from "../serial-order.ts";
import { SEED } from "../../../support/property.ts";

const KEYS = ["a", "b", "c", "d"];

/** Only the peer writes it, since writes of one key at two nodes have no order. */
const PEER_KEY = "p";

interface Plan {
  readonly id: string;
  readonly reads: readonly string[];
  readonly appends: readonly string[];
}

/** Resolves with what the plan committed; undefined if it was aborted by a conflict. */
type Client = (plan: Plan) => Promise<Committed | undefined>;

const idsIn = (text: string | undefined): string[] => text?.match(/\d+\.\d+/g) ?? [];

function committed({ id, reads, appends }: Plan, values: readonly (Resp | undefined)[]): Committed {
  return { id, appends, reads: Object.fromEntries(reads.map((key, i) => [key, idsIn(values[i] as string | undefined)])) };
}

async function runClients(seed: number, clients: readonly Client[], kv: Kv, settle?: () => Promise<void>) {
  const anyPlan = fc.record({
    reads: fc.subarray([...KEYS, PEER_KEY], { minLength: 1, maxLength: 3 }),
    appends: fc.subarray(KEYS, { maxLength: 2 }),
  });
  const history: Committed[] = [];
  await Promise.all(
    clients.map(async (client, c) => {
      for (const [i, plan] of (await fc.sample(fc.noBias(anyPlan), { seed: seed + c, numRuns: 15 })).entries()) {
        const result = await client({ ...plan, id: `${c}.${i}` });
        if (result !== undefined) history.push(result);
      }
    }),
  );
  await settle?.();
  const final = Object.fromEntries([...KEYS, PEER_KEY].map((key) => [key, idsIn(Buffer.from(kv.get(key)?.value ?? "").toString())]));
  return { history, anomaly: findAnomaly(history, final) };
}

/** Declares no keys, so only the validation at commit protects it. */
const SCRIPT = `
  local values = {}
  for key in string.gmatch(ARGV[1], '.') do values[#values + 1] = redis.call('GET', key) end
  for key in string.gmatch(ARGV[2], '.') do redis.call('APPEND', key, ARGV[3]) end
  return values`;

const appendAll = (send: Send, { id, appends }: Plan) => appends.map((key) => send("APPEND", key, ` ${id}`));

const multiClient =
  (send: Send): Client =>
  async (plan) => {
    const replies = await Promise.all([
      send("MULTI"),
      ...plan.reads.map((key) => send("GET", key)),
      ...appendAll(send, plan),
      send("EXEC"),
    ]);
    return committed(plan, itemsOf(replies.at(-1)!));
  };

const watchClient =
  (send: Send): Client =>
  async (plan) => {
    const [, ...values] = await Promise.all([send("WATCH", ...plan.reads), ...plan.reads.map((key) => send("GET", key))]);
    const replies = await Promise.all([send("MULTI"), ...appendAll(send, plan), send("EXEC")]);
    return replies.at(-1) === "nil *" ? undefined : committed(plan, values);
  };

const scriptClient =
  (send: Send): Client =>
  async (plan) => {
    const reply = await send(
      plan.appends.length === 0 ? "EVAL_RO" : "EVAL",
      SCRIPT,
      "0",
      plan.reads.join(""),
      plan.appends.join(""),
      ` ${plan.id}`,
    );
    if (typeof reply === "string") throw new Error(reply);
    return committed(plan, reply.items);
  };

const httpClient =
  (url: string): Client =>
  async ({ id, appends: [key = "a"] }) => {
    const read = await fetch(`${url}/v1/kv/${key}`);
    const text = await read.text();
    const before = read.ok ? text : "";
    const condition: Record<string, string> = read.ok ? { "if-match": read.headers.get("etag")! } : { "if-none-match": "*" };
    const written = await fetch(`${url}/v1/kv/${key}`, {
      method: "PUT",
      headers: { ...condition, "content-type": "text/plain" },
      body: `${before} ${id}`,
    });
    await written.text();
    return written.ok ? committed({ id, reads: [key], appends: [key] }, [before]) : undefined;
  };

const peerClient =
  (send: Send): Client =>
  async ({ id }) => {
    await send("APPEND", PEER_KEY, ` ${id}`);
    return { id, reads: {}, appends: [PEER_KEY] };
  };

test("MULTI, WATCH and scripts are serializable alongside HTTP writers and a peer", async (t) => {
  const seed = SEED;
  t.log(`SEED=${seed} repeats the transactions, though not their timing`);
  const nodes = await startCluster(t, 2);
  const [node, peer] = [nodes[0]!, nodes[1]!];
  await until("the nodes have met", () => nodes.every(({ kv }) => kv.status().peers[0]?.status === "alive"), nodes);
  const kinds = [multiClient, multiClient, watchClient, watchClient, scriptClient, scriptClient, scriptClient];
  const clients = await Promise.all(kinds.map(async (kind) => kind(await connectResp(t, node.port))));
  clients.push(httpClient(node.url), peerClient(await connectResp(t, peer.port)));
  const converged = () => until("the nodes agree", () => node.kv.hash() === peer.kv.hash(), nodes);
  const { history, anomaly } = await runClients(seed, clients, node.kv, converged);
  t.is(anomaly, undefined);
  t.true(history.length >= 6 * 15, "only WATCH and If-Match give way");
});

/** Runs without sockets or timers, so a seed decides the whole schedule. */
async function runInProcess(plant: (kv: LocalKv) => LocalKv): Promise<string | undefined> {
  const { node, kv } = await createDrivenNode("a");
  const deps = { kv: plant(kv), reserve: node.reservations.reserve, policies: new Policies([]), nowMs: () => 0, toPeers: () => undefined };
  const { store } = createCommandRunner(deps);
  const client: Client = async (plan) => {
    const values = await runAtomically(store, async (draft) => {
      const run = async (name: string, ...words: string[]) => {
        await flushMicrotasks();
        return COMMANDS.get(name)!.run(
          draft,
          words.map((word) => Buffer.from(word)),
        );
      };
      const read: string[] = [];
      for (const key of plan.reads) read.push(Buffer.from(((await run("GET", key)) as Uint8Array | null) ?? "").toString());
      for (const key of plan.appends) await run("APPEND", key, ` ${plan.id}`);
      return read;
    });
    return committed(plan, values as string[]);
  };
  return (await runClients(1, [client, client, client, client], kv)).anomaly;
}

test("the check finds a commit that validates only the keys it writes, or none", async (t) => {
  t.is(await runInProcess((kv) => kv), undefined);
  const onlyWritten = (kv: LocalKv): LocalKv => ({
    ...kv,
    apply: (operations) => kv.apply(operations.filter(({ kind }) => kind !== "check")),
  });
  t.regex((await runInProcess(onlyWritten)) ?? "", /^no serial order/);
  const none = (kv: LocalKv): LocalKv => ({
    ...kv,
    apply: (operations) => kv.apply(operations.map((one) => ({ ...one, condition: undefined }))),
  });
  t.regex((await runInProcess(none)) ?? "", /but its writers are/);
});

test("the check finds write skew, a fractured read and a dirty read", (t) => {
  const writer = { id: "1", reads: { a: [] }, appends: ["b"] };
  t.is(findAnomaly([writer, { id: "2", reads: { b: ["1"] }, appends: ["a"] }], { a: ["2"], b: ["1"] }), undefined);
  t.is(
    findAnomaly([writer, { id: "2", reads: { b: [] }, appends: ["a"] }], { a: ["2"], b: ["1"] }),
    "no serial order: 1 before 2 before 1",
  );
  const both = { id: "1", reads: {}, appends: ["a", "b"] };
  t.regex(findAnomaly([both, { id: "2", reads: { a: [], b: ["1"] }, appends: [] }], { a: ["1"], b: ["1"] }) ?? "", /^no serial order/);
  t.regex(findAnomaly([{ id: "2", reads: { a: ["1"] }, appends: [] }], { a: [] }) ?? "", /never committed/);
});

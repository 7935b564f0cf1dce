/** An error says that nothing was written only if that is certain. */
import { EventEmitter } from "node:events";
import test, { type ExecutionContext } from "ava";
import { UnreadBudget } from "../../../lib/api/http/io/unread-budget.ts";
import { ROUTES } from "../../../lib/api/http/routes.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import { UNREAD_BYTES_MAX } from "../../../lib/core/interface/reply-budget.ts";
import type { Storage } from "../../../lib/core/ports.ts";
import { httpErrorOf } from "../../../lib/net/http/errors.ts";
import { isClientWrite } from "../../../lib/net/http/url.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { send } from "../../support/http.ts";
import { startTestNode } from "../../support/nodes.ts";
import { freePort } from "../../support/ports.ts";
import { grpcClient } from "../grpc/support.ts";
import { connectLines } from "../redis/resp-client.ts";

/** Stores the first batch that contains "doomed", and then reports a failure, as a disk does whose sync fails. */
function failingStorage(): Storage {
  const memory = createMemoryStorage();
  const write: Storage["write"] = async (batch) => {
    await memory.write(batch);
    if ([...batch].some(({ key }) => key.includes("doomed"))) throw new ConcordError("storage-failed", "the sync has failed");
  };
  return { ...memory, write };
}

const startFailing = (t: ExecutionContext) => startTestNode(t, { storage: failingStorage() });

test("the listener and the route table agree on what a client's write is", (t) => {
  for (const { method, path, who, hasParts = false } of ROUTES)
    t.is(isClientWrite(method, `${path}?a=b`), who.endsWith("writer") || hasParts, `${method} ${path}`);
});

test("a write during which the disk fails has an unknown outcome in every protocol, and the next one is refused", async (t) => {
  const [http, redis, grpc] = await Promise.all([startFailing(t), startFailing(t), startFailing(t)]);
  const increment = async () => (await send(http.url, "POST", "/v1/kv/doomed/increment")).json.type as string;
  t.deepEqual([await increment(), await increment()], ["/docs#unknown-outcome", "/docs#storage-failed"]);
  const command = await connectLines(t, redis.port);
  t.regex(await command("INCR doomed"), /^-UNKNOWN .*the sync has failed/);
  t.regex(await command("INCR doomed"), /^-MISCONF /);
  const { call } = grpcClient(t, grpc.port, "kvstore.proto", "kvstore.KvStore");
  for (const status of [/UNKNOWN/, /UNAVAILABLE/]) await t.throwsAsync(call("Put", { key: "doomed", value: "1" }), { message: status });
});

test("a stored write that cannot wait for its copies is not reported as refused", async (t) => {
  const node = await startTestNode(t, { peers: [`http://localhost:${await freePort()}`], tuning: { waitingWritesMax: 0 } });
  const { status, json, headers } = await send(node.url, "POST", "/v1/kv/n/increment?w=2");
  t.deepEqual([status, json.type, headers["retry-after"]], [503, "/docs#too-few-copies", undefined]);
  t.is((await send(node.url, "GET", "/v1/kv/n")).text, "1");
});

test("beside unread responses, a write gets its result where a read is refused, and never a status that invites a retry", (t) => {
  const budget = new UnreadBudget();
  const add = (isWrite: boolean) => () => budget.add(UNREAD_BYTES_MAX, Object.assign(new EventEmitter(), { destroyed: false }), isWrite);
  add(false)();
  t.is(httpErrorOf(t.throws(add(false)))?.status, 503);
  add(true)();
  t.is(httpErrorOf(t.throws(add(true)))?.status, 504);
});

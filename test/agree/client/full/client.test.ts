import test, { type ExecutionContext } from "ava";

import { EtcdClient } from "../../../../lib/agree/client/client.ts";
import { EtcdError, type EtcdFailure } from "../../../../lib/agree/client/error.ts";
import type { EtcdOptions } from "../../../../lib/agree/client/gateway.ts";
import { prefixEnd, type WatchEvent } from "../../../../lib/agree/client/messages.ts";
import { startEtcd, type TestEtcd } from "../../../support/etcd.ts";
import { freePorts } from "../../../support/ports.ts";
import { propertyOf } from "../../../support/explained.ts";

let etcd: TestEtcd;
test.before(async () => void (etcd = await startEtcd(["--bcrypt-cost=4"])));
test.after.always(() => etcd.stop());

function connect(t: ExecutionContext, options: EtcdOptions): EtcdClient {
  const client = new EtcdClient({ timeoutMs: 30_000, ...options });
  t.teardown(() => client.close());
  return client;
}

async function failure(t: ExecutionContext, call: Promise<unknown>): Promise<EtcdFailure> {
  return (await t.throwsAsync(call, { instanceOf: EtcdError })).kind;
}

const put = (key: string, value = "v") => ({ success: [{ put: key, value }] });

test.serial("a transaction takes the branch that its comparison selects, also through the Unix socket", async (t) => {
  const client = connect(t, { endpoints: [etcd.socket] });
  const create = (value: string) => ({ compare: [{ key: "a", modRevision: 0 }], ...put("a", value), failure: [{ range: { key: "a" } }] });
  const first = await client.txn(create("1"));
  const second = await client.txn(create("2"));
  t.deepEqual([first.succeeded, second.succeeded, second.results[0]!.kvs[0]!.value.toString()], [true, false, "1"]);
  const compare = [{ key: "a", modRevision: first.header.revision }];
  const { results } = await client.txn({ compare, success: [{ delete: "a", previous: true }] });
  t.deepEqual([results[0]!.count, results[0]!.kvs[0]!.value.toString()], [1, "1"]);
});

test.serial("a range honours its end, order, limit and revision", async (t) => {
  const { header } = await etcd.client.txn({ success: ["r1", "r2", "r3", "s"].map((key) => ({ put: key, value: "v" })) });
  await etcd.client.txn(put("r4"));
  const range = { key: "r", end: prefixEnd("r"), limit: 2, descending: true, revision: header.revision, keysOnly: true };
  const { kvs, more, count } = await etcd.client.range(range);
  t.deepEqual([kvs.map(({ key, value }) => `${key.toString()}=${value.toString()}`), more, count], [["r3=", "r2="], true, 3]);
});

test.serial("revoking a lease deletes its keys", async (t) => {
  const { id } = await etcd.client.leaseGrant(600);
  await etcd.client.txn({ success: [{ put: "leased", value: "v", lease: id }] });
  t.is((await etcd.client.leaseTimeToLive(id))?.granted, 600);
  t.deepEqual([await etcd.client.leaseRevoke(id), await etcd.client.leaseRevoke(id)], [true, false]);
  t.is(await etcd.client.leaseTimeToLive(id), undefined);
  t.is((await etcd.client.range({ key: "leased" })).count, 0);
});

test.serial("oversized requests and compacted revisions are told apart from outages", async (t) => {
  t.is(await failure(t, etcd.client.txn(put("big", "x".repeat(1_700_000)))), "too-large");
  t.is(await failure(t, etcd.client.txn(put("big", "x".repeat(2_200_000)))), "too-large");
  await etcd.client.compact((await etcd.client.txn(put("c"))).header.revision);
  t.is(await failure(t, etcd.client.range({ key: "c", revision: 1 })), "compacted");
  const watch = etcd.client.watch({ key: "c", startRevision: 1, onEvents() {}, signal: new AbortController().signal, probeMs: 30_000 });
  t.is(await failure(t, watch), "compacted");
});

test.serial("a write that could not be sent goes to the next address", async (t) => {
  const closed = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  t.is(await failure(t, connect(t, { endpoints: [closed] }).txn(put("f"))), "not-sent");
  t.true(...propertyOf(await connect(t, { endpoints: [closed, etcd.url] }).txn(put("f")), "succeeded"));
});

test.serial("a watch reports past and new changes, and ends with its signal", async (t) => {
  const { header } = await etcd.client.txn(put("w"));
  const stop = new AbortController();
  const seen: WatchEvent[] = [];
  const onEvents = (events: readonly WatchEvent[]): void => void (seen.push(...events) === 2 && stop.abort());
  const request = { key: "w", startRevision: header.revision, previous: true, onEvents, signal: stop.signal, probeMs: 30_000 };
  await Promise.all([etcd.client.watch(request), etcd.client.txn({ success: [{ delete: "w" }] })]);
  t.deepEqual([seen[0]!.isDelete, seen[1]!.isDelete, seen[1]!.previous?.value.toString()], [false, true, "v"]);
});

test.serial("with a halted etcd, a read is unavailable, a write is unknown, and a watch fails", async (t) => {
  t.teardown(() => etcd.signal("SIGCONT"));
  const onOpen = (): void => etcd.signal("SIGSTOP");
  const watch = etcd.client.watch({
    key: "h",
    startRevision: 0,
    onOpen,
    onEvents() {},
    signal: new AbortController().signal,
    probeMs: 700,
  });
  t.is(await failure(t, watch), "unavailable");
  etcd.signal("SIGSTOP");
  t.is(await failure(t, etcd.client.range({ key: "h" }, { timeoutMs: 700 })), "unavailable");
  t.is(await failure(t, etcd.client.txn(put("h"), { timeoutMs: 700 })), "unknown");
});

test.serial("members are added as learners, and removed", async (t) => {
  const { member, members } = await etcd.client.memberAdd([`http://127.0.0.1:${(await freePorts(1))[0]}`]);
  t.deepEqual([member.isLearner, members.length], [true, 2]);
  t.is(await failure(t, etcd.client.memberPromote(member.id)), "refused");
  await etcd.client.memberRemove(member.id);
  await etcd.client.defragment();
  const { leader } = await etcd.client.status();
  t.like((await etcd.client.memberList()).members, [{ id: leader, name: "test" }]);
  t.deepEqual(await etcd.client.alarms(), []);
});

test.serial("the client logs in, and logs in again when its token has become invalid", async (t) => {
  const post = async (path: string, body: object): Promise<void> =>
    void t.is((await fetch(`${etcd.url}/v3/auth/${path}`, { method: "POST", body: JSON.stringify(body) })).status, 200);
  const client = connect(t, { endpoints: [etcd.url], credentials: { user: "root", password: "secret" } });
  t.true((await client.txn(put("auth"))).succeeded, "credentials are harmless while authentication is off");
  await post("user/add", { name: "root", password: "secret" });
  await post("user/grant", { user: "root", role: "root" });
  await post("enable", {});
  t.is(await failure(t, etcd.client.range({ key: "auth" })), "denied");
  const wrong = connect(t, { endpoints: [etcd.url], credentials: { user: "root", password: "wrong" } });
  t.is(await failure(t, wrong.range({ key: "auth" })), "denied");
  t.true(...propertyOf(await client.txn(put("auth")), "succeeded"));
  // Setting a password invalidates the user's tokens.
  const login = await fetch(`${etcd.url}/v3/auth/authenticate`, { method: "POST", body: '{"name":"root","password":"secret"}' });
  const headers = { authorization: ((await login.json()) as { token: string }).token };
  const change = await fetch(`${etcd.url}/v3/auth/user/changepw`, { method: "POST", headers, body: '{"name":"root","password":"secret"}' });
  t.is(change.status, 200);
  t.true(...propertyOf(await client.txn(put("auth")), "succeeded"));
});

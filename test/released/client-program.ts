/** Uses the released API of `concord/client`, `concord/keyv` and `concord/unstorage`. See node-program.ts. */
import Keyv from "keyv";
import { createStorage } from "unstorage";
import { KeyvConcord, type KeyvConcordOptions } from "../../lib/client/adapters/keyv.ts";
import { concordDriver, type ConcordDriverOptions } from "../../lib/client/adapters/unstorage.ts";
import {
  ClientError,
  connect,
  type BatchOperation,
  type BatchResult,
  type CallOptions,
  type Calls,
  type Change,
  type ClientErrorCode,
  type Connection,
  type ConnectOptions,
  type Entry,
  type Fetch,
  type Found,
  type Incremented,
  type ListOptions,
  type PutOptions,
  type ReadOptions,
  type Receipt,
  type Session,
  type SessionState,
  type Watch,
  type WatchOptions,
  type WriteOptions,
} from "../../lib/client/sdk/connect.ts";
import type * as Sdk from "../../lib/client/sdk/connect.ts";

interface Schema {
  readonly config: { readonly dark: boolean };
  readonly [user: `user/${string}`]: { readonly name: string };
}

const ownFetch: Fetch = (input, init) => fetch(input, init);
const connectOptions: ConnectOptions = { nodes: ["http://localhost:8001"], token: "t", timeoutMs: 1_000, fetch: ownFetch };
const call: CallOptions = { signal: new AbortController().signal };
const reading: ReadOptions = { ...call, copies: 2, token: "t" };
const writing: WriteOptions = { ...call, copies: 2, ifMatch: '"tag"', ifAbsent: false, token: "t" };
const putting: PutOptions = { ...writing, ttlMs: 1_000, contentType: "image/png" };
const listing: ListOptions = { ...call, prefix: "user/", values: true };
const watching: WatchOptions = { ...call, prefix: "user/" };

export async function useStore(): Promise<string> {
  const store: Connection = connect("http://localhost:8001");
  const typed: Connection<Schema> = connect<Schema>(connectOptions);
  const state: SessionState = store.session().save();
  const session: Session = store.session(state);
  const calls: Calls<Record<string, unknown>> = session;
  const dark: boolean | undefined = (await typed.get("config"))?.dark;
  await typed.put("user/ada", { name: "Ada" });
  const name: string | undefined = await calls.get<string>("name", reading);
  const found: Found<number> | undefined = await store.read<number>("k", reading);
  const read =
    found === undefined ? [] : [found.value, found.contentType, found.etag, found.token, found.siblings, found.expiresInMs, found.node];
  const receipt: Receipt = await store.put("k", new Uint8Array(1), putting);
  const { key, copies, token, etag }: { key: string; copies: number; token: string; etag: string | undefined } = receipt;
  const done: boolean[] = [await store.delete("k", writing), await store.touch("k", 1_000, call), await store.touch("k", undefined)];
  const { value, token: seen }: Incremented = await store.increment("k", 5, call);
  const operations: BatchOperation[] = [
    { op: "put", key: "k", value: 1, ttlMs: 5, contentType: "text/plain", token, ifMatch: "t", ifAbsent: true },
    { op: "delete", key: "k", token, ifMatch: "t" },
    { op: "touch", key: "k", ttlMs: 5, ifAbsent: false },
  ];
  const results: readonly BatchResult[] = await store.batch(operations, { ...call, copies: 1 });
  const resultFields = results.map((result): [string, boolean, string, string | undefined] => [
    result.key,
    result.changed,
    result.token,
    result.etag,
  ]);
  for await (const entry of store.list<{ name: string }>(listing)) readEntry(entry);
  const watch: Watch<{ name: string }> = store.watch(watching);
  await watch.opened;
  for await (const change of watch) readChange(change);
  watch.close();
  return [dark, name, ...read, key, copies, etag, ...done, value, seen, ...resultFields.flat()].join();
}

function readEntry({ key, value, contentType, bytes, siblings, expiresInMs = 0, etag = "", token = "" }: Entry<{ name: string }>): string {
  return `${key + (value?.name ?? "") + contentType + etag + token}${bytes + siblings + expiresInMs}`;
}

function readChange(change: Change<{ name: string }>): string {
  if (change.kind === "put") return change.key + (change.value?.name ?? "") + change.contentType + change.token;
  if (change.kind === "delete" || change.kind === "expire") return change.key + change.token;
  return change.kind === "reset" ? "list again" : "";
}

const codes: ClientErrorCode[] = [
  ...(["unreachable", "timeout", "not-a-node", "refused", "invalid", "no-token", "not-allowed", "no-such-route"] as const),
  ...(["key-not-found", "wrong-method", "condition-failed", "too-large", "url-too-long", "encoded", "internal", "damaged"] as const),
  ...(["peer-failed", "overloaded", "stopping", "storage-failed", "too-few-copies", "behind", "disk-full"] as const),
];

export function refused(error: unknown): string {
  if (!(error instanceof ClientError)) throw new ClientError("invalid", "an own one", { status: 400, mayBeStored: false, cause: error });
  const { status = 0, hint = "", field = "", node = "", mayBeStored } = error;
  return codes.includes(error.code) && status > 0 && mayBeStored ? hint : field + node;
}

export async function useAdapters(): Promise<void> {
  const keyvOptions: KeyvConcordOptions = { prefix: "cache/" };
  const adapter = new KeyvConcord(connectOptions, keyvOptions);
  const keyv = new Keyv<number>({ store: adapter });
  await keyv.set("k", 1, 1_000);
  const driverOptions: ConcordDriverOptions = { ...connectOptions, prefix: "unstorage/" };
  const storage = createStorage({ driver: concordDriver(driverOptions) });
  await createStorage({ driver: concordDriver({ store: connect("http://localhost:8001") }) }).setItem("k", "v", { ttl: 1 });
  await storage.getItem("k");
}

/** Added in 0.2.0. */
export async function useSecondRelease(
  store: Connection,
  live: Sdk.LiveWatch<number>,
  mirror: Sdk.Mirror<number>,
  node: Sdk.NodeState,
): Promise<unknown[]> {
  const copies: Sdk.CopiesOptions = { ...call, copies: 2 };
  const condition: Sdk.ConditionOptions = { ...copies, ifMatch: "t", ifAbsent: false };
  const incrementing: Sdk.IncrementOptions = { ...condition, ttlMs: 5 };
  const increment: Sdk.IncrementOperation = { op: "increment", key: "k", by: 2, ttlMs: 5 };
  const range: Sdk.RangeOptions = { ...listing, start: "a", end: "b", reverse: true, limit: 5, separator: "/" };
  const results: unknown[] = [await store.increment("k", 1, incrementing), await store.batch([increment]), store.list(range)];

  const many: Sdk.ManyCalls = store;
  const entries: Sdk.PutEntry[] = [{ key: "k", value: 1 }];
  const folder: Sdk.FolderOptions = { prefix: "a/", separator: "/" };
  const folders: string[] = await many.folders(folder);
  const deleted: number = (await many.deleteMany(["k"], copies)) + (await many.deleteMany({ prefix: "a/" }));
  results.push(await many.getMany(["k"], call), await many.putMany(entries, copies), folders, deleted);

  const parts: Sdk.PartCalls<Record<string, unknown>> = store;
  const part: Sdk.PartOptions = { ...copies, ttlMs: 5 };
  const changed: boolean[] = [await parts.add("k", [1], part), await parts.remove("k", [1], part), await parts.patch("k", { a: 1 }, part)];

  const conflicts: Sdk.ConflictCalls<Record<string, unknown>> = store;
  for await (const conflict of conflicts.conflicts({ prefix: "a/" })) {
    const { key, siblings, rule, token }: Sdk.Conflict = conflict;
    const all: readonly Sdk.Sibling<number>[] = await conflicts.siblings<number>(key);
    const fields = all.map((one) => [one.value, one.contentType, one.dot, one.writtenAt, one.time, one.expiresInMs]);
    results.push(siblings, rule, token, fields, await conflicts.resolve(key, (values) => values[0]));
  }

  const states: Sdk.WatchState[] = ["connecting", "live", "behind", "reconnecting", "closed", live.state, mirror.state];
  const liveOptions: Sdk.LiveWatchOptions = { ...watching, onState: (state) => void states.push(state) };
  const mirrorOptions: Sdk.MirrorOptions = { ...watching, keysMax: 10 };
  await mirror.ready;
  mirror.subscribe(() => results.push(mirror.get("k"), mirror.failure, live.node))();
  mirror.close();
  const peers = node.peers.map(({ name, address, status, inSync }: Sdk.PeerState) => [name, address, status, inSync]);
  const about = [node.node, node.name, node.version, node.ready, node.keys, node.hash, node.attention, node.merge];
  const text: Sdk.TextOrBytes | undefined = await connect({ ...connectOptions, json: "text" }).get("k");
  return [...results, changed, store.watch(liveOptions), store.mirror(mirrorOptions), peers, about, text];
}

/** Added in 0.3.0. */
export async function runThirdRelease(store: Connection): Promise<unknown[]> {
  const options: Sdk.LockOptions = { ttlMs: 5_000, waitMs: 100, signal: AbortSignal.timeout(1_000), onWait: ({ code }) => void code };
  const lock: Sdk.Lock = await store.lock("lock:job", options);
  const fence: number = lock.fence;
  return [fence, lock.signal.aborted, await lock.release()];
}

/** Added in 0.4.0. */
export async function runFourthRelease(): Promise<unknown[]> {
  const store: Connection = connect({ ...connectOptions, database: 3 }).database(4);
  const types: Sdk.KeyType[] = ["string", "counter", "hash", "list", "set", "zset", "stream"];
  await store.put("k", { a: 1 }, { type: "zset" });
  const partial: Sdk.PartialOptions = { onUnavailable: (why: string) => void why };
  const everywhere: Sdk.DatabasesOptions = { ...call, allDatabases: true };
  const counting: Sdk.CountOptions = { ...partial, ...everywhere, prefix: "a/" };
  const { count, databases, isComplete }: Sdk.Counted = await store.count(counting);
  const results: unknown[] = [count, databases[3], isComplete, (await store.read("k"))?.type, store.conflicts(everywhere)];
  for await (const { type } of store.list({ ...partial, match: "a*", type: types[0] })) results.push(type);

  const members: Sdk.MemberCalls = store;
  const walking: Sdk.MembersOptions = { ...call, reverse: true, match: "a*" };
  const paging: Sdk.MemberPageOptions = { ...walking, limit: 10, cursor: "c" };
  const page: Sdk.MemberPage | undefined = await members.memberPage("k", paging);
  if (page !== undefined)
    results.push(page.type, page.count, page.members, page.cursor, page.etag, page.token, page.siblings, page.expiresInMs);
  for await (const member of members.members("k", walking)) {
    const { name, id, value, score, fields, expiresInMs }: Sdk.Member = member;
    results.push(name, id, value, score, fields, expiresInMs);
  }
  const changes: Sdk.MemberChanges = { type: "list", set: [{ value: "a" }], remove: ["id"], end: "left" };
  const changing: Sdk.ChangeOptions = { ...call, copies: 2 };
  const changed: Sdk.MembersChanged = await members.changeMembers("k", changes, changing);
  const newCodes: ClientErrorCode[] = ["wrong-type"];
  return [...results, changed.count, changed.added, changed.removed, changed.ids, newCodes];
}

/** Added in 0.11.0. */
export function runEleventhRelease(store: Connection): Promise<number> {
  const options: Sdk.DeleteManyOptions = { ...call, copies: 2, scope: "all drafts" };
  return store.deleteMany(["k"], options);
}

/** Added in 0.14.0. */
export async function runFourteenthRelease(store: Connection): Promise<unknown[]> {
  const updates: Sdk.UpdateCalls<Record<string, unknown>> = store;
  const updating: Sdk.UpdateOptions = { ...call, triesMax: 3, ttlMs: 1_000 };
  const results: unknown[] = [await updates.update<string>("k", (text = "") => `${text}!`, updating)];
  const following: Sdk.InitialWatchOptions = { ...watching, initial: true };
  for await (const event of store.watch<string>(following)) {
    const seen: Sdk.KeyEvent<string> = event;
    results.push(seen.kind === "put" ? seen.value : seen.kind);
  }
  return results;
}

/** Added in 0.15.0. */
export async function runFifteenthRelease(store: Connection, since: string | undefined): Promise<string | undefined> {
  const syncing: Sdk.SyncedOptions = { ...call, with: "office" };
  await store.synced(syncing);
  using watch = store.watch({ initial: true, since, values: false });
  for await (const event of watch) if (event.kind === "checkpoint") return event.checkpoint;
  return undefined;
}

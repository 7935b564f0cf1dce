/** The feed of agreed keys. A position is a revision, from which etcd replays its history until it compacts that. */
import { malformed } from "../../core/data/bytes.ts";
import { ConcordError } from "../../core/errors.ts";
import type { FeedChange, FeedOutcome, FeedPosition, FeedRequest } from "../../core/interface/feed.ts";
import type { Source } from "../../core/interface/remote.ts";
import { isEtcdError } from "../client/error.ts";
import { prefixEnd, type WatchEvent } from "../client/messages.ts";
import { eventsOf, isUnder } from "./changes.ts";
import type { EtcdAccess } from "./commit.ts";

/** etcd sends the history to a new watch within 100 ms, and never says that it has sent all. */
const QUIET_MS = 300;

interface Position {
  readonly clusterId: string;
  readonly revision: number;
  /** Set until all keys are listed: the last key so far, or "". */
  readonly listed: string | undefined;
}

interface Replay {
  readonly changes: Map<string, FeedChange>;
  /** It has all changes up to this one. */
  revision: number;
  bytes: number;
}

/** Rejects with `malformed` if the position is none. */
export async function readAgreedFeed(access: EtcdAccess, source: Pick<Source, "list">, request: FeedRequest): Promise<FeedOutcome> {
  const since = request.since && decode(request.since[0]!);
  try {
    return await readPage(access, source, request, since);
  } catch (error) {
    if (isEtcdError(error, "compacted"))
      return { kind: "forgotten", why: "etcd has discarded the changes of agreed keys since the checkpoint" };
    const known = access.link.errorOf(error);
    if (known instanceof ConcordError) return { kind: "unavailable", why: known.message };
    throw error;
  }
}

async function readPage(access: EtcdAccess, source: Pick<Source, "list">, request: FeedRequest, since?: Position): Promise<FeedOutcome> {
  const { link, names } = access;
  const { prefix, limit, bytesMax } = request;
  const { revision: latest } = (await link.read((client, options) => client.range({ key: names.all, countOnly: true }, options))).header;
  const { clusterId } = link;
  if (since !== undefined && (since.clusterId !== clusterId || since.revision > latest))
    return { kind: "forgotten", why: "the checkpoint is from another etcd cluster, or from before its restore" };
  const replay: Replay = { changes: new Map(), revision: since?.revision ?? latest, bytes: 0 };
  if (replay.revision < latest) await replayUntil(access, request, replay, latest);
  const { changes, revision } = replay;
  let listed = since === undefined ? "" : since.listed;
  if (listed !== undefined && revision >= latest) {
    const { entries, cursor } = await source.list({ prefix, limit, bytesMax, ...(listed !== "" && { after: listed }) });
    for (const { key, value } of entries) changes.set(key, { key, value, token: value.token, isExpired: false });
    listed = cursor;
  }
  const more = revision < latest || listed !== undefined;
  return { kind: "page", changes: [...changes.values()], position: encode({ clusterId, revision, listed }), more };
}

/** Stops early when the page is full. */
async function replayUntil(access: EtcdAccess, { prefix, limit, bytesMax }: FeedRequest, replay: Replay, latest: number): Promise<void> {
  const { link, names } = access;
  const ending = new AbortController();
  const isFull = (): boolean => replay.changes.size >= limit || replay.bytes >= bytesMax;
  let quiet: NodeJS.Timeout | undefined;
  const onEvents = (events: readonly WatchEvent[]): void => {
    for (const [revision, together] of Map.groupBy(events, ({ kv }) => kv.modRevision)) {
      if (revision <= replay.revision || isFull()) continue;
      for (const { kind, key, value, token } of eventsOf(access, together).filter((event) => isUnder(event.key, prefix))) {
        replay.changes.set(key, { key, value, token, isExpired: kind === "expire" });
        replay.bytes += value?.value.length ?? 0;
      }
      replay.revision = revision;
    }
    if (replay.revision >= latest || isFull()) ending.abort();
    quiet?.refresh();
  };
  const onOpen = (): void => {
    quiet = setTimeout(() => ending.abort(), QUIET_MS);
  };
  // etcd can drop a deletion at exactly the compacted revision, so the watch overlaps by one revision.
  const range = { key: names.all, end: prefixEnd(names.all) };
  await link.client
    .watch({ ...range, startRevision: replay.revision, onOpen, onEvents, signal: ending.signal })
    .finally(() => clearTimeout(quiet));
  if (replay.revision < latest && !isFull() && (await isUnchanged(access, replay.revision, latest))) replay.revision = latest;
}

/** In an etcd that other programs share, the latest revisions may be theirs. Silence alone would not prove that. */
async function isUnchanged({ link, names }: EtcdAccess, from: number, to: number): Promise<boolean> {
  const range = { key: names.all, end: prefixEnd(names.all) };
  const success = [
    { range: { ...range, revision: from, countOnly: true } },
    { range: { ...range, revision: to, countOnly: true } },
    { range: { ...range, revision: to, minModRevision: from + 1, keysOnly: true, limit: 1 } },
  ];
  const [before, after, written] = (await link.read((client, options) => client.txn({ success }, options))).results;
  return before!.count === after!.count && written!.kvs.length === 0;
}

function encode({ clusterId, revision, listed }: Position): FeedPosition {
  const listing = listed === undefined ? "" : `k${Buffer.from(listed).toString("base64url")}`;
  return { head: [clusterId, revision, listing].join("~"), base: "" };
}

function decode({ head }: FeedPosition): Position {
  const [, clusterId, revision, listed] = /^([\da-f]+)~([1-9]\d{0,14})~(?:k([\w-]*))?$/.exec(head) ?? [];
  if (clusterId === undefined) throw malformed("a position of the feed that is not etcd's");
  return { clusterId, revision: Number(revision), listed: listed && Buffer.from(listed, "base64url").toString() };
}

/**
 * On a primary, holds back every result until it is confirmed: a follower, or a majority of the voters, has all writes that it could have
 * seen. So the next primary contradicts no reply. A request passes the gate by running at once, and then waiting for that.
 */
import { LARGE_COLLECTION_BYTES } from "../../core/interface/collections.ts";
import type { KvListing, KvListOptions, KvValue } from "../../core/interface/kv.ts";
import type { LocalKv } from "../../core/interface/operation.ts";
import type { Primary } from "../../core/interface/primary.ts";
import type { Gate, KeyWatcher, MaybePromise, RemoteSnapshot, Source } from "../../core/interface/remote.ts";
import { THIS_PROCESS, type Requester } from "../../core/interface/requester.ts";
import { notPrimary, runConfirmed } from "../../core/routing/confirmed.ts";
import { keepPage } from "../../core/routing/kept-pages.ts";
import { localSource } from "../../core/routing/local-source.ts";
import { receivedValue, sentValue } from "../forwarding/values.ts";

interface Role {
  readonly isServing: boolean;
  readonly ownTerm: number | undefined;
  readonly source: Source;
}

/** `keep` copies the parts of a result that later writes would change while it waits. */
type Pass = <T>(writer: Requester | "read", run: () => MaybePromise<T>, keep?: (result: T) => T) => MaybePromise<T>;

export function primaryGate(kv: LocalKv, primary: Primary, role: Role): Gate {
  const pass: Pass = (writer, run, keep) => {
    if (!role.isServing) return Promise.reject(notPrimary());
    if (writer === "read") return runConfirmed(primary, false, run, keep);
    const admitted = writer.admitWrite();
    if (admitted === undefined) return runConfirmed(primary, true, run, keep);
    // The role may move while the write waits for its admission.
    return admitted.then(() => (role.isServing ? runConfirmed(primary, true, run, keep) : Promise.reject(notPrimary())));
  };
  const confirmed = () => (role.ownTerm === undefined ? undefined : primary.confirmed(role.ownTerm));
  // A receipt computes its tokens on demand, so it cannot be spread.
  const withCopies: Gate["withCopies"] = (receipt) => Object.assign(receipt, { copies: Math.max(receipt.copies, primary.copies) });
  const local = gatedSource(localSource(kv), pass, withCopies);
  return {
    isOpen: false,
    local,
    pass,
    withCopies,
    confirmed,
    claim: () => (primary.current === undefined ? "" : `${primary.current.term}:${primary.current.id}`),
    keyless: () => (role.isServing ? local : role.source),
    watch(prefix, watcher) {
      const onOutage = (why: string | undefined) => watcher.onOutage?.(why === undefined ? undefined : { why, affects: () => true });
      const stops = [gatedWatch(kv, confirmed, prefix, watcher), followCutOff(primary, onOutage)];
      if (primary.whyCutOff !== undefined) onOutage(refusalOf(primary));
      return () => stops.forEach((stop) => stop());
    },
    whyCutOff: () => refusalOf(primary),
    onCutOff: (listener) => {
      followCutOff(primary, (why) => why !== undefined && listener());
    },
  };
}

/** The message for clients, while this node is cut off. */
export function refusalOf({ whyCutOff }: Primary): string | undefined {
  return whyCutOff === undefined ? undefined : `this node cannot serve: ${whyCutOff}; ask another node`;
}

/** Reports when the node is cut off, and with undefined when that ends. Returns a function that stops. */
function followCutOff(primary: Primary, listener: (why: string | undefined) => void): () => void {
  let wasCutOff = primary.whyCutOff !== undefined;
  return primary.onChange(() => {
    const why = refusalOf(primary);
    if (wasCutOff === (why !== undefined)) return;
    wasCutOff = !wasCutOff;
    listener(why);
  });
}

/** The value as it is now. A large collection still reads its members on demand, so its stream may include later changes, as in any mode. */
function keepValue(value: KvValue): KvValue {
  return value.collection === undefined || (value.approximateBytes ?? 0) >= LARGE_COLLECTION_BYTES
    ? value
    : receivedValue(sentValue(value));
}

function keepListing({ omitsMembers }: KvListOptions): (page: KvListing) => KvListing {
  if (omitsMembers === true) return keepPage;
  return (page) => keepPage({ ...page, entries: page.entries.map(({ key, value }) => ({ key, value: keepValue(value) })) });
}

function gatedSource(local: Source, pass: Pass, withCopies: Gate["withCopies"]): Source {
  const read = <T>(run: () => MaybePromise<T>, keep?: (result: T) => T): MaybePromise<T> => pass("read", run, keep);
  const keepValues = (values: readonly (KvValue | undefined)[]) => values.map((value) => value && keepValue(value));
  const keepSnapshot = (snapshot: RemoteSnapshot): RemoteSnapshot => ({
    ...snapshot,
    values: keepValues(snapshot.values),
    siblings: snapshot.siblings?.map((some) => some.map(keepValue)),
  });
  return {
    read: async (keys, options) => read(() => local.read(keys, options), keepSnapshot),
    write: async (operations, options) => withCopies(await pass(options?.client ?? THIS_PROCESS, () => local.write(operations, options))),
    list: (options) => read(() => local.list(options), keepListing(options)),
    count: (options) => read(() => local.count(options)),
    conflicts: (options) => read(() => local.conflicts(options), keepListing(options)),
    why: async (key) => read(() => local.why(key)),
    holders: async (key) => read(() => local.holders(key)),
  };
}

/**
 * Passes on the changes of this node's copy, in order. Those of a follower are on two nodes already, so a watch stays on its node when the
 * role moves. A change that a deposed primary could not confirm becomes a gap.
 */
function gatedWatch(kv: LocalKv, confirmed: Gate["confirmed"], prefix: string, watcher: KeyWatcher): () => void {
  /** The last event that waits. Resolves with whether it may be revealed. */
  let last: Promise<boolean> | undefined;
  let isStopped = false;
  const stop = kv.watch(prefix, (event) => {
    if (isStopped) return;
    const wait = confirmed();
    if (wait === undefined && last === undefined) return watcher.onEvent(event);
    const kept = { ...event, value: event.value && keepValue(event.value) };
    const outcome = wait === undefined ? true : succeeds(wait);
    const turn = Promise.resolve(last).then(() => outcome);
    last = turn;
    void turn.then((mayReveal) => {
      if (last === turn) last = undefined;
      if (isStopped) return;
      if (mayReveal) watcher.onEvent(kept);
      else watcher.onGap();
    });
  });
  return () => {
    isStopped = true;
    stop();
  };
}

function succeeds(promise: Promise<void>): Promise<boolean> {
  return promise.then(
    () => true,
    () => false,
  );
}

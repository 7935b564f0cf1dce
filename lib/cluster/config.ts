/** The default settings of a replica, each with its reason. */
import { SEEN_RANGES_MAX } from "../core/wire/extras.ts";
import { PEER_TIMEOUT_MS } from "../core/wire/slow-links.ts";
import type { ReplicaOptions } from "./replica/replica.ts";

/** Three concurrent values of this size fit into one entry (core/store/capacity.ts), and one into a gRPC client's default limit. */
export const VALUE_BYTES_MAX = 4000 * 1024;

export type ReplicaDefaults = Omit<ReplicaOptions, "name" | "address" | "peers">;

export const REPLICA_DEFAULTS: ReplicaDefaults = {
  /** The default of the base protocol. A difference is detected within ten seconds, at a cost of tens of bytes per second. */
  pingEveryMs: 10_000,
  /** One and a half ping intervals, so that one slow reply does not mark a peer dead. */
  timeoutMs: PEER_TIMEOUT_MS,
  /** A page is built in milliseconds, so five seconds of silence mean that the response was lost. */
  answerTimeoutMs: 5_000,
  /** Shorter than the ping interval, but enough to stagger a handful of nodes. */
  jitterMs: 1_000,
  /** The largest page that a peer sends. A 1 GB store takes about a thousand pages. */
  answerBytesMax: 1024 * 1024,
  /** About 2 ms of work on a page before the node yields to clients. */
  answerStepMax: 512,
  /** About 2 to 3 ms of merging before the node yields to clients. */
  stepEntriesMax: 256,
  /** About 1 to 3 ms in a fresh process, where merging is ten times slower because the JIT has not compiled it yet. */
  firstStepEntries: 16,
  /** A few milliseconds when joining into a context with 100,000 ranges. */
  stepRangesMax: 16_384,
  /** About 16 kB of a request. A peer looks up that many gaps, or reads that many dots, in about 20 ms. */
  windowGapsMax: 8_192,
  /** As many as a peer accepts in a ping. */
  pingRangesMax: SEEN_RANGES_MAX,
  /** More than the keys of the largest transaction, and a few seconds of writes. The log holds no values, so it then takes about 35 MB. */
  pushKeysMax: 150_000,
  /**
   * Applies only under load, and not to writes that wait for copies. Each batch costs a request and a disk write on the peer: at 25 ms,
   * three nodes on one machine accepted about 6% fewer writes.
   */
  pushEveryMs: 50,
  /** A push normally takes milliseconds. After this time it is sent once more, and then left to repair. */
  pushTimeoutMs: 5_000,
  /** Shorter than the usual client timeout of ten seconds or more. */
  copiesTimeoutMs: 5_000,
  /** A few MB of pending requests. */
  waitingWritesMax: 10_000,
  /**
   * Reads hide a value as soon as it expires. The sweep frees its space and notifies watchers. It can run on every tick, because it reads
   * only one index row when nothing has expired.
   */
  sweepEveryMs: 1_000,
  /** About 2 to 3 ms of sweeping before the node yields to clients. */
  sweepMax: 256,
  /** If half of the store disappears at once, a fault is more likely than an intended deletion. */
  dropShareMax: 0.5,
  /** A record has about 50 bytes of overhead, so a first sketch is cheaper than sending 18 or more entries. */
  entryBytes: 64,
  /** Just over 1 KB, less than the HTTP headers of a few pings. Enough to decode about 50 differences. */
  firstCells: 96,
  /** Up to this many removals are always allowed, because the share means little in a small store. */
  dropsAllowed: 1_000,
};

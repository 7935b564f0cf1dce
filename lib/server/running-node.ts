/** What a program gets when it starts a node. */
import type { Connection, ConnectOptions, TextOrBytes } from "../client/sdk/connect.ts";
import type { Kv } from "../core/interface/kv.ts";
import type { ClusterKv } from "../core/routing/cluster-kv.ts";

type OwnClientOptions = Omit<ConnectOptions, "nodes" | "fetch" | "direct" | "closeSignal">;

/** `await using` stops it. */
export interface RunningNode extends AsyncDisposable {
  readonly name: string;
  /** The base URL under which the peers know this node. */
  readonly address: string;
  /** The base URL for clients on this machine. */
  readonly url: string;
  readonly port: number;
  /** The port that the option `sentinelPort` has opened. */
  readonly sentinelPort?: number | undefined;
  /** The keys that this node stores. Reads are synchronous, and throw `elsewhere` for an agreed key or a key on another node of the ring. */
  readonly kv: Kv;
  /** Every key of the cluster, wherever it is stored. */
  readonly keys: ClusterKv;
  /** Returns the client of "concord/client" for this node, without a network. `stop` closes its watches and mirrors. */
  connect(options: OwnClientOptions & { readonly json: "text" }): Connection<Record<string, TextOrBytes>>;
  connect<S = Record<string, unknown>>(options?: OwnClientOptions): Connection<S>;
  /** Runs a Redis command line such as `HSET user:7 name Ann`. Resolves with the reply, formatted as redis-cli prints it. */
  command(line: string): Promise<string>;
  /** Resolves when the first round with the peers has finished. The node serves clients from then on. */
  readonly ready: Promise<void>;
  /** Resolves on a fatal error (a failed disk, a broken invariant), which is already logged. The caller must still call `stop`. */
  readonly failed: Promise<Error>;
  /**
   * Leaves the cluster: rejects new writes and waits until another member holds all of this node's data. Resolves with true once the node
   * has left, or with false if leaving is still in progress. Rejects with ConcordError if the node cannot leave.
   */
  leave(): Promise<boolean>;
  /** Resolves when the node has left the cluster, regardless of who requested it. The caller must still call `stop`. */
  readonly left: Promise<void>;
  /** Runs the periodic work. The ticker calls this about once a second. */
  tick(): void;
  /** Rejects new writes, finishes pending work within a deadline, and releases the port and the data folder. Idempotent. */
  stop(): Promise<void>;
  /** Why the data folder must not be deleted, each a clause. Empty after a stop at which other disks held all its data. */
  whyKeepFolder(): readonly string[];
}

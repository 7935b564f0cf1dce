/**
 * Knows which holders of a ring lag. A node with a full disk rejects the writes of its peers, so it lags from then until it has space again
 * and has repaired from the other holders. It says so on its pings, and all nodes use it last, including itself.
 */
import type { Node } from "../../cluster/node/node.ts";
import type { Peer } from "../../cluster/replica/replica.ts";
import { ringOf, type Ring } from "../../cluster/ring/ring.ts";
import type { ReplicaEvent } from "../../core/interface/output.ts";
import type { Log } from "../../core/ports.ts";
import { hasDiskSpace } from "../../core/rows/disk-space.ts";
import { publishedField, type Publish } from "../bulletin.ts";
import type { NodePart } from "../parts.ts";

export interface LagDeps {
  readonly node: Pick<Node, "replica" | "operate">;
  readonly publish: Publish;
  readonly valueBytesMax: number;
  readonly log: Log;
}

/** `asked`: the holders from which a repair has been requested, and `done` those from which it has ended. */
type State =
  | { readonly kind: "current" | "full" }
  | { readonly kind: "repairing"; readonly asked: Set<string>; readonly done: Set<string> };

const FULL =
  "This node's disk is full, so it misses writes, and clients are served by the other holders of its partitions. " +
  "Free disk space, delete keys, or add a node.";

/** Undefined if the node is not partitioned. */
export function lagOf(deps: LagDeps): Lag | undefined {
  const ring = ringOf(deps.node.replica);
  return ring && new Lag(deps, ring);
}

export class Lag implements NodePart {
  readonly #deps: LagDeps;
  readonly #ring: Ring;
  readonly #reports = new WeakMap<Peer, { readonly text: string | undefined; readonly isLagging: boolean }>();
  #state: State = { kind: "current" };
  #hasLagged = false;

  constructor(deps: LagDeps, ring: Ring) {
    this.#deps = deps;
    this.#ring = ring;
  }

  /** Without a member: whether this node lags. */
  isLagging(member?: Peer): boolean {
    if (member === undefined) return this.#state.kind !== "current";
    const text = this.#deps.node.replica.reportOf(member);
    if (this.#reports.get(member)?.text !== text)
      this.#reports.set(member, { text, isLagging: publishedField(text, "isLagging") === true });
    return this.#reports.get(member)?.isLagging === true;
  }

  attention(): string[] {
    return this.#state.kind === "full" ? [FULL] : [];
  }

  onEvent(event: ReplicaEvent): void {
    if (event.kind === "refused" && this.#state.kind !== "full") this.#checkSpace();
    if (event.kind !== "repair-ended" || this.#state.kind !== "repairing") return;
    const { peer, result } = event.receipt;
    if (this.#state.asked.delete(peer) && result !== "interrupted" && result !== "behind") this.#state.done.add(peer);
  }

  onTick(): void {
    this.#checkSpace();
    this.#repair();
    // A member with an unanswered ping is informed only by a later call.
    if (this.#hasLagged) this.#deps.publish({ isLagging: this.isLagging() });
  }

  #checkSpace(): void {
    const { valueBytesMax, log, publish } = this.#deps;
    const isFull = !hasDiskSpace(this.#ring.reader, valueBytesMax);
    if (isFull === (this.#state.kind === "full")) return;
    this.#state = isFull ? { kind: "full" } : { kind: "repairing", asked: new Set(), done: new Set() };
    if (!isFull) return;
    this.#hasLagged = true;
    log.write("warn", FULL);
    publish({ isLagging: true });
  }

  #repair(): void {
    if (this.#state.kind !== "repairing") return;
    const { asked, done } = this.#state;
    const holders = this.#ring.stores.serving().flatMap((partition) => this.#ring.serversOf(partition));
    const left = new Set(holders.map(({ address }) => address).filter((peer) => !done.has(peer)));
    for (const peer of left) {
      if (!asked.has(peer)) this.#deps.node.operate({ type: "repair", peer });
      asked.add(peer);
    }
    if (left.size > 0) return;
    this.#state = { kind: "current" };
    this.#deps.log.write("info", "has disk space again, and has caught up with the other holders");
  }
}

/**
 * A candidate's repairs. It fetches what each peer holds after that peer has accepted its claim, and so confirms nothing to anybody else.
 * Raft elects the node with the longest log instead, but entries that merge have no such order.
 */
import type { Output, RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import type { NamedNode } from "../../core/interface/primary.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import type { Puller } from "../repair/puller.ts";
import type { ElectionPeer } from "./peer.ts";

/** A repair that is rejected this often needs an operator, and must not keep the cluster without a primary. */
const FAILURES_MAX = 3;

interface Fetch {
  readonly named: NamedNode;
  /** See `Peer.dataId`. */
  readonly dataId: string;
  /** `ended`: the repair has succeeded, but another process may have answered it. */
  state: "wanted" | "running" | "ended" | "done" | "failed";
  endedMs?: number | undefined;
  failures: number;
  /** Why this node has rejected data of the running repair. */
  rejection?: string | undefined;
}

export class CatchUp {
  readonly #store: Store;
  readonly #puller: Puller;
  readonly #hasQuorum: boolean;
  /** By address. */
  readonly #fetches = new Map<string, Fetch>();

  constructor(store: Store, puller: Puller, hasQuorum: boolean) {
    this.#store = store;
    this.#puller = puller;
    this.#hasQuorum = hasQuorum;
  }

  /** Whether the node at this address has voted. */
  isSource(address: string): boolean {
    return this.#fetches.has(address);
  }

  isDone({ member }: ElectionPeer): boolean {
    return this.#fetches.get(member.address)?.state === "done";
  }

  hasFailed({ member }: ElectionPeer): boolean {
    return this.#fetches.get(member.address)?.state === "failed";
  }

  hasEnded(peer: ElectionPeer): boolean {
    return this.isDone(peer) || this.hasFailed(peer);
  }

  /** A repair from a node that is gone has all its pages. It ends first, so that no batch is seen in part. */
  isBlocked(peers: readonly ElectionPeer[], nowMs: number): boolean {
    return peers.some((peer) => !peer.isOutside && peer.member.address === this.#puller.activePeer && peer.isAbsent(nowMs));
  }

  /** `votes`: the peers that have accepted the claim. */
  fetch(votes: readonly ElectionPeer[], peers: readonly ElectionPeer[], now: Now): Output[] {
    // A repair from a node that is gone would block the others.
    const gone = this.isBlocked(peers, now.monotonicMs) ? this.#puller.activePeer : undefined;
    const cancelled = gone === undefined ? [] : this.observe(this.#puller.onPeerDown(gone, now));
    return [...cancelled, ...votes.flatMap((peer) => this.#fetchFrom(peer, now))];
  }

  /** Follows the repairs by their events. Returns the outputs, with a warning for each peer whose data it goes on without. */
  observe(outputs: Output[]): Output[] {
    return [...outputs, ...outputs.flatMap((output) => (output.type === "event" ? this.#onEvent(output.event) : []))];
  }

  #fetchFrom(peer: ElectionPeer, now: Now): Output[] {
    const { named, dataId } = peer;
    const known = this.#fetches.get(named.address);
    const fetch: Fetch = known?.dataId === dataId ? known : { named, dataId, state: "wanted", failures: 0 };
    this.#fetches.set(named.address, fetch);
    if (fetch.state === "ended" && peer.hasAnsweredAfter((fetch.endedMs ??= now.monotonicMs))) fetch.state = "done";
    if (fetch.state !== "ended" && peer.isEqualTo(this.#store.summary())) fetch.state = "done";
    if (fetch.state !== "wanted") return [];
    // A repair that is already running may have passed the last changes. It is left to end, and does not count.
    this.#puller.scheduleNow(named.address, now, { isUrgent: true });
    return this.observe(this.#puller.onTick(now));
  }

  #onEvent(event: ReplicaEvent): Output[] {
    if (event.kind === "repair-ended") return this.#onEnded(event.receipt);
    if (event.kind !== "repair-started" && event.kind !== "refused") return [];
    const fetch = this.#fetches.get(event.peer);
    if (event.kind === "repair-started" && fetch?.state === "wanted") fetch.state = "running";
    if (event.kind === "refused" && fetch?.state === "running") fetch.rejection = event.why;
    return [];
  }

  #onEnded({ peer, result }: RepairReceipt): Output[] {
    const fetch = this.#fetches.get(peer);
    if (fetch?.state !== "running") return [];
    const why = fetch.rejection ?? FAILURES[result];
    fetch.rejection = undefined;
    fetch.state = result !== "joined" ? "wanted" : this.#hasQuorum ? "ended" : "done";
    if (result === "joined" || why === undefined || ++fetch.failures < FAILURES_MAX) return [];
    fetch.state = "failed";
    return this.#hasQuorum ? [] : [{ type: "event", event: { kind: "primary-incomplete", source: fetch.named, why } }];
  }
}

/** A timeout is no failure, because the peer may only be busy. */
const FAILURES: Partial<Record<RepairReceipt["result"], string>> = {
  differs: "the data still differs after a full repair",
  "too-many-drops": "the repair would remove too many values",
};

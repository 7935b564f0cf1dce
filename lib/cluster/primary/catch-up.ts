/** A candidate's repairs. It fetches what each peer holds after that peer has accepted its claim, and so confirms nothing to anybody else. */
import type { Output, RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import type { NamedNode } from "../../core/interface/primary.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import type { Puller } from "../repair/puller.ts";
import type { Peer } from "./peer.ts";

/** A repair that is rejected this often needs an operator, and must not keep the cluster without a primary. */
const FAILURES_MAX = 3;

interface Source {
  readonly named: NamedNode;
  state: "wanted" | "running" | "done";
  failures: number;
  /** Why this node has rejected data of the running repair. */
  rejection?: string | undefined;
}

export class CatchUp {
  readonly #store: Store;
  readonly #puller: Puller;
  /** By address. */
  readonly #sources = new Map<string, Source>();

  constructor(store: Store, puller: Puller) {
    this.#store = store;
    this.#puller = puller;
  }

  isDone({ member }: Peer): boolean {
    return this.#sources.get(member.address)?.state === "done";
  }

  /** Call this only for a peer that has accepted the claim. */
  fetchFrom(peer: Peer, now: Now): Output[] {
    const { named } = peer;
    const source = this.#sources.get(named.address) ?? { named, state: "wanted", failures: 0 };
    this.#sources.set(named.address, source);
    if (peer.isEqualTo(this.#store.summary())) source.state = "done";
    if (source.state !== "wanted") return [];
    // A repair that is already running may have passed the last changes. It is left to end, and does not count.
    this.#puller.scheduleNow(named.address, now, { isUrgent: true });
    return this.observe(this.#puller.onTick(now));
  }

  /** Follows the repairs by their events. Returns the outputs, with a warning for each peer that it gives up on. */
  observe(outputs: Output[]): Output[] {
    return [...outputs, ...outputs.flatMap((output) => (output.type === "event" ? this.#onEvent(output.event) : []))];
  }

  #onEvent(event: ReplicaEvent): Output[] {
    if (event.kind === "repair-ended") return this.#onEnded(event.receipt);
    if (event.kind !== "repair-started" && event.kind !== "refused") return [];
    const source = this.#sources.get(event.peer);
    if (event.kind === "repair-started" && source?.state === "wanted") source.state = "running";
    if (event.kind === "refused" && source?.state === "running") source.rejection = event.why;
    return [];
  }

  #onEnded({ peer, result }: RepairReceipt): Output[] {
    const source = this.#sources.get(peer);
    if (source?.state !== "running") return [];
    const why = source.rejection ?? FAILURES[result];
    source.rejection = undefined;
    source.state = result === "joined" ? "done" : "wanted";
    if (result === "joined" || why === undefined || ++source.failures < FAILURES_MAX) return [];
    source.state = "done";
    return [{ type: "event", event: { kind: "primary-incomplete", source: source.named, why } }];
  }
}

/** A timeout is no failure: the peer may be busy, and is tried for as long as it answers heartbeats. */
const FAILURES: Partial<Record<RepairReceipt["result"], string>> = {
  differs: "the data still differs after a full repair",
  "too-many-drops": "the repair would remove too many values",
};

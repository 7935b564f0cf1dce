/** A candidate's repairs. It fetches what each peer holds after that peer has accepted its claim, and so confirms nothing to anybody else. */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import { sameSummary } from "../../core/wire/message.ts";
import type { Puller } from "../repair/puller.ts";
import type { Peer } from "./peer.ts";

/** A repair that fails this often needs an operator, and must not keep the cluster without a primary. */
const FAILURES_MAX = 3;

interface Source {
  state: "wanted" | "running" | "done";
  failures: number;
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
  fetchFrom({ member: { address }, summary }: Peer, now: Now): Output[] {
    const source = this.#sources.get(address) ?? { state: "wanted", failures: 0 };
    this.#sources.set(address, source);
    if (summary !== undefined && sameSummary(summary, this.#store.summary())) source.state = "done";
    if (source.state !== "wanted") return [];
    // A repair that is already running may have passed the last changes. It is left to end, and does not count.
    this.#puller.scheduleNow(address, now);
    return this.observe(this.#puller.onTick(now));
  }

  /** Follows the repairs by their events. Returns its argument. */
  observe(outputs: Output[]): Output[] {
    for (const output of outputs) {
      if (output.type !== "event") continue;
      const { event } = output;
      if (event.kind === "repair-started") this.#onStarted(event.peer);
      if (event.kind === "repair-ended") this.#onEnded(event.receipt.peer, event.receipt.result);
    }
    return outputs;
  }

  #onStarted(address: string): void {
    const source = this.#sources.get(address);
    if (source?.state === "wanted") source.state = "running";
  }

  #onEnded(address: string, result: string): void {
    const source = this.#sources.get(address);
    if (source?.state !== "running") return;
    if (result !== "behind") source.failures++;
    source.state = result === "joined" || source.failures >= FAILURES_MAX ? "done" : "wanted";
  }
}

/** Implements `Primary` over the replica's state: it turns changes of that state into promises and calls of listeners. */
import { ConcordError, NoPrimaryError } from "../../core/errors.ts";
import type { WriteResult } from "../../core/interface/output.ts";
import type { Primary, PrimaryNode, PrimaryOptions, PrimaryRoute, PrimaryStatus } from "../../core/interface/primary.ts";
import type { Clock } from "../../core/ports.ts";
import type { PrimaryMode } from "../primary/primary-mode.ts";
import type { LeaderState } from "../primary/leader-state.ts";

interface Deps {
  readonly mode: PrimaryMode;
  readonly clock: Clock;
  readonly handOver: (to: string | undefined, retires: boolean) => Promise<WriteResult>;
}

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** The replies that wait for one position. */
interface HeldReplies extends Waiter {
  readonly term: number;
  readonly position: number;
  readonly opened: Promise<void>;
}

export class NodePrimary implements Primary {
  readonly options: PrimaryOptions;
  readonly #deps: Deps;
  readonly #listeners = new Set<() => void>();
  /** Requests that wait for a route, each with its deadline. */
  readonly #unrouted = new Map<Waiter, number>();
  readonly #gates: HeldReplies[] = [];
  /** The last primary whose takeover is durable here. Reads go to the storage, so they must not begin before that. */
  #durable: PrimaryNode | undefined;
  #reported: Pick<Primary, "current" | "route" | "whyCutOff"> = { current: undefined, route: "wait", whyCutOff: undefined };
  #isStopped = false;

  constructor(deps: Deps) {
    this.options = deps.mode.options;
    this.#deps = deps;
  }

  get current(): PrimaryNode | undefined {
    return this.#deps.mode.election.current;
  }

  get route(): PrimaryRoute {
    const route = this.#deps.mode.route(this.#nowMs);
    return this.#isStopped || (route === "here" && this.current !== this.#durable) ? "wait" : route;
  }

  get whyCutOff(): string | undefined {
    return this.#deps.mode.whyCutOff;
  }

  get copies(): number {
    return this.#deps.mode.election.leaderStates.at(-1)?.copies ?? 1;
  }

  get depositions(): number {
    return this.#deps.mode.election.depositions;
  }

  get #nowMs(): number {
    return this.#deps.clock.now().monotonicMs;
  }

  routed(timeoutMs: number): Promise<void> {
    if (this.#isStopped) return Promise.reject(stopping());
    if (this.route !== "wait") return Promise.resolve();
    return new Promise((resolve, reject) => this.#unrouted.set({ resolve, reject }, this.#nowMs + timeoutMs));
  }

  confirmed(term: number): Promise<void> | undefined {
    const position = this.#leaderStateOf(term)?.position ?? 0;
    const last = this.#gates.at(-1);
    if (last?.term === term && last.position === position) return last.opened;
    if (last === undefined && this.#verdict(term, position) === "confirmed") return undefined;
    let waiter!: Waiter;
    const opened = new Promise<void>((resolve, reject) => (waiter = { resolve, reject }));
    this.#gates.push({ ...waiter, term, position, opened });
    this.#settleGates();
    return opened;
  }

  confirmedSince(depositions: number): Promise<void> | undefined {
    if (depositions !== this.depositions) return Promise.reject(unknownOutcome());
    // The request may have seen the writes of each term since it began, and the newest term covers them all.
    return this.confirmed(this.#deps.mode.election.leaderStates.at(-1)?.claim.term ?? 0);
  }

  async handOver(to?: string): Promise<PrimaryNode> {
    const result = await this.#deps.handOver(to, false);
    if (!result.ok) throw result.error;
    if (this.current === undefined) throw new ConcordError("unavailable", "the successor has failed; another node is taking over");
    return this.current;
  }

  stopWaiting(): void {
    this.#deps.mode.election.lastPrimary.overrule();
  }

  wasDeposed(term: number): boolean {
    return this.#leaderStateOf(term)?.end === "deposed";
  }

  async retire(): Promise<void> {
    await this.#deps.handOver(undefined, true);
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  status(): PrimaryStatus {
    return this.#deps.mode.status(this.#nowMs);
  }

  /** The batch in which the primary changed is durable. */
  onChanged(primary: PrimaryNode): void {
    this.#durable = primary;
  }

  /** The node calls this whenever the replica's state may have changed. */
  notify(): void {
    this.#settleGates();
    const { current, route, whyCutOff } = this;
    for (const [waiter, deadlineMs] of this.#unrouted) {
      if (route === "wait" && !this.#isStopped && this.#nowMs < deadlineMs) continue;
      this.#unrouted.delete(waiter);
      if (route !== "wait") waiter.resolve();
      else waiter.reject(this.#isStopped ? stopping() : new NoPrimaryError("no primary is in reach; nothing was done"));
    }
    if (current === this.#reported.current && route === this.#reported.route && whyCutOff === this.#reported.whyCutOff) return;
    this.#reported = { current, route, whyCutOff };
    for (const listener of this.#listeners) listener();
  }

  stop(): void {
    this.#isStopped = true;
    this.notify();
  }

  #leaderStateOf(term: number): LeaderState | undefined {
    return this.#deps.mode.election.leaderStates.findLast(({ claim }) => claim.term === term);
  }

  #verdict(term: number, position: number): "confirmed" | "pending" | "unknown" {
    const leader = this.#leaderStateOf(term);
    if (leader?.end !== undefined) return leader.end === "drained" ? "confirmed" : "unknown";
    if (this.#isStopped || this.current?.isSelf !== true || this.current.term !== term) return "unknown";
    // A candidate has no leader state yet.
    return leader !== undefined && leader.commitPosition >= position && this.#deps.mode.isSure(this.#nowMs) ? "confirmed" : "pending";
  }

  #settleGates(): void {
    for (let gate = this.#gates[0]; gate !== undefined; gate = this.#gates[0]) {
      const verdict = this.#verdict(gate.term, gate.position);
      if (verdict === "pending") return;
      if (verdict === "confirmed") gate.resolve();
      else gate.reject(unknownOutcome());
      this.#gates.shift();
    }
  }
}

function stopping(): ConcordError {
  return new ConcordError("stopping", "the node is stopping");
}

function unknownOutcome(): ConcordError {
  return new ConcordError(
    "unknown-outcome",
    "this node is no longer the primary, and the request is not confirmed; it may or may not take effect",
  );
}

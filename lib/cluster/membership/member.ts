/** One peer as this node sees it: how to reach it, whether it answers, and what it last said that it holds. */
import type { Summary } from "../../core/wire/message.ts";

export class Member {
  /** Its name on this node: the address at which it was first known. No other peer has the same. */
  readonly address: string;
  /** Whether it was configured. Otherwise it has pinged this node. */
  readonly listed: boolean;
  /** All addresses that lead to it. The first one is used; if it fails, the next one is. */
  readonly routes: string[];
  /** How many addresses have failed one after the other. */
  #failedRoutes = 0;
  /** The address that it gives itself. Whether it can be reached there has to be tried: every node may call itself localhost. */
  toldAddress = "";
  /** The address to show: where it last answered. Differs from `address` after the peer has moved. */
  currentAddress: string;
  /** A `--join` address that has led to this node itself, as a load balancer may. */
  leadsToSelf = false;
  /** Its lasting id; "" if it has not told one, as nodes of the first release. */
  id = "";
  /** The number that the node drew at its start; "" before it answered. */
  instance = "";
  name = "";
  /** The number of the newest message that it can read (wire/message.ts); 0 if it has not told one. */
  reads = 0;
  /** Whether it accepts counters as deltas in pushes. */
  takesDeltas = false;
  /** Its status when it was last told. Only changes are told. */
  status: MemberStatus = "unknown";
  /** Since when, by this machine's clock. */
  sinceMs: number;
  /** It was told to join the cluster, so it is not forgotten when it is away for long. */
  hasJoined = false;
  /** It has been up since this node was started. */
  wasMet = false;
  /** Why it was last found to be down. */
  whyDown: string | undefined;
  roundTripMs: number | undefined;
  summary: Summary | undefined;
  /** How often in a row it turned out to hold something else. */
  differed = 0;
  /** When it last held the same as this node, by the monotonic clock. */
  agreedMs: number | undefined;
  /** When the two were first compared. */
  comparedMs: number | undefined;
  /** The ping that is not answered yet. */
  ping: { readonly exchange: number; readonly sentMs: number; readonly to: string; repeatedMs?: number } | undefined;
  /** It is to be pinged again: it may have come up after that ping was sent. */
  isToBeAskedAgain = false;
  lastPingMs = -Infinity;
  /** When it was last pinged because it had closed its connection. */
  hungUpMs = -Infinity;
  lastHeardMs = -Infinity;
  readonly detector: Detector;

  constructor(address: string, listed: boolean, timeoutMs: number, wallMs: number) {
    this.address = address;
    this.currentAddress = address;
    this.routes = [address];
    this.listed = listed;
    this.sinceMs = wallMs;
    this.detector = new Detector(timeoutMs);
  }

  /** The address in use. */
  get route(): string {
    return this.routes[0] ?? this.address;
  }

  /** It held the same as this node when they were last compared. */
  get isInSync(): boolean {
    return this.summary !== undefined && this.differed === 0;
  }

  /** It answers, perhaps slowly. Messages are sent to it. */
  get isUp(): boolean {
    return this.status === "alive" || this.status === "suspect";
  }

  /** For how long it has held something else than this node: 0 while it holds the same, undefined before they were compared. */
  lagMs(monotonicMs: number): number | undefined {
    if (this.isInSync) return 0;
    const sinceMs = this.agreedMs ?? this.comparedMs;
    return sinceMs === undefined ? undefined : Math.max(0, Math.round(monotonicMs - sinceMs));
  }

  /** The address in use works. */
  onReached(): void {
    this.#failedRoutes = 0;
  }

  dropRoute(address: string): void {
    const at = this.routes.indexOf(address);
    if (at >= 0) this.routes.splice(at, 1);
  }

  /** The address in use does not answer. */
  useNextRoute(): void {
    this.routes.push(this.routes.shift()!);
  }

  /** The address in use has failed, and the next one is used. Returns false if all of them have failed. */
  onRouteFailed(): boolean {
    this.useNextRoute();
    this.#failedRoutes++;
    if (this.#failedRoutes < this.routes.length) return true;
    this.#failedRoutes = 0;
    return false;
  }
}

/**
 * Decides whether a peer is up. One that answers is alive. If it leaves a ping unanswered for half the timeout it is suspect: it may be slow, and is
 * still used. After the whole timeout it is dead until it is heard again. Only the monotonic clock counts, so that setting a machine's time does not
 * make peers look dead.
 */
export type MemberStatus = "unknown" | "alive" | "suspect" | "dead";

export class Detector {
  readonly #timeoutMs: number;
  /** How much longer it may be silent, because others hear it; until it answers. */
  graceMs = 0;
  #askedMs: number | undefined;
  #heard = false;
  #refused = false;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  /** A ping was sent. */
  asked(monotonicMs: number): void {
    this.#askedMs ??= monotonicMs;
  }

  /** The peer has answered. */
  signal(): void {
    this.graceMs = 0;
    this.#askedMs = undefined;
    this.#heard = true;
    this.#refused = false;
  }

  /** Part of some answer has come. On a slow line the answer to the ping may have to wait behind it. */
  moved(monotonicMs: number): void {
    if (this.#askedMs !== undefined) this.#askedMs = monotonicMs;
  }

  /** The connection was refused, so there is nothing to wait for. */
  refused(): void {
    this.#askedMs = undefined;
    this.#refused = true;
  }

  /** It is not pinged by this node: others say whether it is up, or nothing yet. */
  told(isUp: boolean | undefined): void {
    this.#askedMs = undefined;
    this.#heard = isUp !== undefined;
    this.#refused = isUp === false;
  }

  status(monotonicMs: number): MemberStatus {
    if (this.#refused) return "dead";
    const silentMs = this.#askedMs === undefined ? 0 : monotonicMs - this.#askedMs;
    if (silentMs >= this.#timeoutMs + this.graceMs) return "dead";
    if (!this.#heard) return "unknown";
    return silentMs >= this.#timeoutMs / 2 ? "suspect" : "alive";
  }
}

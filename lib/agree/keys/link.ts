/**
 * Bounds the time that a request waits for etcd, and turns etcd's failures into Concord's.
 *
 * A short fixed timeout would fail requests on a busy disk, and a long one would hang them when the leader dies: etcd drops what it had
 * forwarded to that leader without a word. So a slow call makes the link probe the member, which needs neither disk nor
 * majority, and the calls in progress are given up as soon as the leader is gone or the member is silent.
 */
import { ConcordError } from "../../core/errors.ts";
import type { EtcdClient } from "../client/client.ts";
import { EtcdError, isEtcdError } from "../client/error.ts";
import type { CallOptions } from "../client/gateway.ts";
import type { Header } from "../client/messages.ts";
import { DEFAULT_NAMESPACE } from "./record.ts";

export type Call<T> = (client: EtcdClient, options: CallOptions) => Promise<T>;

export interface LinkDeps {
  readonly client: EtcdClient;
  /** The start of all of Concord's keys in etcd. */
  readonly namespace?: string | undefined;
  /** Given etcd's own message, names the members that are missing, if that is known. */
  readonly whyUnavailable: (message: string) => string | undefined;
}

interface Running {
  readonly controller: AbortController;
  readonly sinceMs: number;
  /** etcd's last answer before the call. */
  readonly header: Header | undefined;
}

const SLOW_MS = 200;
const SILENT_MS = 1_000;
/** For a leader that answers and commits nothing, as with a stalled disk. */
const CALL_MS_MAX = 4_000;
const FULL =
  "etcd has reached its quota for agreed keys: delete some, or raise --agree-quota on every node. " +
  "An etcd in --agree=URL must then be compacted and defragmented, and its alarm disarmed";

export class Link {
  readonly client: EtcdClient;
  readonly #namespace: string;
  readonly #whyUnavailable: LinkDeps["whyUnavailable"];
  /** In the order of their start. */
  readonly #running = new Set<Running>();
  #timer: NodeJS.Timeout | undefined;
  #isChecking = false;
  /** Set while the member does not answer. Calls then fail at once, so that a queue of them does not wait once per call. */
  #silence: EtcdError | undefined;
  #header: Header | undefined;
  #clusterId = "";

  constructor({ client, namespace = DEFAULT_NAMESPACE, whyUnavailable }: LinkDeps) {
    this.#namespace = namespace;
    this.client = client;
    this.#whyUnavailable = whyUnavailable;
  }

  /** In hex; "" before etcd's first answer. */
  get clusterId(): string {
    return this.#clusterId;
  }

  /** From etcd's last answer. */
  get header(): Header | undefined {
    return this.#header;
  }

  /** For calls that are safe to repeat. Rejects with ConcordError. */
  async read<T extends object | boolean | undefined>(call: Call<T>): Promise<T> {
    for (let isRepeated = false; ; isRepeated = true) {
      try {
        return await this.send(call);
      } catch (error) {
        // A new leader, or another address, may answer at once.
        if (isRepeated || !isEtcdError(error, "unavailable")) throw this.errorOf(error);
      }
    }
  }

  /** Makes the call once. Rejects with EtcdError. */
  send<T extends object | boolean | undefined>(call: Call<T>): Promise<T> {
    return this.client.gate.pass(() => this.#send(call));
  }

  async #send<T extends object | boolean | undefined>(call: Call<T>): Promise<T> {
    if (this.#silence !== undefined) {
      void this.#check();
      throw this.#silence;
    }
    const controller = new AbortController();
    const running = { controller, sinceMs: performance.now(), header: this.#header };
    this.#running.add(running);
    this.#timer ??= this.#startTimer(SLOW_MS);
    try {
      const answer = await call(this.client, { signal: controller.signal, timeoutMs: CALL_MS_MAX });
      if (typeof answer === "object" && "header" in answer) this.#note(answer.header as Header);
      return answer;
    } catch (error) {
      throw controller.signal.aborted && isEtcdError(error) ? new EtcdError(error.kind, String(controller.signal.reason)) : error;
    } finally {
      this.#running.delete(running);
    }
  }

  errorOf(error: unknown): unknown {
    if (!isEtcdError(error)) return error;
    const cause = { cause: error };
    const why = this.#whyUnavailable(error.message) ?? error.message;
    switch (error.kind) {
      case "not-sent":
      case "unavailable":
        return new ConcordError("unavailable", `agreed keys are unavailable: ${why}`, cause);
      case "unknown":
        return new ConcordError("unknown-outcome", `the write may or may not take effect; read the key before repeating it: ${why}`, cause);
      case "too-large":
        return new ConcordError("too-large", `the request is too large for etcd: ${error.message}`, cause);
      case "no-space":
        return new ConcordError("disk-full", FULL, cause);
      case "compacted":
        return new ConcordError("unavailable", "etcd has discarded the revision that was being read; start again", cause);
      case "denied":
      case "refused":
        return new ConcordError("unavailable", `agreed keys are unavailable, because etcd refuses this node: ${error.message}`, cause);
    }
  }

  #note(header: Header): void {
    if (header.clusterId !== this.#header?.clusterId) this.#clusterId = BigInt(header.clusterId).toString(16).padStart(16, "0");
    this.#header = header;
  }

  async #onTimer(): Promise<void> {
    const [oldest] = this.#running;
    if (oldest !== undefined && performance.now() - oldest.sinceMs >= SLOW_MS) await this.#check();
    this.#timer = this.#running.size === 0 ? undefined : this.#startTimer(SLOW_MS / 2);
  }

  #startTimer(afterMs: number): NodeJS.Timeout {
    return setTimeout(() => {
      void this.#onTimer();
    }, afterMs).unref();
  }

  async #check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    try {
      const header = await this.client.probe(this.#namespace, { timeoutMs: SILENT_MS });
      this.#silence = undefined;
      const isOutdated = ({ header: then }: Running): boolean => then !== undefined && !isSameLeadership(then, header);
      this.#giveUp("etcd's leader has changed", isOutdated);
    } catch (error) {
      const why = isEtcdError(error, "unavailable") ? error.message : undefined;
      // A member without a leader refuses new calls by itself.
      this.#silence = why === undefined || why.includes("no leader") ? undefined : new EtcdError("not-sent", why);
      if (why !== undefined) this.#giveUp(why, () => true);
    } finally {
      this.#isChecking = false;
    }
  }

  #giveUp(why: string, isLost: (call: Running) => boolean): void {
    for (const call of this.#running) if (performance.now() - call.sinceMs >= SLOW_MS && isLost(call)) call.controller.abort(why);
  }
}

/** Another member answers after a failover, and another term begins with each election. */
function isSameLeadership(a: Header, b: Header): boolean {
  return a.memberId === b.memberId && a.term === b.term;
}

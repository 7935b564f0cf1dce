/** Concurrent clients on every node. They share a few keys and a lock, and record what they asked and what they were told. */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../lib/sim/prng.ts";
import { waitFor } from "../../support/wait.ts";
import { KINDS, type Kind, type Turn } from "./calls.ts";
import { Connection, NotApplied, Unknown } from "./connection.ts";
import { findLockViolation, findViolation, type Call, type Hold } from "./linearizable.ts";
import { read } from "./steps.ts";

interface History {
  readonly key: string;
  readonly kind: Kind;
  readonly calls: Call[];
  unknown: number;
}

export interface Counts {
  replies: number;
  refused: number;
  unknown: number;
  locks: number;
}

/** The checker's work can double with each unknown outcome, so a key is then replaced by a new one. */
const UNKNOWN_MAX = 5;
const CALLS_MAX = 400;
const CLIENTS_PER_NODE = 3;
const LOCK_TTL_MS = 700;
const OUTAGE_PAUSE_MS = 100;

export class Workload {
  readonly counts: Counts = { replies: 0, refused: 0, unknown: 0, locks: 0 };
  /** Replies that no outage explains. */
  readonly #errors = new Set<string>();
  readonly #histories: History[] = [];
  readonly #current = new Map<string, History>();
  readonly #holds: Hold[] = [];
  readonly #prefix: string;
  readonly #urls: readonly string[];
  readonly #clients: Promise<void>[];
  #values = 0;
  #isStopped = false;

  /** Starts the clients. `name` must be new in the cluster. */
  constructor(urls: readonly string[], name: string, thinkMs: number) {
    this.#prefix = `lock:${name}.`;
    this.#urls = urls;
    this.#clients = urls.flatMap((url, node) =>
      Array.from({ length: CLIENTS_PER_NODE }, (_, at) => this.#runClient(url, `n${node + 1}`, new Prng(`${name} ${node} ${at}`), thinkMs)),
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
  }

  /** Stops the clients, reads every key at every node, and returns the violations. */
  async check(): Promise<string[]> {
    await this.stop();
    for (const [node, url] of this.#urls.entries()) {
      const to = new Connection(url);
      for (const history of this.#histories) {
        const [name, call] = Object.entries(history.kind.calls)[0]!;
        const attempt = () => this.#survives(name, call(this.#turn(to, history, `n${node + 1} ${name}`)));
        await waitFor(`a read of ${history.key}`, attempt);
      }
      await to.close();
    }
    return this.violations();
  }

  /** The clients must have stopped. */
  violations(): string[] {
    const found = this.#histories.map(({ key, kind, calls }) => [key, findViolation(calls, kind.initial)]);
    return [...found, ["the lock", findLockViolation(this.#holds)]].flatMap(([what, why]) => (why === undefined ? [] : `${what}: ${why}`));
  }

  get errors(): readonly string[] {
    return [...this.#errors];
  }

  async #runClient(url: string, node: string, prng: Prng, thinkMs: number): Promise<void> {
    const to = new Connection(url);
    while (!this.#isStopped) {
      const kind = prng.pick(["register", "register", "register", "counter", "pair", "lock"] as const);
      let isServed: boolean;
      if (kind === "lock") isServed = await this.#survives("a lock", this.#useLock(to, node, prng));
      else {
        const [name, call] = prng.pick(Object.entries(KINDS[kind].calls));
        isServed = await this.#survives(name, call(this.#turn(to, this.#historyOf(kind), `${node} ${name}`)));
      }
      await sleep(prng.between(0, isServed ? 2 * thinkMs : 2 * OUTAGE_PAUSE_MS));
    }
    await to.close();
  }

  async #survives(name: string, call: Promise<unknown>): Promise<boolean> {
    try {
      await call;
      return true;
    } catch (error) {
      if (error instanceof NotApplied && error.message === "aborted") return true;
      if (error instanceof NotApplied) this.counts.refused++;
      else if (!(error instanceof Unknown)) this.#errors.add(`${name} got the unexpected reply ${String(error)}`);
      return false;
    }
  }

  #historyOf(kind: keyof typeof KINDS): History {
    const current = this.#current.get(kind);
    if (current !== undefined && current.unknown < UNKNOWN_MAX && current.calls.length < CALLS_MAX) return current;
    const history = { key: this.#prefix + kind + this.#histories.length, kind: KINDS[kind], calls: [], unknown: 0 };
    this.#histories.push(history);
    this.#current.set(kind, history);
    return history;
  }

  /** A refused request is left out of the history, so the checker also tests the promise that it had no effect. */
  #turn(to: Connection, history: History, name: string): Turn {
    const value = String(++this.#values);
    const record: Turn["record"] = async (step, send) => {
      const call = { text: step === read ? `${name} (read)` : `${name} (${value})`, step, startMs: performance.now() };
      try {
        const reply = await send();
        history.calls.push({ ...call, end: { ms: performance.now(), reply } });
        this.counts.replies++;
        return reply;
      } catch (error) {
        if (error instanceof NotApplied || step === read) throw error;
        history.calls.push({ ...call, end: undefined });
        history.unknown++;
        this.counts.unknown++;
        throw error;
      }
    };
    return { to, key: history.key, value, record };
  }

  /** Some holders never release, so that the lock must outlast its TTL whatever the clocks do. */
  async #useLock(to: Connection, node: string, prng: Prng): Promise<void> {
    const [key, holder, askedMs] = [`${this.#prefix}lock`, `${node}-${++this.#values}`, performance.now()];
    const path = `/v1/locks/${key}?holder=${holder}`;
    let fence: number | undefined;
    const usesRedis = prng.chance(0.3);
    if (usesRedis) {
      if ((await to.redis((r) => r.set(key, holder, "PX", LOCK_TTL_MS, "NX"))) === null) return;
    } else {
      const { status, text } = await to.http("PUT", `${path}&ttl=${LOCK_TTL_MS / 1_000}`, [200, 412]);
      if (status === 412) return;
      ({ fence } = JSON.parse(text) as { fence: number });
    }
    const hold = { holder, askedMs, grantedMs: performance.now(), untilMs: askedMs + LOCK_TTL_MS, fence };
    this.#holds.push(hold);
    this.counts.locks++;
    if (prng.chance(0.15)) return;
    await sleep(prng.between(5, 50));
    hold.untilMs = Math.min(hold.untilMs, performance.now());
    await (usesRedis ? to.redis((r) => r.eval(RELEASE, 1, key, holder)) : to.http("DELETE", path, [200]));
  }
}

const RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

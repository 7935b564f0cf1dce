/** Concurrent clients on every node. Each stays on its node, and never repeats a request. */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../lib/sim/prng.ts";
import { waitFor } from "../../support/wait.ts";
import { Connection, NotApplied, Unknown } from "../agree/connection.ts";
import { SUBJECTS, type Subject, type Visit } from "./subjects.ts";

interface Target {
  readonly name: string;
  readonly url: string;
}

/** What the clients of one node have seen. */
export interface Experience {
  replies: number;
  readonly failures: string[];
  lastReplyMs: number;
  /** The longest time without a reply. The caller may reset it. */
  pauseMs: number;
}

export interface Pace {
  /** The mean pause between a client's requests. */
  readonly thinkMs: number;
  /** After this time a client gives up a request. */
  readonly timeoutMs: number;
}

const CLIENTS_PER_NODE = 4;
const OUTAGE_PAUSE_MS = 100;

export class Workload {
  readonly counts = { replies: 0, refused: 0, unknown: 0 };
  readonly #experiences = new Map<Target, Experience>();
  /** Replies that no outage explains. */
  readonly #errors = new Set<string>();
  readonly #subjects: Subject[] = [];
  readonly #current = new Map<string, Subject>();
  readonly #clients: Promise<void>[] = [];
  #values = 0;
  #isStopped = false;

  /** Starts the clients. */
  constructor(nodes: readonly Target[], seed: number, pace: Pace) {
    for (const node of nodes) {
      this.#experiences.set(node, { replies: 0, failures: [], lastReplyMs: performance.now(), pauseMs: 0 });
      for (let at = 0; at < CLIENTS_PER_NODE; at++) this.#clients.push(this.#runClient(node, new Prng(`${seed} ${node.name} ${at}`), pace));
    }
  }

  at(node: Target): Experience {
    return this.#experiences.get(node)!;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
  }

  /** Reads every key at every node, and returns what is lost. The clients must have stopped, and the nodes converged. */
  async findLosses(): Promise<string[]> {
    const losses = new Set<string>();
    for (const node of this.#experiences.keys()) {
      const to = new Connection(node.url);
      for (const subject of this.#subjects) {
        await waitFor(`a read of ${subject.key}`, () => this.#survives(node, subject.readBack(this.#visit(node, to))));
        const loss = subject.findLoss();
        if (loss !== undefined) losses.add(`${subject.key}: ${loss}`);
      }
      await to.close();
    }
    return [...losses, ...this.#errors];
  }

  findContradictions(): string[] {
    return this.#subjects.flatMap((subject) => {
      const why = subject.findContradiction();
      return why === undefined ? [] : `${subject.key}: ${why}`;
    });
  }

  async #runClient(node: Target, prng: Prng, { thinkMs, timeoutMs }: Pace): Promise<void> {
    const to = new Connection(node.url, timeoutMs);
    while (!this.#isStopped) {
      const subject = this.#subjectOf(prng.pick(Object.keys(SUBJECTS)));
      const isServed = await this.#survives(node, subject.use(this.#visit(node, to), prng));
      await sleep(prng.between(0, 2 * (isServed ? thinkMs : OUTAGE_PAUSE_MS)));
    }
    await to.close();
  }

  #visit({ name }: Target, to: Connection): Visit {
    return { to, node: name, value: String(++this.#values) };
  }

  async #survives(node: Target, call: Promise<unknown>): Promise<boolean> {
    const seen = this.at(node);
    try {
      await call;
    } catch (error) {
      if (error instanceof NotApplied && error.message === "aborted") return true;
      seen.failures.push((error as Error).message);
      if (error instanceof NotApplied) this.counts.refused++;
      else if (error instanceof Unknown) this.counts.unknown++;
      else this.#errors.add(`${node.name} gave the unexpected reply ${String(error)}`);
      return false;
    }
    const nowMs = performance.now();
    Object.assign(seen, { replies: seen.replies + 1, lastReplyMs: nowMs, pauseMs: Math.max(seen.pauseMs, nowMs - seen.lastReplyMs) });
    this.counts.replies++;
    return true;
  }

  #subjectOf(kind: string): Subject {
    const current = this.#current.get(kind);
    if (current !== undefined && !current.isWorn) return current;
    const subject = SUBJECTS[kind]!(`${kind}${this.#subjects.length}`);
    this.#subjects.push(subject);
    this.#current.set(kind, subject);
    return subject;
  }
}

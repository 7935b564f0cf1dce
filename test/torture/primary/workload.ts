/** Concurrent clients on every node. Each stays on its node, and never repeats a request. */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../lib/sim/prng.ts";
import { waitFor } from "../../support/wait.ts";
import { Connection, NotApplied, Unknown } from "../agree/connection.ts";
import { judge, judgeStrictly } from "./late-merges.ts";
import { STRICT_SUBJECTS } from "./strict-subjects.ts";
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
  /** Adds the requests that only voters can get right, and demands linearizable histories. */
  readonly isStrict?: boolean;
}

/** What the histories show. Each text starts with its key. */
export interface Findings {
  readonly histories: number;
  readonly unanswered: number;
  readonly contradictions: readonly string[];
  readonly lateMerges: readonly { readonly line: string; readonly isHarmful: boolean }[];
}

/** The checker's work can double with each unanswered write, so a subject is replaced after a few. */
const UNANSWERED_MAX = 8;
const CALLS_MAX = 3_000;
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
  readonly #kinds: typeof SUBJECTS;
  readonly #judge: typeof judge;
  #values = 0;
  #isStopped = false;

  /** Starts the clients. */
  constructor(nodes: readonly Target[], seed: number, pace: Pace) {
    this.#kinds = pace.isStrict === true ? { ...SUBJECTS, ...STRICT_SUBJECTS } : SUBJECTS;
    this.#judge = pace.isStrict === true ? judgeStrictly : judge;
    for (const node of nodes) {
      this.#experiences.set(node, { replies: 0, failures: [], lastReplyMs: performance.now(), pauseMs: 0 });
      for (let at = 0; at < CLIENTS_PER_NODE; at++) this.#clients.push(this.#runClient(node, new Prng(`${seed} ${node.name} ${at}`), pace));
    }
  }

  at(node: Target): Experience {
    return this.#experiences.get(node)!;
  }

  /** Goes on with new keys. Until then the keys of a fault stay in use, so that late merges meet later changes. */
  renew(): void {
    this.#current.clear();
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

  judge(): Findings {
    const ordered = this.#subjects.filter(({ calls }) => calls.length > 0);
    const judged = this.#subjects.map((subject) => ({ key: subject.key, ...this.#judge(subject) }));
    return {
      histories: ordered.length,
      unanswered: ordered.reduce((sum, subject) => sum + unansweredIn(subject), 0),
      contradictions: judged.flatMap(({ key, contradiction }) => (contradiction === undefined ? [] : `${key}: ${contradiction}`)),
      lateMerges: judged.flatMap(({ key, merges }) =>
        merges.map(({ write, isHarmful, explains }) => ({ line: `${key}: the unanswered ${write} explains why ${explains}`, isHarmful })),
      ),
    };
  }

  async #runClient(node: Target, prng: Prng, { thinkMs, timeoutMs }: Pace): Promise<void> {
    const to = new Connection(node.url, timeoutMs);
    while (!this.#isStopped) {
      const subject = this.#subjectOf(prng.pick(Object.keys(this.#kinds)));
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
    if (current !== undefined && current.calls.length < CALLS_MAX && unansweredIn(current) < UNANSWERED_MAX) return current;
    const subject = this.#kinds[kind]!(`${kind}${this.#subjects.length}`);
    this.#subjects.push(subject);
    this.#current.set(kind, subject);
    return subject;
  }
}

function unansweredIn({ calls }: Subject): number {
  return calls.filter(({ end }) => end === undefined).length;
}

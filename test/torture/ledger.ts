/**
 * The history checker of the torture suites. It records what clients wrote and read, and checks each read against that history.
 *
 * Every value is unique, so a value identifies its write. A write with a token replaces exactly the values that its client had read. A
 * blind write replaces whatever its node held: at least everything the node had acknowledged or returned. The rules:
 *
 * - A read never returns a value that was not written.
 * - A node returns a value that it acknowledged, until a write may have replaced it.
 * - A value replaced by an acknowledged write never reappears at that node, and is finally absent from all nodes.
 * - Finally all nodes return every acknowledged value, unless a write may have replaced it.
 *
 * A delete that found nothing replaced nothing. It counts as a read that shows the values to be absent.
 *
 * Time is an event counter, since all clients run in one process. A write without a response may take effect long after the client's
 * timeout, or never. It takes effect at most once, and not after its value was read or its node died. It cannot replace writes that began
 * after that.
 */
export type LedgerOutcome = "under way" | "acknowledged" | "unknown" | "refused" | "found nothing";

export interface Write {
  readonly node: number;
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
  /** The values that it definitely replaces if it takes effect. */
  readonly saw: ReadonlySet<string>;
  readonly isBlind: boolean;
  readonly begun: number;
  ended: number;
  outcome: LedgerOutcome;
  /** The latest time at which it can have taken effect. */
  doneBy: number;
}

interface KeyHistory {
  readonly writes: Write[];
  readonly byValue: Map<string, Write>;
  /** For each node, the values that it has acknowledged or returned. It holds them or knows that they were removed. */
  readonly knownAt: Map<number, Set<string>>;
  readonly acknowledgedAt: Map<number, Write[]>;
}

export interface LedgerCounts {
  readonly writes: number;
  readonly acknowledged: number;
  readonly unknown: number;
  readonly reads: number;
}

export interface PlantedLosses {
  readonly planted: number;
  readonly noticed: number;
}

export class Ledger {
  readonly broken: string[] = [];
  readonly #keys = new Map<string, KeyHistory>();
  #now = 0;
  #reads = 0;

  /** Returns the start time for a read. */
  now(): number {
    return ++this.#now;
  }

  begin(node: number, key: string, value: string | undefined, saw: readonly string[] | "what is there"): Write {
    const history = this.#history(key);
    const isBlind = saw === "what is there";
    const seen = new Set(isBlind ? history.knownAt.get(node) : saw);
    const write: Write = {
      node,
      key,
      value,
      saw: seen,
      isBlind,
      begun: ++this.#now,
      ended: Infinity,
      outcome: "under way",
      doneBy: Infinity,
    };
    history.writes.push(write);
    if (value !== undefined) history.byValue.set(value, write);
    return write;
  }

  end(write: Write, outcome: Exclude<LedgerOutcome, "under way">): void {
    write.outcome = outcome;
    write.ended = ++this.#now;
    if (outcome === "found nothing") this.#checkNothing(write);
    if (outcome !== "acknowledged") return;
    write.doneBy = Math.min(write.doneBy, write.ended);
    if (write.value === undefined) return;
    const { knownAt, acknowledgedAt } = this.#history(write.key);
    setAt(knownAt, write.node).add(write.value);
    acknowledgedAt.set(write.node, [...(acknowledgedAt.get(write.node) ?? []), write]);
  }

  /** Call after the node's process has exited and before it restarts. */
  died(node: number): void {
    const now = ++this.#now;
    for (const { writes } of this.#keys.values()) {
      for (const write of writes) if (write.node === node) write.doneBy = Math.min(write.doneBy, now);
    }
  }

  /** Records and checks a read that started at time `begun`. */
  read(node: number, key: string, shown: readonly string[], begun: number): void {
    this.#reads++;
    const history = this.#history(key);
    this.broken.push(...this.#unwritten(`node ${node} shows`, key, shown));
    for (const value of shown) {
      const replacement = history.writes.find(
        (write) => write.outcome === "acknowledged" && write.node === node && write.ended < begun && write.saw.has(value),
      );
      if (replacement !== undefined)
        this.broken.push(`${key}: node ${node} shows ${value} again, after it had acknowledged ${describe(replacement)}`);
    }
    for (const write of history.acknowledgedAt.get(node) ?? []) {
      if (write.ended < begun && !shown.includes(write.value!) && !this.#mayBeGone(write))
        this.broken.push(`${key}: node ${node} does not show ${describe(write)}, which it has acknowledged`);
    }
    for (const value of shown) {
      setAt(history.knownAt, node).add(value);
      const write = history.byValue.get(value);
      if (write !== undefined) write.doneBy = Math.min(write.doneBy, this.#now);
    }
  }

  /** Checks the final contents, after the clients have stopped and the nodes have converged. */
  settle(contents: ReadonlyMap<string, readonly string[]>): void {
    for (const key of this.#keys.keys()) this.broken.push(...this.#problemsAt(key, contents.get(key) ?? []));
  }

  /** Tests the checker: removes each value in turn and counts the detected losses. Skips keys with a single write, which are trivial. */
  plantLosses(contents: ReadonlyMap<string, readonly string[]>): PlantedLosses {
    let planted = 0;
    let noticed = 0;
    for (const [key, { writes }] of this.#keys) {
      const shown = writes.length > 1 ? (contents.get(key) ?? []) : [];
      for (const lost of shown) {
        planted++;
        if (
          this.#problemsAt(
            key,
            shown.filter((value) => value !== lost),
          ).length > 0
        )
          noticed++;
      }
    }
    return { planted, noticed };
  }

  /** Every key that was ever written to. */
  keys(): string[] {
    return [...this.#keys.keys()];
  }

  counts(): LedgerCounts {
    const writes = [...this.#keys.values()].flatMap((history) => history.writes);
    const of = (outcome: LedgerOutcome): number => writes.filter((write) => write.outcome === outcome).length;
    return { writes: writes.length, acknowledged: of("acknowledged"), unknown: of("unknown"), reads: this.#reads };
  }

  /** Returns the violations, given the final values of the key. */
  #problemsAt(key: string, shown: readonly string[]): string[] {
    const { writes } = this.#history(key);
    const problems = this.#unwritten("all nodes show", key, shown);
    const acknowledged = writes.filter(({ outcome }) => outcome === "acknowledged");
    for (const write of acknowledged) {
      const back = shown.find((value) => write.saw.has(value));
      if (back !== undefined) problems.push(`${key}: ${back} came back after ${describe(write)}`);
    }
    const missing = acknowledged.filter(({ value }) => value !== undefined && !shown.includes(value));
    const lost = missing.filter((write) => !this.#mayBeGone(write));
    // If the missing writes may have replaced each other in a chain, report only the last.
    if (lost.length === 0) lost.push(...missing.filter((write) => !this.#mayBeGone(write, shown)).slice(-1));
    return [...problems, ...lost.map((write) => `${key}: ${describe(write)} is lost; around it: ${around(write, writes)}`)];
  }

  #unwritten(subject: string, key: string, shown: readonly string[]): string[] {
    return shown.flatMap((value) => {
      const write = this.#history(key).byValue.get(value);
      if (write === undefined) return [`${key}: ${subject} ${value}, which was never written to this key`];
      return write.outcome === "refused" ? [`${key}: ${subject} ${value}, which was rejected`] : [];
    });
  }

  /** A delete found nothing, so some other write must have replaced each value that it would have removed. */
  #checkNothing({ node, key, saw, isBlind, begun }: Write): void {
    const { byValue, acknowledgedAt } = this.#history(key);
    const named = isBlind ? [] : [...saw].map((value) => byValue.get(value)!);
    const held = (acknowledgedAt.get(node) ?? []).filter((write) => isBlind && write.ended < begun);
    for (const write of [...named, ...held]) {
      if (!this.#mayBeGone(write))
        this.broken.push(`${key}: node ${node} found nothing to delete, and nothing has replaced ${describe(write)}`);
    }
  }

  /**
   * Whether another write may have replaced this one. If the final values are given, the chain of replacing writes must end in a final
   * value or a delete. Every write in the chain took effect after this one began.
   */
  #mayBeGone(gone: Write, shownInTheEnd?: readonly string[]): boolean {
    const replaced = new Set([gone]);
    for (const { value } of replaced) {
      for (const write of this.#history(gone.key).writes) {
        if (replaced.has(write) || write.outcome === "refused" || write.outcome === "found nothing") continue;
        if (!write.saw.has(value!) && !(write.isBlind && write.doneBy > gone.begun)) continue;
        if (shownInTheEnd === undefined || write.value === undefined || shownInTheEnd.includes(write.value)) return true;
        replaced.add(write);
      }
    }
    return false;
  }

  #history(key: string): KeyHistory {
    let history = this.#keys.get(key);
    if (history === undefined) {
      history = { writes: [], byValue: new Map(), knownAt: new Map(), acknowledgedAt: new Map() };
      this.#keys.set(key, history);
    }
    return history;
  }
}

function describe({ node, value, saw, isBlind }: Write): string {
  const seen = saw.size === 0 ? "" : ` over ${[...saw].slice(-3).join(", ")}`;
  return `${isBlind ? "the blind " : "the "}${value === undefined ? "deletion" : `write of ${value}`} at node ${node}${seen}`;
}

/** Lists the neighbouring writes with their times, to help distinguish a real loss from a bug in the checker. */
function around(lost: Write, writes: readonly Write[]): string {
  const at = writes.indexOf(lost);
  return writes
    .slice(Math.max(0, at - 4), at + 9)
    .map((write) => `${describe(write)} (${write.outcome}, from ${write.begun} to ${write.ended})`)
    .join("; ");
}

function setAt(map: Map<number, Set<string>>, node: number): Set<string> {
  let set = map.get(node);
  if (set === undefined) map.set(node, (set = new Set()));
  return set;
}

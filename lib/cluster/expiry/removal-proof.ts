/**
 * Proves that an expired key or field may be removed. A removal replicates as a deletion, so no other node may hold a write to it that this
 * one has not seen: an extension of the TTL would come too late, and members would outlive their deadline. Elapsed time proves nothing.
 *
 * For each node that may hold the key, one of these must be true:
 *
 *   it has answered    after the deadline, it has shown no dot of the key that is new here. The question stores nothing, so it
 *                      also works under steady writes and on full disks
 *   its horizon        has passed the deadline (horizons.ts), here or at a node that has answered
 *   its last contact   was before the key was created (membership/contacts.ts). So a dead member keeps only the keys that
 *                      existed when it died
 */
import { deadlineKey } from "../../core/collections/entries.ts";
import type { Lifetime } from "../../core/data/causal-text.ts";
import { MEMBERS } from "../../core/data/reserved-keys.ts";
import { hashOfDots } from "../../core/data/condition.ts";
import type { Dot } from "../../core/data/dot.ts";
import { dotsOf } from "../../core/data/entry.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { isFarAhead, STAMP_AHEAD_MAX_MS } from "../../core/data/time.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import { ANSWER_DOTS_MAX, type HolderTimes, type RemovalAnswer, type RemovalQuestion } from "../../core/wire/expiry-proof.ts";
import type { ReadAnswer } from "../../core/wire/message.ts";
import type { Contacts, Holder } from "../membership/contacts.ts";
import { TIME_ERROR_MS, type Horizons } from "./horizons.ts";

export interface RemovalProofDeps {
  readonly store: Store;
  readonly contacts: Contacts;
  readonly horizons: Horizons;
  readonly peers: { mayHold(id: string): boolean };
  readonly nextExchange: () => number;
  readonly timeoutMs: number;
}

/** A peer's answers count only together, because what it says of the time applies to all keys of the round. */
interface Asked extends Holder {
  readonly unanswered: Set<number>;
  readonly answers: RemovalAnswer[];
}

interface Round {
  /** The peers that have not answered every question yet, by address. */
  readonly pending: Map<string, Asked>;
  readonly deadlineMs: number;
  /** What the answers say about each node, by id. */
  readonly told: Map<string, HolderTimes>;
  /** The keys of which a peer holds other writes than this node. The value says whether some are new here. */
  readonly differing: Map<EntryKey, boolean>;
}

export class RemovalProof {
  readonly #deps: RemovalProofDeps;
  /** The ids of the peers that are up, and have failed to answer. */
  readonly #silent = new Set<string>();
  #round: Round = { pending: new Map(), deadlineMs: 0, told: new Map(), differing: new Map() };

  constructor(deps: RemovalProofDeps) {
    this.#deps = deps;
  }

  get isWaiting(): boolean {
    return this.#round.pending.size > 0;
  }

  /** With one history, the primary has every write. */
  get holders(): Holder[] {
    const { store, contacts, peers } = this.#deps;
    return store.history === undefined ? contacts.holders.filter(({ id }) => peers.mayHold(id)) : [];
  }

  /** The times of the nodes that would not answer a question now. They tell for which keys it is worth asking. */
  get absent(): HolderTimes[] {
    const asked = new Set(this.holders.flatMap((holder) => (this.#isAsked(holder) ? holder.id : [])));
    return this.proven.filter(({ id }) => !asked.has(id));
  }

  /** The times of all nodes after the last round, including those that only the peers know. */
  get proven(): HolderTimes[] {
    const { holders } = this;
    const known = new Set(holders.map(({ id }) => id));
    const others = [...this.#round.told.values()].filter(({ id }) => !known.has(id) && !this.#deps.contacts.isGone(id));
    return [...holders.map((holder) => this.#timesOf(holder)), ...others];
  }

  /** The times that this node knows without asking. Unlike the answers, they hold for every key. */
  get known(): HolderTimes[] {
    return this.holders.map(({ id, name, contactMs }) => ({ id, name, contactMs, horizonMs: this.#deps.horizons.of(id) }));
  }

  /** The earliest horizon of the nodes that would be asked; 0 if there are none. */
  get askedHorizonMs(): number {
    const horizons = this.holders.filter((holder) => this.#isAsked(holder)).map(({ id }) => this.#deps.horizons.of(id));
    return horizons.length === 0 ? 0 : Math.min(...horizons);
  }

  isProven(lifetime: Lifetime): boolean {
    return whoMayHold(this.known, lifetime) === undefined;
  }

  hasUnseenWrites(key: EntryKey): boolean {
    return this.#round.differing.get(key) === true;
  }

  differs(key: EntryKey): boolean {
    return this.#round.differing.has(key);
  }

  /** Whether the last round has ended so early that one of twice the size would end in time too. */
  hasTimeToSpare({ monotonicMs }: Now): boolean {
    return this.#round.deadlineMs - monotonicMs > this.#deps.timeoutMs / 2;
  }

  /** Starts a round with one question for each list of keys. It ends when `isWaiting` is false. */
  ask(lists: readonly (readonly EntryKey[])[], { monotonicMs }: Now): Output[] {
    const { store, nextExchange, timeoutMs } = this.#deps;
    const asked = this.holders.filter((holder) => this.#isAsked(holder));
    const pending = new Map(
      asked.map((holder): [string, Asked] => [holder.member!.address, { ...holder, unanswered: new Set(), answers: [] }]),
    );
    this.#round = { pending, deadlineMs: monotonicMs + timeoutMs, told: new Map(), differing: new Map() };
    const outputs: Output[] = [];
    for (const keys of asked.length === 0 ? [] : lists) {
      const extras = { removalQuestion: new Map(keys.map((key) => [key, hashOf(store, key)])) };
      for (const [to, { unanswered }] of pending) {
        const exchange = nextExchange();
        unanswered.add(exchange);
        outputs.push({ type: "send", to, message: { kind: "read-request", key: NO_KEY, held: [], extras, exchange } });
      }
    }
    return outputs;
  }

  answer(exchange: number, question: RemovalQuestion, sender: string | undefined, { wallMs }: Now): Output[] {
    const { store, horizons } = this.#deps;
    const differing = new Map<EntryKey, readonly Dot[]>();
    let dotsLeft = ANSWER_DOTS_MAX;
    for (const [key, hash] of question) {
      // The hash does not cover what renewals hide.
      const vector = hash === hashOf(store, key) && !store.collections.isRenewed(key) ? [] : vectorOf(store, key);
      if (vector.length === 0) continue;
      dotsLeft -= vector.length;
      differing.set(key, dotsLeft < 0 ? [] : vector);
    }
    const others = this.holders.filter(({ id }) => id !== "" && id !== sender);
    const holders = others.map(({ id, name, contactMs }) => ({ id, name, contactMs, horizonMs: horizons.of(id) }));
    const extras = { removalAnswer: { atMs: wallMs, differing, holders } };
    return [{ type: "reply", message: { kind: "read-answer", exchange, entry: store.wireEntry(NO_KEY, []), extras } }];
  }

  /** Returns false if the answer is not to this round. */
  onAnswer(from: string, { exchange, extras }: ReadAnswer, now: Now): boolean {
    const asked = this.#round.pending.get(from);
    if (asked?.unanswered.delete(exchange) !== true) return false;
    if (extras?.removalAnswer === undefined) this.onPeerFailed(from);
    else asked.answers.push(extras.removalAnswer);
    if (asked.unanswered.size === 0 && this.#round.pending.has(from)) this.#record(from, asked, now);
    return true;
  }

  onPeerFailed(peer: string): void {
    const asked = this.#round.pending.get(peer);
    if (asked !== undefined) this.#silent.add(asked.id);
    this.#round.pending.delete(peer);
  }

  onTick({ monotonicMs }: Now): void {
    if (monotonicMs >= this.#round.deadlineMs) for (const peer of this.#round.pending.keys()) this.onPeerFailed(peer);
  }

  askSilentAgain(): void {
    this.#silent.clear();
  }

  #isAsked({ id, member }: Holder): boolean {
    return member?.isUp === true && !this.#silent.has(id);
  }

  #record(from: string, { id, name, answers }: Asked, { wallMs }: Now): void {
    const { pending, told, differing } = this.#round;
    const { context } = this.#deps.store;
    pending.delete(from);
    const isNew = ({ incarnation, counter }: Dot): boolean => context.contiguous(incarnation) < counter;
    for (const [key, vector] of answers.flatMap((answer) => [...answer.differing]))
      differing.set(key, this.hasUnseenWrites(key) || vector.length === 0 || vector.some(isNew));
    const sender = { id, name, contactMs: wallMs, horizonMs: Math.min(wallMs, ...answers.map(({ atMs }) => atMs)) - TIME_ERROR_MS };
    const horizonsOf = (other: string) => answers.map(({ holders }) => holders.find((one) => one.id === other)?.horizonMs ?? 0);
    const others = answers.flatMap(({ holders }) => holders.map((one) => ({ ...one, horizonMs: Math.min(...horizonsOf(one.id)) })));
    for (const times of [sender, ...others]) told.set(times.id, latestOf(times, told.get(times.id)));
  }

  #timesOf({ id, name, contactMs }: Holder): HolderTimes {
    return latestOf({ id, name, contactMs, horizonMs: this.#deps.horizons.of(id) }, this.#round.told.get(id));
  }
}

const NO_KEY = `${MEMBERS}000`;

/** The first of these nodes that may hold an unseen write to a key with this lifetime. */
export function whoMayHold(holders: readonly HolderTimes[], { beganMs, endedMs }: Lifetime): HolderTimes | undefined {
  // A creation after the end was stamped by a wrong clock, and says nothing.
  const createdMs = isFarAhead({ ms: beganMs, tick: 0 }, endedMs) ? 0 : beganMs;
  return holders.find(({ contactMs, horizonMs }) => horizonMs < endedMs && createdMs <= contactMs + STAMP_AHEAD_MAX_MS);
}

function latestOf(times: HolderTimes, other = times): HolderTimes {
  return { ...times, contactMs: Math.max(times.contactMs, other.contactMs), horizonMs: Math.max(times.horizonMs, other.horizonMs) };
}

function hashOf(store: Store, key: EntryKey): string {
  return hashOfDots(store.options.digestKey, store.collections.summaryOf(key)?.sum ?? "", dotsOf(store.read(key)));
}

/** Covers the dots of the members, the deadline and the key's own values. */
function vectorOf(store: Store, key: EntryKey): Dot[] {
  const { writers = [], renewed } = store.collections.summaryOf(key) ?? {};
  const shown = [...Array.from(writers, ([incarnation, { highest }]) => ({ incarnation, counter: highest })), ...dotsOf(store.read(key))];
  const hidden = renewed && store.collections.hiddenOf(key);
  if (hidden === undefined) return shown;
  const last = Array.from(hidden.incarnations(), (incarnation) => ({ incarnation, counter: hidden.highest(incarnation) }));
  return [...shown, ...last, ...dotsOf(store.read(deadlineKey(key)))];
}

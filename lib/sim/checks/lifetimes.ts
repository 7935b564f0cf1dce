/**
 * Whether values live as long as their writers gave them, by the world's own time, which no node ever sees.
 *
 * A node that comes back with a wrong clock and nothing else to go by cannot know better before it has met one that does. Until then nothing is held
 * against it: neither what it shows and hides, nor how long what it takes is to live. That it removes nothing is held against it all the same.
 */
import type { Sibling } from "../../core/data/entry.ts";
import type { Coverage } from "../coverage.ts";
import type { Events } from "../events.ts";
import type { Ledger } from "./ledger.ts";
import type { Plan } from "../plan.ts";

/** What is needed of the world. */
interface Surroundings {
  readonly plan: Plan;
  readonly events: Events;
  readonly coverage: Coverage;
  readonly ledger: Ledger;
  fail(check: string, detail: string): void;
}

/** How far apart nodes may be that agree, and a value's share by which the time of all may be slow or fast. */
const [ERROR_MS, ERROR_SHARE] = [1_500, 0.02];

/** Faults that make a message late, or its reader: nobody can tell by it what time it is, to more than half of that. */
const SLOW = new Set(["delay", "reorder", "pause", "slow-disk"]);
const SLOW_ERROR_MS = 16_000;

interface Lifetime {
  readonly endsMs: number;
  readonly ttlMs: number;
}

export class Lifetimes {
  readonly #world: Surroundings;
  readonly #errorMs: number;
  /** By the time at which a value is to expire, as nodes have it: a merge keeps one of those that were given. */
  readonly #lives = new Map<number, Lifetime>();
  /** Nodes that cannot know what time it is. */
  readonly #lost = new Set<string>();
  /** Nodes that do not merely guess by their own clock. */
  readonly #sure = new Set<string>();
  /** Such nodes have met nobody who was sure, and may agree on what is wrong: nobody can know better from then on. */
  #isUnknowable = false;

  constructor(world: Surroundings) {
    this.#world = world;
    const { faults, settings } = world.plan;
    this.#errorMs = ERROR_MS + settings.linkMs + settings.diskMs + (faults.some(({ kind }) => SLOW.has(kind)) ? SLOW_ERROR_MS : 0);
  }

  /** A life of the node begins. `isLost`: it has only its clock to go by, which is wrong. */
  start(node: string, isLost: boolean): void {
    this.#sure.delete(node);
    if (!isLost) return;
    this.#lost.add(node);
    this.#world.coverage.count("time-lost");
  }

  /** It has heard those that are up since it started. */
  meet(node: string, isGuessing: boolean, members: readonly { readonly name: string; readonly isUp: boolean }[]): void {
    const peers = members.filter(({ isUp }) => isUp).map(({ name }) => name);
    const isNewlySure = !isGuessing && !this.#sure.has(node);
    if (isNewlySure) this.#sure.add(node);
    // The first to be sure have agreed on the guess of one of them.
    const isFirst = isNewlySure && !peers.some((peer) => this.#sure.has(peer));
    if (isFirst && [node, ...peers].some((one) => this.#lost.has(one))) this.#isUnknowable = true;
    // Who still guesses may have taken over a wrong guess.
    if (isGuessing && peers.some((peer) => this.#lost.has(peer))) this.#lost.add(node);
    // Who still guesses has learned nothing, whomever it has met.
    if (!this.#lost.has(node) || peers.length === 0 || isGuessing) return;
    if (peers.every((peer) => this.#lost.has(peer))) return void (this.#isUnknowable = true);
    this.#lost.delete(node);
    this.#world.coverage.count("time-learned");
  }

  /** A node has written a value, or given it another time. `nowMs`: by its own time. */
  issue(node: string, { expiresAtMs }: Sibling, nowMs: number): void {
    if (expiresAtMs === 0 || this.#lost.has(node)) return;
    const ttlMs = expiresAtMs - nowMs;
    this.#lives.set(expiresAtMs, { endsMs: this.#world.events.nowMs + ttlMs, ttlMs });
  }

  checkSwept(node: string, sibling: Sibling): void {
    this.#check(node, sibling, "removed-too-soon");
  }

  /** A reader was shown the value, or was not because it had expired. */
  checkRead(node: string, sibling: Sibling, isShown: boolean): void {
    if (!this.#lost.has(node)) this.#check(node, sibling, isShown ? "shown-too-long" : "hidden-too-soon");
  }

  #check(node: string, sibling: Sibling, check: "removed-too-soon" | "hidden-too-soon" | "shown-too-long"): void {
    const life = this.#lives.get(sibling.expiresAtMs);
    if (life === undefined || this.#isUnknowable) return;
    const leftMs = life.endsMs - this.#world.events.nowMs;
    const wrongMs = check === "shown-too-long" ? -leftMs : leftMs;
    this.#world.coverage.count(check === "shown-too-long" ? "lived" : "ended");
    if (wrongMs > this.#errorMs + ERROR_SHARE * life.ttlMs)
      this.#world.fail(check, `at ${node}: ${this.#world.ledger.label(sibling.dot)}, by ${Math.round(wrongMs)} ms`);
  }
}

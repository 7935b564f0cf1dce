/**
 * Reads a peer's dots in pages, at a few bytes each: its context if that has too many gaps for one message, and its live dots if the nodes
 * differ too much for a sketch.
 *
 * Each page describes another moment, so the result proves nothing. The context counts once its hash matches the peer's summary, and the
 * differences count once the verification has passed (PROTOCOL.md).
 */
import { Context } from "../../core/data/context.ts";
import { compareDots, COUNTER_MAX, dotOfKey, type Dot } from "../../core/data/dot.ts";
import { dotAtEnd, INDEX, indexAt, prefixEnd } from "../../core/data/layout.ts";
import type { Steps } from "../../core/steps.ts";
import { checkJoinCapacity } from "../../core/store/capacity.ts";
import type { Store } from "../../core/store/store.ts";
import type { DotsPage, DotsRequest } from "../../core/wire/dots-page.ts";
import { PeerFault } from "../../core/wire/fault.ts";
import type { Differences } from "./decoding.ts";

/** What a faulty peer can make this node hold: about 200 MB. A store of 30 million keys stays below it. */
const RANGES_MAX = 1 << 26;

/** Index rows of one step: about two milliseconds. */
const STEP_ROWS = 2_048;

const FIRST_DOT: Dot = { incarnation: "\0".repeat(8), counter: 1 };

/** The responder's side. A page has at most `max` ranges of the context, and at most `max` live dots. */
export function dotsPageOf(store: Store, { from, withLive }: DotsRequest, max: number): DotsPage {
  const live = withLive ? liveDotsIn(store, from, undefined, max + 1) : [];
  const { seen, next } = contextBetween(store.context, from, live[max], max);
  return { seen, live: Context.of(live.filter((dot) => next === undefined || compareDots(dot, next) < 0)), next };
}

/** `end` is exclusive. The part ends earlier if it would have more than `rangesMax` ranges. */
function contextBetween(context: Context, from: Dot, end: Dot | undefined, rangesMax: number): Pick<DotsPage, "seen" | "next"> {
  const seen = new Context();
  for (const incarnation of [...context.incarnations()].sort()) {
    if (incarnation < from.incarnation) continue;
    if (end !== undefined && incarnation > end.incarnation) break;
    const first = incarnation === from.incarnation ? from.counter : 1;
    const last = incarnation === end?.incarnation ? end.counter - 1 : COUNTER_MAX;
    const room = rangesMax - seen.rangeCount;
    const ranges = context.rangesWithin(incarnation, first, last, room + 1);
    const [counter] = ranges.splice(2 * room);
    seen.adopt(incarnation, ranges);
    if (counter !== undefined) return { seen, next: { incarnation, counter } };
  }
  return { seen, next: end };
}

/** `end` is exclusive. */
function liveDotsIn({ reader }: Store, from: Dot, end: Dot | undefined, limit: number): Dot[] {
  const to = end === undefined ? prefixEnd(INDEX) : indexAt(end.incarnation, end.counter);
  const dots: Dot[] = [];
  for (let at = indexAt(from.incarnation, from.counter); dots.length < limit;) {
    const { rows, more } = reader.range(at, to, Math.min(STEP_ROWS, limit - dots.length));
    for (const { key } of rows) dots.push(dotOfKey(dotAtEnd(key)));
    if (!more) break;
    at = `${rows.at(-1)!.key}\0`;
  }
  return dots;
}

/** The initiator's side. */
export class DotPages implements Differences {
  /** The union of the pages' contexts. */
  readonly context = new Context();
  readonly drops = new Context();
  readonly news = new Context();
  readonly onlyTheirs = new Context();
  /** The peer holds these, and this node has not seen them. */
  readonly missing = new Context();
  readonly withLive: boolean;
  readonly #store: Store;
  #next: Dot | undefined = FIRST_DOT;
  #comparison: Steps<void> | undefined;
  #ranges = 0;

  constructor(store: Store, withLive: boolean) {
    this.#store = store;
    this.withLive = withLive;
  }

  /** A page is being compared with this node's index. The caller should call `step`. */
  get isBusy(): boolean {
    return this.#comparison !== undefined;
  }

  /** Undefined once the last page has arrived. */
  get request(): DotsRequest | undefined {
    return this.#next && { from: this.#next, withLive: this.withLive };
  }

  /** Throws PeerFault. */
  onPage(page: DotsPage): void {
    const from = this.#next!;
    if (page.next !== undefined && (page.seen.isEmpty || compareDots(page.next, from) <= 0))
      throw new PeerFault("no-progress", "its pages of dots announce more but make no progress");
    this.#ranges += page.seen.rangeCount + page.live.rangeCount;
    if (this.#ranges > RANGES_MAX) throw new PeerFault("context", `its pages of dots hold over ${RANGES_MAX} ranges`);
    checkJoinCapacity(this.context, page.seen);
    if (!page.seen.covers(page.live)) throw new PeerFault("context", "it lists a value whose write it has not seen");
    this.context.join(page.seen);
    this.#next = page.next;
    if (this.withLive) this.#comparison = this.#compare(from, page);
  }

  step(): void {
    if (this.#comparison!.next().done === true) this.#comparison = undefined;
  }

  *#compare(from: Dot, { seen, live, next }: DotsPage): Steps<void> {
    // A dot that arrives during the scan must not count as deleted here.
    const missing = live.minus(this.#store.context);
    const shared = new Context();
    for (let at: Dot | undefined = from; at !== undefined;) {
      const mine = liveDotsIn(this.#store, at, next, STEP_ROWS + 1);
      [at] = mine.splice(STEP_ROWS);
      for (const dot of mine) {
        if (live.has(dot)) shared.add(dot);
        else if (seen.has(dot)) this.drops.add(dot);
        else this.news.add(dot);
      }
      if (at !== undefined) yield;
    }
    this.missing.join(missing);
    this.onlyTheirs.join(live.minus(missing).minus(shared));
  }
}

/**
 * Checks what the clients of a primary are told, as long as it has voters or one failure happens at a time.
 *
 *   a number   is given once, and is above every number that was given or read before the request began
 *   a pair     of keys is written by one transaction. A read shows both from the same one, and none that a later one had replaced
 *
 * A write without an answer may take effect at any later time.
 */
import type { Excuse } from "../excuses.ts";
import type { World } from "../world/world.ts";

export interface PairWrite {
  /** Undefined for a deletion. */
  readonly value: string | undefined;
  readonly began: number;
  /** When a client first knew that it had taken effect. */
  settled: number;
  isAnswered: boolean;
  /** Why a repair or a merge may have brought only a part of it by now, if it is unanswered. Both go key by key. */
  readonly whyInPart: () => Excuse | undefined;
}

export class History {
  readonly #world: World;
  /** Orders the beginnings and the ends of requests. */
  #time = 0;
  readonly #given = new Set<number>();
  #highest = 0;
  readonly #writes: PairWrite[] = [{ value: undefined, began: 0, settled: 0.5, isAnswered: true, whyInPart: () => undefined }];
  /** When the latest of the settled writes began. It has replaced all that were settled by then. */
  #replacedBefore = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Returns the check of the reply. */
  beginNumber(isIncrement: boolean): (number: number) => void {
    const least = this.#highest + Number(isIncrement);
    return (number) => {
      if (isIncrement && this.#given.has(number)) this.#world.fail("number-given-twice", `${number} was given before`);
      if (number < least) this.#world.fail("number-went-back", `a reply says ${number}, and an earlier one ${least - Number(isIncrement)}`);
      if (isIncrement) this.#given.add(number);
      this.#highest = Math.max(this.#highest, number);
    };
  }

  /** Returns the function to call when the write is acknowledged. */
  beginWrite(value: string | undefined, whyInPart: PairWrite["whyInPart"]): () => void {
    const write: PairWrite = { value, began: ++this.#time, settled: Infinity, isAnswered: false, whyInPart };
    this.#writes.push(write);
    return () => {
      write.isAnswered = true;
      this.#settle(write);
    };
  }

  /** Returns the check of the reply. */
  beginRead(): (values: readonly (string | undefined)[]) => void {
    const replacedBefore = this.#replacedBefore;
    return (values) => {
      const sources = values.map((value) => this.#writes.filter((write) => write.value === value && write.settled > replacedBefore));
      if (sources.some(({ length }) => length === 0))
        return this.#world.fail("stale-read", `a read shows ${values.join(" and ")}, which an acknowledged write had replaced`);
      const excuses = sources.flat().map((write) => (write.isAnswered ? undefined : write.whyInPart()));
      const isJudged = this.#world.shares.judges("half-a-transaction", excuses.find(Boolean));
      if (values[0] === values[1]) return values[0] === undefined ? undefined : this.#settle(sources[0]![0]!);
      if (isJudged) this.#world.fail("half-a-transaction", `a read shows ${values[0]} and ${values[1]}`);
    };
  }

  #settle(write: PairWrite): void {
    write.settled = Math.min(write.settled, ++this.#time);
    this.#replacedBefore = Math.max(this.#replacedBefore, write.began);
  }
}

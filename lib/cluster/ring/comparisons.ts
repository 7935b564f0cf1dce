/** An operator's comparison with a peer (repair/comparer.ts): compares the shared partitions one after the other, and adds up the results. */
import type { Output } from "../../core/interface/output.ts";
import type { Comparison, DifferingKeys, SideGain } from "../../core/interface/status.ts";
import type { Now } from "../../core/ports.ts";
import type { Copies, RingCopy } from "./copies.ts";
import { isReady, type RingPeer } from "./peers.ts";

const KEYS_MAX = 100;

interface Run {
  readonly ticket: number;
  readonly left: RingCopy[];
  sum: Comparison;
  problem?: string;
  isWaiting: boolean;
}

export class Comparisons {
  readonly #copies: Copies;
  #run: Run | undefined;

  constructor(copies: Copies) {
    this.#copies = copies;
  }

  begin(address: string, peer: RingPeer | undefined, ticket: number): Output[] {
    if (this.#run !== undefined)
      return [compared(address, ticket, `a comparison with ${this.#run.sum.peer} is under way; try again in a moment`)];
    if (peer === undefined) return [compared(address, ticket, "it is not part of this ring")];
    const left = this.#copies.all.filter((copy) => this.#copies.stateOf(copy) === "ready" && isReady(peer, copy.partition));
    this.#run = { ticket, left, sum: { peer: address, ...EQUAL }, isWaiting: false };
    return [];
  }

  /** The result for one partition, or why there is none. */
  onCompared(result: Comparison | string): void {
    const run = this.#run!;
    run.isWaiting = false;
    if (typeof result === "string") run.problem = result;
    else run.sum = added(run.sum, result);
  }

  /** Goes on to the next partition, unless one is being compared. */
  proceed(now: Now): Output[] {
    const outputs: Output[] = [];
    for (let run = this.#run; run !== undefined && !run.isWaiting; run = this.#run) {
      const { ticket, sum, problem } = run;
      const copy = problem === undefined ? run.left.shift() : undefined;
      if (copy === undefined) {
        this.#run = undefined;
        outputs.push(compared(sum.peer, ticket, problem ?? sum));
      } else if (this.#copies.isOpen(copy)) {
        run.isWaiting = true;
        outputs.push(...this.#copies.run(copy, now, () => copy.comparer.start(sum.peer, ticket, now)));
      }
    }
    return outputs;
  }
}

const NO_GAIN = { receives: 0, removes: 0 };
const NO_KEYS = { receives: [], removes: [] };

const EQUAL: Omit<Comparison, "peer"> = {
  ...{ atLeast: 0, atMost: 0, sides: { here: NO_GAIN, peer: NO_GAIN }, keys: { here: NO_KEYS, peer: NO_KEYS } },
  ...{ requests: 0, bytesIn: 0, bytesOut: 0, tookMs: 0 },
};

function compared(peer: string, ticket: number, comparison: Comparison | string): Output {
  return { type: "event", event: { kind: "compared", peer, ticket, comparison } };
}

function added(a: Comparison, b: Comparison): Comparison {
  return {
    peer: a.peer,
    atLeast: a.atLeast + b.atLeast,
    atMost: a.atMost === undefined || b.atMost === undefined ? undefined : a.atMost + b.atMost,
    sides: a.sides && b.sides && { here: addedGains(a.sides.here, b.sides.here), peer: addedGains(a.sides.peer, b.sides.peer) },
    keys: a.keys && b.keys && { here: addedKeys(a.keys.here, b.keys.here), peer: addedKeys(a.keys.peer, b.keys.peer) },
    requests: a.requests + b.requests,
    bytesIn: a.bytesIn + b.bytesIn,
    bytesOut: a.bytesOut + b.bytesOut,
    tookMs: a.tookMs + b.tookMs,
  };
}

function addedGains(a: SideGain, b: SideGain): SideGain {
  return { receives: a.receives + b.receives, removes: a.removes + b.removes };
}

function addedKeys(a: DifferingKeys["here"], b: DifferingKeys["here"]): DifferingKeys["here"] {
  return { receives: [...a.receives, ...b.receives].slice(0, KEYS_MAX), removes: [...a.removes, ...b.removes].slice(0, KEYS_MAX) };
}

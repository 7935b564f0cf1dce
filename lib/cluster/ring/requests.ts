/**
 * Passes client requests to the copies. Only a `ready` copy serves them.
 *
 * A write may span several partitions of this node. All its operations are validated before the first is applied, and they share a batch,
 * so it is atomic here. Each partition then replicates its part to its own holders.
 */
import type { EntryKey } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Output, WriteResult } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { resultOf, STEP, type Pause, type Steps } from "../../core/steps.ts";
import type { Input, Operation } from "../replica/input.ts";
import { checkOperations, rejectClient } from "../replica/operations.ts";
import { applyWrite, checkQuorum, write, type Validated, type WriteInput } from "../replica/write.ts";
import type { Copies, RingCopy } from "./copies.ts";

type Answer = Extract<Output, { readonly type: "answer-client" }>;

interface Part {
  readonly operations: Operation[];
  /** The position of each operation in the request. */
  readonly positions: number[];
}

interface SplitWrite {
  /** The parts that have not been answered yet. */
  readonly left: Map<RingCopy, Part>;
  readonly dots: NonNullable<WriteResult["dots"]>[number][];
  copies: number;
  error: ConcordError | undefined;
}

export class Requests {
  readonly #copies: Copies;
  /** By ticket. */
  readonly #split = new Map<number, SplitWrite>();

  constructor(copies: Copies) {
    this.#copies = copies;
  }

  read(input: Extract<Input, { readonly type: "read" | "holders" }>, now: Now): Output[] {
    const copy = this.#servingCopyOf(input.key);
    return copy === undefined ? this.#elsewhere(input.ticket, input.key) : this.#copies.run(copy, now, () => copy.reads.begin(input, now));
  }

  *write(input: WriteInput, now: Now): Steps<Output[]> {
    const { ticket, operations } = input;
    if (operations.length === 0) return [{ type: "answer-client", ticket, result: { ok: true, dots: [], copies: 1 } }];
    if (operations.length > 1) return yield* this.#writeSeveral(input, now);
    const { key } = operations[0]!;
    const copy = this.#servingCopyOf(key);
    if (copy === undefined) return this.#elsewhere(ticket, key);
    return yield* this.#within(copy, now, write(copy, input, now));
  }

  /** Returns the reply to the client; undefined while other parts of its write still wait for their quorums. */
  onAnswer(copy: RingCopy, answer: Answer): Answer | undefined {
    const { ticket, result } = answer;
    const split = this.#split.size === 0 ? undefined : this.#split.get(ticket);
    if (split === undefined) return answer;
    const { positions } = split.left.get(copy)!;
    split.left.delete(copy);
    for (const [at, dots] of (result.dots ?? []).entries()) split.dots[positions[at]!] = dots;
    // A part that changed nothing needs no copies.
    if (!result.ok || result.dots.some((dots) => dots !== undefined)) split.copies = Math.min(split.copies, result.copies);
    if (!result.ok) split.error ??= result.error;
    if (split.left.size > 0) return undefined;
    this.#split.delete(ticket);
    const { dots, error } = split;
    const copies = split.copies === Infinity ? 1 : split.copies;
    return { ...answer, result: error === undefined ? { ok: true, dots, copies } : { ok: false, error, dots, copies } };
  }

  *#writeSeveral(input: WriteInput, now: Now): Steps<Output[]> {
    const { ticket, operations } = input;
    const parts = new Map<RingCopy, Part>();
    for (const [at, operation] of operations.entries()) {
      const copy = this.#servingCopyOf(operation.key);
      if (copy === undefined) return this.#elsewhere(ticket, operation.key);
      const part = parts.get(copy) ?? { operations: [], positions: [] };
      parts.set(copy, part);
      part.operations.push(operation);
      part.positions.push(at);
    }
    const isLarge = operations.length > STEP.items;
    const validated = new Map<RingCopy, Validated>();
    for (const [copy, part] of parts) {
      if (isLarge) yield;
      const checked = checkQuorum(copy, input) ?? (yield* checkOperations(copy.store, part.operations, now.wallMs));
      if (checked instanceof ConcordError) {
        if (checked.operation !== undefined) Object.assign(checked, { operation: part.positions[checked.operation] });
        return this.#copies.run(copy, now, () => rejectClient(ticket, checked));
      }
      validated.set(copy, checked);
    }
    this.#split.set(ticket, { left: new Map(parts), dots: operations.map(() => undefined), copies: Infinity, error: undefined });
    const outputs: Output[][] = [];
    for (const [copy, part] of parts) {
      outputs.push(yield* this.#within(copy, now, applyWrite(copy, { ...input, operations: part.operations }, validated.get(copy), now)));
      if (isLarge) yield;
    }
    return outputs.flat();
  }

  /** Runs each step as work of the copy. A damaged record ends the steps. */
  *#within(copy: RingCopy, now: Now, steps: Steps<Output[]>): Steps<Output[]> {
    for (let outputs: Output[] = []; ; yield) {
      let step: IteratorResult<Pause, Output[]> | undefined;
      outputs = outputs.concat(this.#copies.run(copy, now, () => resultOf((step = steps.next())) ?? []));
      if (step?.done !== false) return outputs;
    }
  }

  #servingCopyOf(key: EntryKey): RingCopy | undefined {
    const { stores } = this.#copies;
    const partition = stores.partitionOf(key);
    return stores.stateOf(partition) === "ready" ? this.#copies.get(partition) : undefined;
  }

  #elsewhere(ticket: number, key: EntryKey): Output[] {
    return rejectClient(
      ticket,
      new ConcordError("elsewhere", `this node does not serve partition ${this.#copies.stores.partitionOf(key)}`),
    );
  }
}

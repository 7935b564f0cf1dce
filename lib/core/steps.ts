/** Long work as a generator that yields wherever it may pause. Its caller decides what else may run meanwhile. */
export type Steps<T> = Generator<Pause, T, void>;

/** `remembered`: the work so far is not lost if the caller starts again, as when the storage remembers what it has counted. */
export type Pause = "remembered" | void;

/** Writing this many members takes about 15 ms, and reading them 5 ms. Only tests change it, to pause everywhere. */
export const STEP = { items: 512 };

/** Whether work should yield before the item at this index. */
export function isNewStep(index: number): boolean {
  return index > 0 && index % STEP.items === 0;
}

/** Reading this many bytes takes about as long as finding an item. */
const ITEM_BYTES = 8_192;

/** For work whose items differ in size, or are spread over nested loops. */
export class Effort {
  #items = 0;

  /** Counts one item. Returns whether the work should yield now. */
  spend(bytes = 0): boolean {
    this.#items += 1 + bytes / ITEM_BYTES;
    if (this.#items < STEP.items) return false;
    this.#items = 0;
    return true;
  }
}

/** The first `count` results of `map` that are not undefined. */
export function* collect<T, R>(items: Iterable<T>, map: (item: T, index: number) => R | undefined, count = Infinity): Steps<R[]> {
  const results: R[] = [];
  if (count <= 0) return results;
  let index = 0;
  for (const item of items) {
    if (isNewStep(index)) yield;
    const result = map(item, index++);
    if (result !== undefined && results.push(result) >= count) break;
  }
  return results;
}

/** A stable merge sort. */
export function* sortInSteps<T>(items: readonly T[], compare: (a: T, b: T) => number): Steps<T[]> {
  if (items.length <= STEP.items) return items.toSorted(compare);
  const left = yield* sortInSteps(items.slice(0, items.length >> 1), compare);
  const right = yield* sortInSteps(items.slice(items.length >> 1), compare);
  let l = 0;
  let r = 0;
  return yield* collect(items, () =>
    r === right.length || (l < left.length && compare(left[l]!, right[r]!) <= 0) ? left[l++] : right[r++],
  );
}

/** Undefined while the work goes on. */
export function resultOf<T>(step: IteratorResult<Pause, T>): T | undefined {
  return step.done === true ? step.value : undefined;
}

/** Work that needs no step. */
export function* finished<T>(result: T): Steps<T> {
  return result;
}

export function atOnce<T>(steps: Steps<T>): T {
  for (let step = steps.next(); ; step = steps.next()) if (step.done === true) return step.value;
}

/** Awaits `pause` between the steps. Work of a single step needs no promise. */
export function withPauses<T>(steps: Steps<T>, pause: (last: Pause) => Promise<void> | undefined): T | Promise<T> {
  const first = steps.next();
  return first.done === true ? first.value : resume(steps, first.value, pause);
}

/** Runs each step after the first as a separate task. `defer`: setImmediate. */
export async function runDeferred<T>(steps: Steps<T>, defer: (task: () => void) => void): Promise<T> {
  return withPauses(steps, () => new Promise((resolve) => defer(resolve)));
}

async function resume<T>(steps: Steps<T>, first: Pause, pause: (last: Pause) => Promise<void> | undefined): Promise<T> {
  for (let last = first; ;) {
    await pause(last);
    const step = steps.next();
    if (step.done === true) return step.value;
    last = step.value;
  }
}

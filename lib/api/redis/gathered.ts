/**
 * Plain writes of all clients that come in one round of the event loop, handed to the node together: what a request costs beside its writes is then paid
 * once for fifty of them. Each is stored or refused by itself all the same.
 */
import type { KvOperation, SeparateWrites } from "../../core/interface/kv.ts";

/** Writes of one client that came one after the other. */
export interface Run {
  /** How many there are. */
  count: number;
  /** Why they were refused, each in its place; undefined for one that was not. */
  refusals: readonly unknown[] | undefined;
  /** All of them are durable or refused. */
  isDone: boolean;
  readonly onDone: () => void;
}

export interface GatheredWrites {
  /** `last`: the client's run that this write may join, if nothing has come between. Returns the run that it is in. */
  add(operation: KvOperation, last: Run | undefined, onDone: () => void): Run;
  /** What was added is handed over now, because something else is about to be that came later. */
  send(): void;
}

/** More go with the next. */
const OPERATIONS_MAX = 1_000;
const VALUE_BYTES_MAX = 1024 * 1024;

interface Group {
  readonly operations: KvOperation[];
  /** In the order of their writes. */
  readonly runs: Run[];
  valueBytes: number;
}

/** `defer` runs something when the clients of this round have been read. */
export function createGatheredWrites(kv: SeparateWrites, defer: (run: () => void) => void = setImmediate): GatheredWrites {
  let open: Group | undefined;

  const begin = (): Group => {
    const group: Group = { operations: [], runs: [], valueBytes: 0 };
    defer(() => {
      if (open === group) send();
    });
    return group;
  };

  const send = (): void => {
    if (open === undefined) return;
    const { operations, runs } = open;
    open = undefined;
    kv.writeEach(operations).then(
      (refusals) => finish(runs, refusals),
      (error: unknown) => finish(runs, new Array<unknown>(operations.length).fill(error)),
    );
  };

  return {
    send,
    add(operation, last, onDone) {
      const group = (open ??= begin());
      let run = last;
      if (run === undefined || run !== group.runs[group.runs.length - 1]) {
        run = { count: 0, refusals: undefined, isDone: false, onDone };
        group.runs.push(run);
      }
      run.count++;
      group.operations.push(operation);
      group.valueBytes += operation.value?.length ?? 0;
      if (group.operations.length >= OPERATIONS_MAX || group.valueBytes >= VALUE_BYTES_MAX) send();
      return run;
    },
  };
}

/** `refusals`: undefined when there are none. */
function finish(runs: readonly Run[], refusals: readonly unknown[] | undefined): void {
  let at = 0;
  for (const run of runs) {
    run.refusals = refusals?.slice(at, at + run.count);
    at += run.count;
    run.isDone = true;
  }
  for (const { onDone } of runs) onDone();
}

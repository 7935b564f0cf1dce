/** The check of one serial order must reject each anomaly. */
import test from "ava";
import { CELLS, SerialOrder } from "../../lib/sim/primary/serial-order.ts";

type Write = (head: string, after: string | undefined, ...cells: number[]) => () => void;
type Read = (head: string | undefined, ...cells: (string | undefined)[]) => () => void;

/** Each call begins a request, and calling its result is the reply. */
function failuresOf(play: (write: Write, read: Read) => void): string[] {
  const failures: string[] = [];
  const order = new SerialOrder({ fail: (check) => void failures.push(check) });
  play(
    (head, after, ...cells) => order.beginWrite(head, after, new Map(cells.map((at) => [CELLS[at]!, head]))),
    (head, ...cells) => order.beginRead(head, Object.assign(Array<undefined>(CELLS.length), cells)),
  );
  return failures;
}

test("replies may overtake each other, and a transaction without a reply may take effect or not", (t) => {
  const failures = failuresOf((write, read) => {
    const slow = read(undefined);
    write("1", undefined, 0, 1);
    write("lost", "1", 2);
    write("2", "1", 1)();
    slow();
    read("2", "1", "2")();
  });
  t.deepEqual(failures, []);
});

test("half a transaction, and one that merges late, are mixed states", (t) => {
  const failures = failuresOf((write, read) => {
    write("late", undefined, 2);
    write("1", undefined, 0, 1)();
    read("1", "1")();
    read("1", "1", "1", "late")();
  });
  t.deepEqual(failures, ["mixed-state", "mixed-state"]);
});

test("two transactions that follow the same one cannot both be shown", (t) => {
  const failures = failuresOf((write, read) => {
    write("1", undefined, 0);
    write("2", undefined, 1)();
    read("1", "1")();
  });
  t.deepEqual(failures, ["forked-history"]);
});

test("a request must see what was shown before it began", (t) => {
  const failures = failuresOf((write, read) => {
    write("1", undefined, 0)();
    read(undefined)();
  });
  t.deepEqual(failures, ["stale-state"]);
});

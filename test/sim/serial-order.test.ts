/** The check of one serial order must reject each anomaly. */
import test from "ava";
import { CELLS, SerialOrder } from "../../lib/sim/primary/serial-order.ts";

/** The cells of `CELLS`, in order. */
const CELL_NAMES = ["a", "b", "c", "d", "e"] as const;
type Cell = (typeof CELL_NAMES)[number];

/** The head before any transaction. */
const START = undefined;

interface Request {
  /** The client gets the reply. Without this call the request stays unanswered. */
  readonly reply: () => void;
}

interface Client {
  /** Begins a transaction that has read the head `after`. It puts its name into the head, and into the cells that it `sets`. */
  readonly write: (name: string, what: { after: string | undefined; sets: readonly Cell[] }) => Request;
  /** Begins a read whose reply will show this head and these cells. The other cells are empty. */
  readonly read: (shown: { head: string | undefined } & Partial<Record<Cell, string>>) => Request;
}

/** The names of the checks that fail. */
function failuresOf(play: (client: Client) => void): string[] {
  const failures: string[] = [];
  const order = new SerialOrder({ fail: (check) => void failures.push(check) });
  play({
    write(name, { after, sets }) {
      const changes = new Map(sets.map((cell) => [CELLS[CELL_NAMES.indexOf(cell)]!, name]));
      return { reply: order.beginWrite(name, after, changes) };
    },
    read(shown) {
      const cells = CELL_NAMES.map((cell) => shown[cell]);
      return { reply: order.beginRead(shown.head, cells) };
    },
  });
  return failures;
}

test("replies may overtake each other, and a transaction without a reply may take effect or not", (t) => {
  const failures = failuresOf(({ write, read }) => {
    const slowRead = read({ head: START });
    write("first", { after: START, sets: ["a", "b"] });
    write("lost", { after: "first", sets: ["c"] });
    write("second", { after: "first", sets: ["b"] }).reply();
    slowRead.reply();
    read({ head: "second", a: "first", b: "second" }).reply();
  });
  t.deepEqual(failures, []);
});

test("half a transaction, and one that merges late, are mixed states", (t) => {
  const failures = failuresOf(({ write, read }) => {
    write("late", { after: START, sets: ["c"] });
    write("first", { after: START, sets: ["a", "b"] }).reply();
    read({ head: "first", a: "first" }).reply();
    read({ head: "first", a: "first", b: "first", c: "late" }).reply();
  });
  t.deepEqual(failures, ["mixed-state", "mixed-state"]);
});

test("two transactions that follow the same one cannot both be shown", (t) => {
  const failures = failuresOf(({ write, read }) => {
    write("left", { after: START, sets: ["a"] });
    write("right", { after: START, sets: ["b"] }).reply();
    read({ head: "left", a: "left" }).reply();
  });
  t.deepEqual(failures, ["forked-history"]);
});

test("a request must see what was shown before it began", (t) => {
  const failures = failuresOf(({ write, read }) => {
    write("first", { after: START, sets: ["a"] }).reply();
    read({ head: START }).reply();
  });
  t.deepEqual(failures, ["stale-state"]);
});

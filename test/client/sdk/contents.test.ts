/** Checks a mirror's contents against a model store, for any interleaving of listings, changes and reloads. */
import test from "ava";
import fc from "fast-check";
import { ClientError } from "../../../lib/client/sdk/connect.ts";
import { Contents, type Filling } from "../../../lib/client/sdk/live/mirror.ts";
import { holds } from "../../support/property.ts";

const KEYS = ["a", "b", "c", "d"];

const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("write" as const), key: fc.constantFrom(...KEYS), isDeletion: fc.boolean() }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("hear" as const) }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("read a key of the list" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("drop events and reload" as const) }) },
);

test("the mirror converges to the store, and is never emptied during a reload", (t) => {
  const run = fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
    const store = new Map<string, number>([["a", 0]]);
    const events: (readonly [string, number | undefined])[] = [];
    const contents = new Contents(100);
    const lists: { readonly filling: Filling; readonly left: string[] }[] = [];
    const begin = (): void => void lists.push({ filling: contents.fill(), left: [...KEYS] });
    const deliverEvent = (): void => {
      const [key, value] = events.shift() ?? [];
      if (key === undefined) return;
      if (value === undefined) contents.remove(key);
      else contents.put(key, value);
    };
    const readNext = (): void => {
      const [list] = lists;
      const key = list?.left.shift();
      if (list === undefined) return;
      if (key === undefined) {
        list.filling.finish();
        lists.shift();
      } else if (store.has(key) && !list.filling.add(key, store.get(key))) lists.shift();
    };
    begin();
    let count = 0;
    for (const one of steps) {
      const before = contents.shown.size;
      if (one.kind === "write") {
        count++;
        if (one.isDeletion) store.delete(one.key);
        else store.set(one.key, count);
        events.push([one.key, one.isDeletion ? undefined : count]);
      } else if (one.kind === "hear") deliverEvent();
      else if (one.kind === "read a key of the list") readNext();
      else {
        events.length = 0;
        begin();
        t.is(contents.shown.size, before, "a reload removes nothing until it completes");
      }
    }
    while (lists.length > 0) readNext();
    while (events.length > 0) deliverEvent();
    t.false(contents.isFilling);
    t.deepEqual([...contents.shown].sort(), [...store].sort());
  });
  holds(t, run, { numRuns: 2_000 });
});

test("keysMax is enforced for listed and for watched keys", (t) => {
  const tooMany = { instanceOf: ClientError, code: "too-large" };
  const contents = new Contents(2);
  const filling = contents.fill();
  filling.add("a", 1);
  filling.add("b", 1);
  t.throws(() => filling.add("c", 1), tooMany);
  contents.put("a", 1);
  contents.put("b", 1);
  contents.put("b", 2);
  t.throws(() => contents.put("c", 1), tooMany);
});

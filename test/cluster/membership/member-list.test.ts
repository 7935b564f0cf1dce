/** The list of members: equal on all nodes, in whatever order it travels, and nobody is gone who can still object. */
import test from "ava";
import fc from "fast-check";
import { decodeRemembered, encodeRemembered, type ToldMember } from "../../../lib/core/wire/member-gossip.ts";
import { Roll } from "../../../lib/cluster/membership/member-list.ts";
import { holds } from "../../support/property.ts";

const rollOf = (id: string, wallMs = 1): Roll =>
  new Roll(() => ({ id: id.padEnd(8), name: id, instance: `i${id}`.padEnd(8), address: `http://${id}` }), false, [], wallMs);
const has = (roll: Roll, id: string): string | undefined => roll.find(id.padEnd(8))?.belongs;

const anyRow: fc.Arbitrary<ToldMember> = fc.record({
  id: fc.constantFrom("a       ", "b       ", "c       "),
  name: fc.constantFrom("one", "two"),
  instance: fc.constantFrom("first---", "second--"),
  version: fc.nat(3),
  belongs: fc.constantFrom("here", "replaced", "forgotten", "left"),
  hasJoined: fc.boolean(),
  addresses: fc.constant([]),
});

test("whatever the order and however often: the same lists make the same members", (t) => {
  holds(
    t,
    fc.property(fc.array(anyRow, { maxLength: 12 }), fc.nat(), (rows, seed) => {
      // Of one version a node says one thing: what others claim of it is only that it has gone.
      const told = rows.map((row) => ({ ...row, name: `${row.id}${row.version}`, instance: "first---", hasJoined: false }));
      const shuffled = [...told, ...told]
        .map((row, at) => ({ row, at: (seed * (at + 7)) % 13 }))
        .sort((x, y) => x.at - y.at)
        .map(({ row }) => row);
      const [one, other] = [rollOf("z"), rollOf("z")];
      for (const row of told) one.merge([row], 5);
      for (const row of shuffled) other.merge([row], 5);
      return one.hash === other.hash && JSON.stringify(sorted(one)) === JSON.stringify(sorted(other));
    }),
  );
});

const sorted = (roll: Roll): readonly ToldMember[] => [...roll.list()].sort((x, y) => (x.id < y.id ? -1 : 1));

test("a member that is taken for gone objects, and is here again for everybody", (t) => {
  const [a, b] = [rollOf("a"), rollOf("b")];
  a.merge(b.list(), 2);
  t.true(a.forget("b       ", "forgotten", 3));
  t.is(has(a, "b"), "forgotten");
  b.merge(a.list(), 4);
  a.merge(b.list(), 5);
  t.is(has(a, "b"), "here");
  t.is(a.hash, b.hash);
});

test("who has left stays so until its next start", (t) => {
  const [a, b] = [rollOf("a"), rollOf("b", 10)];
  a.merge(b.list(), 2);
  b.leave();
  a.merge(b.list(), 3);
  b.merge([{ ...a.find("b       ")!, belongs: "here" }], 4);
  a.merge(b.list(), 5);
  t.is(has(a, "b"), "left");
  a.merge(rollOf("b", 1_000).list(), 6);
  t.is(has(a, "b"), "here");
});

test("who has gone is forgotten after a month", (t) => {
  const [a, b] = [rollOf("a"), rollOf("b")];
  a.merge(b.list(), 2);
  a.forget("b       ", "forgotten", 1_000);
  a.onTick(1_000 + 29 * 86_400_000);
  t.is(has(a, "b"), "forgotten");
  a.onTick(1_001 + 30 * 86_400_000);
  t.is(has(a, "b"), undefined);
});

test("what is kept for the next start is read back; anything else is nothing", (t) => {
  const a = rollOf("a");
  a.merge(rollOf("b").list(), 2);
  const kept = { cluster: { ids: ["\u0000\u00ff234567"], isAlone: true }, members: a.kept };
  t.deepEqual(decodeRemembered(encodeRemembered(kept)), kept);
  for (const text of ["", "{}", '{"cluster":{"ids":["x"]},"members":[]}', '{"cluster":{"ids":[]},"members":[{}]}'])
    t.is(decodeRemembered(text), undefined, text);
});

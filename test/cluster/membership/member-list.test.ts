/** The member list converges in any delivery order, and a running member can refute its removal. */
import test from "ava";
import * as fc from "fast-check";
import { decodeRemembered, encodeRemembered, type GossipMember } from "../../../lib/core/wire/member-gossip.ts";
import { MemberList } from "../../../lib/cluster/membership/member-list.ts";
import { holds } from "../../support/property.ts";

const memberListOf = (id: string, wallMs = 1): MemberList =>
  new MemberList(() => ({ id: id.padEnd(8), name: id, instance: `i${id}`.padEnd(8), address: `http://${id}` }), false, [], wallMs);
const has = (memberList: MemberList, id: string): string | undefined => memberList.find(id.padEnd(8))?.belongs;

const anyRow: fc.Arbitrary<GossipMember> = fc.record({
  id: fc.constantFrom("a       ", "b       ", "c       "),
  name: fc.constantFrom("one", "two"),
  instance: fc.constantFrom("first---", "second--"),
  version: fc.nat(3),
  belongs: fc.constantFrom("here", "replaced", "forgotten", "left"),
  hasJoined: fc.boolean(),
  addresses: fc.constant([]),
});

test("merging the same lists gives the same members, in any order and with repetitions", async (t) => {
  await holds(
    t,
    fc.property(fc.array(anyRow, { maxLength: 12 }), fc.nat(), (rows, seed) => {
      // A node issues one row per version. Other nodes can only mark that row as gone.
      const received = rows.map((row) => ({ ...row, name: `${row.id}${row.version}`, instance: "first---", hasJoined: false }));
      const shuffled = [...received, ...received]
        .map((row, at) => ({ row, at: (seed * (at + 7)) % 13 }))
        .sort((x, y) => x.at - y.at)
        .map(({ row }) => row);
      const [one, other] = [memberListOf("z"), memberListOf("z")];
      for (const row of received) one.merge([row], 5);
      for (const row of shuffled) other.merge([row], 5);
      return one.hash === other.hash && JSON.stringify(sorted(one)) === JSON.stringify(sorted(other));
    }),
  );
});

const sorted = (memberList: MemberList): readonly GossipMember[] => [...memberList.list()].sort((x, y) => (x.id < y.id ? -1 : 1));

test("a member that is marked as gone refutes it and is restored on all nodes", (t) => {
  const [a, b] = [memberListOf("a"), memberListOf("b")];
  a.merge(b.list(), 2);
  t.true(a.forget("b       ", "forgotten", 3));
  t.is(has(a, "b"), "forgotten");
  b.merge(a.list(), 4);
  a.merge(b.list(), 5);
  t.is(has(a, "b"), "here");
  t.is(a.hash, b.hash);
});

test("a member that has left stays out until it restarts", (t) => {
  const [a, b] = [memberListOf("a"), memberListOf("b", 10)];
  a.merge(b.list(), 2);
  b.leave();
  a.merge(b.list(), 3);
  b.merge([{ ...a.find("b       ")!, belongs: "here" }], 4);
  a.merge(b.list(), 5);
  t.is(has(a, "b"), "left");
  a.merge(memberListOf("b", 1_000).list(), 6);
  t.is(has(a, "b"), "here");
});

test("the row of a forgotten member outlasts those of any number of replaced ones, of which the oldest are dropped", (t) => {
  const [a, b] = [memberListOf("a"), memberListOf("b")];
  a.merge(b.list(), 2);
  a.forget("b       ", "forgotten", 1_000);
  for (let at = 0; at < 600; at++) a.merge([{ ...memberListOf(`r${at}`).list()[0]!, belongs: "replaced" }], 2_000 + at);
  a.onTick();
  t.deepEqual([has(a, "b"), has(a, "r88"), has(a, "r89"), a.saved.length], ["forgotten", undefined, "replaced", 512]);
});

test("the saved list can be read back, and invalid contents are ignored", (t) => {
  const a = memberListOf("a");
  a.merge(memberListOf("b").list(), 2);
  const saved = { cluster: { ids: ["\u0000\u00ff234567"], isAlone: true }, members: a.saved };
  t.deepEqual(decodeRemembered(encodeRemembered(saved)), saved);
  for (const text of ["", "{}", '{"cluster":{"ids":["x"]},"members":[]}', '{"cluster":{"ids":[]},"members":[{}]}'])
    t.is(decodeRemembered(text), undefined, text);
});

/** The laws of who replaces a member, and of how twins that cannot meet notice each other. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { MemberList } from "../../../lib/cluster/membership/member-list.ts";
import { whyReplaced, type Answer } from "../../../lib/cluster/membership/replacement.ts";
import { isRenamedCopy } from "../../../lib/cluster/replica/identity.ts";
import { addressOf, borrowedRoute, dialledAt, isBorrowed, isPolledRoute, polledRoute } from "../../../lib/core/peer-routes.ts";
import { decodeRemembered, encodeRemembered, type GossipMember } from "../../../lib/core/wire/member-gossip.ts";
import { holds } from "../../support/property.ts";

const ID = "one-id--";
const anyAddress = fc.constantFrom("http://localhost:8001", "http://192.168.1.10:8001", "https://hub.example/store");
const anyName = fc.constantFrom("one", "two");
const anyId = fc.constantFrom(ID, "other---", undefined);
const anyRow = fc.record({
  id: fc.constant(ID),
  name: anyName,
  addresses: fc.array(anyAddress, { maxLength: 2 }),
  hasJoined: fc.boolean(),
});
const anyAnswer: fc.Arbitrary<Answer> = fc.record({
  name: anyName,
  address: anyAddress,
  route: fc.oneof(
    anyAddress,
    anyAddress.map((address) => polledRoute(address, ID)),
  ),
  expected: anyId,
  deadThere: anyId,
  isPolled: fc.boolean(),
  hasCoexisted: fc.boolean(),
});

test("no member is replaced by a node that ran beside it, or by a poller with another name", async (t) => {
  const law = fc.property(anyRow, anyAnswer, (row, answer) => {
    assert.equal(whyReplaced(row, { ...answer, hasCoexisted: true }), undefined);
    assert.equal(whyReplaced(row, { ...answer, isPolled: true, name: "three" }), undefined);
  });
  await holds(t, law, { numRuns: 2_000 });
});

test("a new node in a member's place replaces it if it advertises the same address, and as a poller has the same name", async (t) => {
  const law = fc.property(anyRow, anyAnswer, (row, answer) => {
    const inPlace = { ...answer, expected: ID, hasCoexisted: false, ...(answer.isPolled === true && { name: row.name }) };
    assert.equal(whyReplaced({ ...row, addresses: [answer.address] }, inPlace), "advertises its address");
  });
  await holds(t, law, { numRuns: 500 });
});

test("each kind of route is recognised, and gives its address back", async (t) => {
  const law = fc.property(anyAddress, fc.uint8Array({ minLength: 8, maxLength: 8 }), (address, bytes) => {
    const id = Buffer.from(bytes).toString("latin1");
    const routes = [address, polledRoute(address, id), borrowedRoute(borrowedRoute(address, ID), id)];
    assert.deepEqual(routes.map(addressOf), [address, address, address]);
    assert.deepEqual(
      [routes.map(isPolledRoute), routes.map(isBorrowed)],
      [
        [false, true, false],
        [false, false, true],
      ],
    );
    assert.equal(dialledAt(routes[2]!), address);
  });
  await holds(t, law);
});

/** A process with the shared id, which checks each list for a twin before it merges it, as a node does. */
function processOf(number: number, wallMs: number, { name = "shop", address = "http://lan", joins = true } = {}) {
  const own = { id: ID, name, instance: `run${number}`.padEnd(8), address };
  const list = new MemberList(() => own, joins, [], wallMs);
  const receive = (rows: readonly GossipMember[]): void => {
    if (list.twinIn(rows) !== undefined) {
      own.id = `new${number}`.padEnd(8);
      list.renew();
    }
    list.merge(rows, wallMs);
  };
  return { own, list, receive };
}

const hubList = () => new MemberList(() => ({ id: "hub-----", name: "hub", instance: "hub-----", address: "hub" }), false, [], 1);
const anyStartMs = fc.integer({ min: 1, max: 20 }).map((seconds) => 1_000 * seconds);

test("the rows of earlier runs make no twin, however late and often they come, and whatever the clocks said", async (t) => {
  const law = fc.property(
    fc.array(anyStartMs, { minLength: 1, maxLength: 5 }),
    anyStartMs,
    fc.array(fc.nat()),
    (earlier, startMs, order) => {
      const hub = hubList();
      const late = earlier.flatMap((earlierMs, number) => {
        const { list, receive } = processOf(number, earlierMs);
        const first = list.list();
        receive(hub.list());
        hub.merge(list.list(), 1);
        return [first, list.list()];
      });
      const { own, receive } = processOf(earlier.length, startMs);
      for (const at of order) receive(late[at % late.length]!);
      assert.equal(own.id, ID);
    },
  );
  await holds(t, law, { numRuns: 4_000 });
});

test("twins that call one hub in any order end with different ids, and one keeps the old", async (t) => {
  const anyTwins = fc.array(fc.tuple(anyStartMs, fc.constantFrom("shop", "shop", "image", "lan")), { minLength: 2, maxLength: 5 });
  const law = fc.property(anyTwins, fc.array(fc.nat(4), { maxLength: 12 }), (starts, order) => {
    const twins = starts.map(([startMs, name], number) => processOf(number, startMs, { name }));
    const hub = hubList();
    const rounds = Array.from({ length: 6 * twins.length ** 2 }, (_, at) => Math.floor(at / 2));
    for (const at of [...order, ...rounds]) {
      const { list, receive } = twins[at % twins.length]!;
      hub.merge(list.list(), 1);
      receive(hub.list());
    }
    const ids = twins.map(({ own }) => own.id);
    assert.deepEqual([new Set(ids).size, ids.includes(ID)], [twins.length, true]);
  });
  await holds(t, law, { numRuns: 1_000 });
});

test("twins with different names separate in two rounds of pings, unless they start in the same millisecond", async (t) => {
  const law = fc.property(
    fc.uniqueArray(anyStartMs, { minLength: 2, maxLength: 8 }),
    fc.array(fc.nat(7), { maxLength: 12 }),
    (starts, order) => {
      const twins = starts.map((startMs, number) => processOf(number, startMs, { name: `shop${number}` }));
      const hub = hubList();
      for (const at of [...order, ...Array(2 * twins.length).keys()]) {
        const { list, receive } = twins[at % twins.length]!;
        hub.merge(list.list(), 1);
        receive(hub.list());
      }
      const ids = twins.map(({ own }) => own.id);
      assert.deepEqual([new Set(ids).size, ids.includes(ID)], [twins.length, true]);
    },
  );
  await holds(t, law, { numRuns: 1_000 });
});

test("a newer row with another name makes a twin only of a node that joins, and only if both names were given", (t) => {
  const idAfter = (earlier: Parameters<typeof processOf>[2], later: typeof earlier): string => {
    const { own, receive } = processOf(1, 1_000, later);
    receive(processOf(0, 2_000, earlier).list.list());
    return own.id;
  };
  const unnamedAt = (host: string) => ({ name: host, address: `http://${host}` });
  t.not(idAfter({ name: "image" }, {}), ID);
  t.is(idAfter({ name: "image" }, { joins: false }), ID);
  t.is(idAfter(unnamedAt("lan:8001"), {}), ID);
  t.is(idAfter({}, unnamedAt("lan:8001")), ID);
  t.is(idAfter(unnamedAt("10.0.0.1:8001"), unnamedAt("10.0.0.2:8001")), ID);
});

test("a folder is taken for a copy only if it joins, and both of its names were given and differ", (t) => {
  const savedAs = (name: string | undefined) =>
    decodeRemembered(encodeRemembered({ cluster: { ids: [], isAlone: true }, members: [], name }));
  t.true(isRenamedCopy(savedAs("image"), "shop", true));
  t.false(isRenamedCopy(savedAs("image"), "shop", false));
  t.false(isRenamedCopy(savedAs("shop"), "shop", true));
  t.false(isRenamedCopy(savedAs("image"), undefined, true));
  t.false(isRenamedCopy(savedAs(undefined), "shop", true));
  t.false(isRenamedCopy(undefined, "shop", true));
});

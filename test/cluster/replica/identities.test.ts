/** The rate limit on incarnation rotations that peers trigger, and the behaviour when the context has no space for a new incarnation. */
import test from "ava";
import { INCARNATIONS_MAX, NO_RECORD } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import type { Dot } from "../../../lib/core/data/dot.ts";
import type { Message, ReadRequest } from "../../../lib/core/wire/message.ts";
import { ROTATION_EVERY_MS, ROTATIONS_MAX, RotationGuard } from "../../../lib/core/store/guards.ts";
import type { Replica } from "../../../lib/cluster/replica/replica.ts";
import { at, START_MS } from "../../support/deterministic.ts";
import { createTestReplica, summarizeOutputs } from "../../support/driven-nodes.ts";
import { json } from "../../support/stores.ts";
import { including } from "../../support/explained.ts";

const HOUR = ROTATION_EVERY_MS;

const hear = (replica: Replica, message: Message, elapsedMs: number): string[] =>
  summarizeOutputs(replica.step({ type: "message", from: "b", message }, at(elapsedMs)));

const write = (replica: Replica, elapsedMs: number, expiresAtMs = 0): string[] =>
  summarizeOutputs(
    replica.step({ type: "write", ticket: 1, operations: [{ key: "k", write: json("1", { expiresAtMs }) }], copies: 1 }, at(elapsedMs)),
  );

/** After this, `b` is up. */
function meet(replica: Replica): void {
  replica.step({ type: "tick" }, at(0));
  const { exchange } = replica.membership.find("b")!.ping!;
  const summary = replica.store.summary();
  hear(replica, { kind: "pong", exchange, name: "b", address: "b", instance: "bbbbbbbb", summary }, 0);
}

test("rotations are limited to a burst of 16, then one per hour", (t) => {
  const guard = new RotationGuard();
  const taken = (count: number): number => Array.from({ length: count }, () => guard.allows()).filter(Boolean).length;
  guard.setTime(5);
  t.is(taken(ROTATIONS_MAX + 1), ROTATIONS_MAX);
  guard.setTime(5 + HOUR - 1);
  t.is(taken(1), 0);
  guard.setTime(5 + HOUR);
  t.is(taken(2), 1);
  guard.setTime(5 + 1_000 * HOUR);
  t.is(taken(2 * ROTATIONS_MAX), ROTATIONS_MAX, "the burst does not grow during a quiet period");
});

const claims: Record<string, (replica: Replica, dot: Dot, elapsedMs: number) => string[]> = {
  "an entry that is pushed": (replica, dot, elapsedMs) =>
    hear(replica, { kind: "push", exchange: 1, entries: [entryWith(dot)], context: new Context() }, elapsedMs),
  "an entry in the answer to a read": (replica, dot, elapsedMs) => {
    const asked = replica.step({ type: "read", ticket: 2, key: "k", seen: [], copies: 2 }, at(elapsedMs));
    const sent = asked.find((output) => output.type === "send")!.message as ReadRequest;
    return hear(replica, { kind: "read-answer", exchange: sent.exchange, entry: entryWith(dot) }, elapsedMs);
  },
  "the context of a push": (replica, dot, elapsedMs) =>
    hear(replica, { kind: "push", exchange: 1, entries: [], context: Context.of([dot]) }, elapsedMs),
};

const entryWith = (dot: Dot) => ({ key: "k", record: NO_RECORD, gone: [dot] });

for (const [what, claim] of Object.entries(claims)) {
  test(`a peer that claims one write too many after each write cannot force a rotation each time: ${what}`, async (t) => {
    const replica = await createTestReplica("a", { peers: ["b"] });
    meet(replica);
    let rotations = 0;
    const claimed = (elapsedMs: number): string[] => {
      write(replica, elapsedMs);
      const { incarnation, counter } = replica.store;
      return claim(replica, { incarnation: incarnation!, counter: counter + 3 }, elapsedMs);
    };
    for (let round = 0; round < 50; round++) rotations += claimed(1).filter((output) => output === "incarnation-rotated b").length;
    t.is(rotations, ROTATIONS_MAX);
    t.is(replica.store.context.incarnationCount, ROTATIONS_MAX + 1);
    t.true(...including(claimed(1), "refused b"));
    t.true(...including(claimed(HOUR + 1), "incarnation-rotated b"));
    t.false(...including(claimed(HOUR + 1), "incarnation-rotated b"));
  });
}

test("a correct peer that repeats a false claim is rejected for at most an hour", async (t) => {
  const replica = await createTestReplica("a", { peers: ["b"] });
  const ask = (seen: Context, elapsedMs: number): string[] =>
    hear(replica, { kind: "repair-request", exchange: 1, seen, bytesMax: 1000, count: 0, cells: 0 }, elapsedMs);
  const claimed = (): Context => Context.of([{ incarnation: replica.store.incarnation!, counter: 99 }]);
  write(replica, 0);
  for (let round = 0; round < ROTATIONS_MAX; round++) {
    t.deepEqual(ask(claimed(), 0), ["incarnation-rotated b"]);
    write(replica, 0);
  }
  const honest = claimed();
  t.deepEqual(ask(honest, 0), ["refused b"]);
  t.deepEqual(ask(honest, HOUR - 1), ["refused b"]);
  t.deepEqual(ask(honest, HOUR), ["incarnation-rotated b"]);
  write(replica, HOUR);
  t.deepEqual(ask(honest, HOUR), ["reply repair-answer", "repair-answered b"]);
});

/** The maximum number of incarnations in a context, minus `less`. */
function identities(less: number): Context {
  const context = new Context();
  for (let n = 0; n < INCARNATIONS_MAX - less; n++) context.addRange(`other${String.fromCharCode(n >>> 8, n & 255, 7)}`, 1, 1);
  return context;
}

test("a node with no space for a new incarnation rejects writes and does not sweep, but one that already has its own continues", async (t) => {
  const replica = await createTestReplica("a");
  replica.store.joinContext(identities(1));
  t.is(write(replica, 0, START_MS + 10).at(-1), "answer-client 1 ok", "the last one");
  t.is(replica.store.context.incarnationCount, INCARNATIONS_MAX);
  t.is(write(replica, 0, START_MS + 10).at(-1), "answer-client 1 ok", "it keeps writing under that incarnation");
  const { incarnation } = replica.store;
  replica.store.rotateIncarnation();
  t.deepEqual(write(replica, 0), ["answer-client 1 overloaded"]);
  t.deepEqual(summarizeOutputs(replica.step({ type: "tick" }, at(1_000_000))), []);
  t.deepEqual([replica.store.count, replica.store.context.incarnationCount], [1, INCARNATIONS_MAX]);
  t.is(replica.store.read("k")[0]!.dot.incarnation, incarnation!);
});

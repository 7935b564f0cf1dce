/** The replica as a state machine: each test feeds it inputs and checks the outputs. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import { Context } from "../../../lib/core/data/context.ts";
import type { Message, Ping, Push, RepairAnswer, RepairRequest, Summary } from "../../../lib/core/wire/message.ts";
import { absoluteOf, wholeContext } from "../../../lib/core/data/relative-context.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import { SIBLINGS_WRITE_MAX } from "../../../lib/core/store/capacity.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "../../../lib/core/store/expiry.ts";
import { STAMP_AHEAD_MAX_MS } from "../../../lib/core/data/time.ts";
import type { Operation, Replica } from "../../../lib/cluster/replica/replica.ts";
import { at, START_MS } from "../../support/deterministic.ts";
import { createTestReplica, summarizeOutputs } from "../../support/driven-nodes.ts";
import { dots, json, openTestStore, stateOf, textsOf } from "../../support/stores.ts";
import { compared, including, related } from "../../support/explained.ts";
import { REFUSED } from "../../../lib/core/interface/problems.ts";

const put = (key: string, text = "1", more = {}): Operation => ({ key, write: json(text, more) });

function write(
  replica: Replica,
  operations: readonly Operation[],
  { ticket = 1, copies = 1, local = false, elapsedMs = 0 } = {},
): Output[] {
  return replica.step({ type: "write", ticket, operations, copies, local }, at(elapsedMs));
}

const hear = (replica: Replica, from: string, message: Message, elapsedMs = 0): Output[] =>
  replica.step({ type: "message", from, message }, at(elapsedMs));

const messageIn = <T extends Message>(outputs: readonly Output[], kind: T["kind"]): T =>
  outputs.flatMap((one) => ((one.type === "send" || one.type === "reply") && one.message.kind === kind ? [one.message as T] : [])).at(-1)!;

const pingFrom = (name: string, replica: Replica, kind: Ping["kind"] = "ping", exchange = 1): Ping => ({
  kind,
  exchange,
  name,
  address: name,
  instance: name.padEnd(8, "-"),
  summary: replica.store.summary(),
});

/** After this, `peer` is up and in sync. */
function meet(replica: Replica, peer: string, elapsedMs = 0, summary = replica.store.summary()): Output[] {
  replica.step({ type: "tick" }, at(elapsedMs));
  const { exchange } = replica.membership.find(peer)!.ping!;
  return hear(replica, peer, { kind: "pong", exchange, name: peer, address: peer, instance: peer.padEnd(8, "-"), summary }, elapsedMs);
}

/** The outputs for a request, after as many steps as it needs. */
function outputsFor(replica: Replica, from: string, message: Message, elapsedMs: number): Output[] {
  for (;;) {
    const outputs = hear(replica, from, message, elapsedMs);
    if (!outputs.some(({ type }) => type === "again")) return outputs;
  }
}

/** Runs the replicas until they are idle. Delivers every message immediately and follows every `continue`. */
function runUntilIdle(replicas: Record<string, Replica>, from: string, outputs: readonly Output[], elapsedMs = 0): void {
  const waiting = outputs.map((output) => ({ from, output }));
  const push = (name: string, more: readonly Output[]): unknown => waiting.push(...more.map((output) => ({ from: name, output })));
  for (let one = waiting.shift(); one !== undefined; one = waiting.shift()) {
    const { from: name, output } = one;
    if (output.type === "continue") push(name, replicas[name]!.step({ type: "continue" }, at(elapsedMs)));
    if (output.type !== "send") continue;
    const peer = replicas[output.to]!;
    for (const reply of hear(peer, name, output.message, elapsedMs)) {
      if (reply.type === "reply") push(name, hear(replicas[name]!, output.to, reply.message, elapsedMs));
      else waiting.push({ from: output.to, output: reply });
    }
    push(output.to, peer.endBatch(at(elapsedMs)));
  }
}

test("a write is applied, acknowledged, and pushed to every live peer at the end of the batch", async (t) => {
  const replica = await createTestReplica("a", { peers: ["b", "c"] });
  meet(replica, "b");
  t.deepEqual(summarizeOutputs(write(replica, [put("k"), put("l")])), ["changed k", "changed l", "answer-client 1 ok"]);
  const outputs = replica.endBatch(at(0));
  t.deepEqual(summarizeOutputs(outputs), ["send push b"]);
  t.deepEqual(
    messageIn<Push>(outputs, "push").entries.map(({ key }) => key),
    ["k", "l"],
  );
  t.deepEqual(replica.endBatch(at(0)), []);
});

test("deleting a missing key changes nothing and reports that", async (t) => {
  const replica = await createTestReplica("a");
  const [settled, ...rest] = write(replica, [{ key: "k", write: undefined }]);
  t.deepEqual(rest, []);
  t.deepEqual(settled, { type: "answer-client", ticket: 1, result: { ok: true, dots: [undefined], copies: 1 } });
});

test("a request is fully validated before its first operation changes anything", async (t) => {
  const replica = await createTestReplica("a", { peers: ["b"] });
  const tooLarge = put("l", "x".repeat(9_000_000));
  t.deepEqual(summarizeOutputs(write(replica, [put("k"), tooLarge])), ["answer-client 1 too-large"]);
  t.deepEqual(summarizeOutputs(write(replica, [put("k")], { copies: 3 })), ["answer-client 1 invalid"]);
  const blind = (count: number): Operation[] => Array.from({ length: count }, (_, n) => put("k", `${n}`, { observed: [] }));
  t.deepEqual(summarizeOutputs(write(replica, blind(SIBLINGS_WRITE_MAX + 1))), ["answer-client 1 too-large"], "all into one key");
  t.deepEqual(stateOf(replica.store), { entries: {}, context: {} });
  t.is(summarizeOutputs(write(replica, blind(SIBLINGS_WRITE_MAX))).at(-1), "answer-client 1 ok");
});

test("a local write is not pushed", async (t) => {
  const replica = await createTestReplica("a", { peers: ["b"] });
  meet(replica, "b");
  t.deepEqual(summarizeOutputs(write(replica, [put("k")], { local: true })), ["changed k", "answer-client 1 ok"]);
  t.deepEqual(replica.endBatch(at(0)), []);
});

test("a push is merged, published and acknowledged, and a duplicate is only acknowledged", async (t) => {
  const [a, b] = [await createTestReplica("a", { peers: ["b"] }), await createTestReplica("b")];
  meet(a, "b");
  write(a, [put("k")]);
  const push = messageIn<Push>(a.endBatch(at(0)), "push");
  t.deepEqual(summarizeOutputs(hear(b, "a", push)), ["changed k", "reply push-ack"]);
  t.deepEqual(textsOf(b.store, "k"), ["1"]);
  t.deepEqual(summarizeOutputs(hear(b, "a", push)), ["reply push-ack"]);
});

test("a push that fails midway keeps the earlier entries, is reported, and is not accepted", async (t) => {
  const [a, b] = [(await openTestStore("a")).store, await createTestReplica("b")];
  for (const key of ["k", "l", "m"]) a.put(key, json("1"), START_MS);
  const broken = { ...a.wireEntry("l", []), record: Buffer.from([1]) };
  const push: Push = { kind: "push", exchange: 4, entries: [a.wireEntry("k", []), broken, a.wireEntry("m", [])], context: a.context };
  const outputs = hear(b, "a", push);
  t.deepEqual(summarizeOutputs(outputs), ["refused a", "changed k", "reply push-ack"]);
  t.deepEqual(messageIn(outputs, "push-ack"), { kind: "push-ack", exchange: 4, accepted: false, extras: { instance: b.self.instance } });
});

test("a new sibling is reported; a clock that is far ahead is counted, and reported once per peer", async (t) => {
  const [a, b] = [(await openTestStore("a")).store, await createTestReplica("b")];
  write(b, [put("k")]);
  const far = START_MS + STAMP_AHEAD_MAX_MS + 1;
  for (const key of ["k", "l"]) a.put(key, json("1"), far);
  const push: Push = { kind: "push", exchange: 4, entries: [a.wireEntry("k", []), a.wireEntry("l", [])], context: a.context };
  const first = hear(b, "a", push);
  t.deepEqual(summarizeOutputs(first), ["changed k", "changed l", "sibling-created", "clock-far-ahead a", "reply push-ack"]);
  t.like(first[2], { event: { siblings: 2, isFirst: true } });
  a.put("m", json("1"), far);
  const second = hear(b, "a", { ...push, entries: [a.wireEntry("m", [])] });
  t.deepEqual(summarizeOutputs(second), ["changed m", "clock-far-ahead a", "reply push-ack"]);
  t.like(second[1], { event: { siblings: 1, isFirst: false } });
  write(b, [put("n")]);
  t.is(b.store.read("n")[0]!.stamp.ms, START_MS, "and b's own clock does not move");
});

const claimMessages: Record<string, (seen: Context, summary: Summary) => Message> = {
  "a push": (context) => ({ kind: "push", exchange: 1, entries: [], context }),
  "a repair request": (seen) => ({ kind: "repair-request", exchange: 1, seen, bytesMax: 1000, count: 0, cells: 0 }),
  "a repair answer": (context, summary) => ({
    kind: "repair-answer",
    exchange: 1,
    entries: [],
    covered: new Context(),
    more: true,
    namesDeletions: true,
    context: wholeContext(context),
    summary,
  }),
};

for (const [what, messageFor] of Object.entries(claimMessages)) {
  test(`rule 1: a peer that claims dots that we never issued makes us rotate the incarnation: ${what}`, async (t) => {
    const replica = await createTestReplica("a");
    write(replica, [put("k")]);
    const { incarnation } = replica.store;
    const claim = (highest: number): string[] => {
      const seen = Context.of(dots(incarnation!, 1, highest));
      return summarizeOutputs(hear(replica, "b", messageFor(seen, replica.store.summary())));
    };
    t.false(...including(claim(1), "incarnation-rotated b"));
    t.is(replica.store.incarnation, incarnation);
    t.true(...including(claim(2), "incarnation-rotated b"));
    t.false(claim(2).includes("incarnation-rotated b"), "once");
    write(replica, [put("l")]);
    t.not(replica.store.incarnation, incarnation);
    t.is(replica.store.read("l")[0]!.dot.counter, 1);
  });
}

test("a repair request gets a response, and a repair is scheduled if its sender has seen more", async (t) => {
  const replica = await createTestReplica("a", { peers: ["b"] });
  write(replica, [put("k")]);
  meet(replica, "b");
  const request: RepairRequest = { kind: "repair-request", exchange: 3, seen: new Context(), bytesMax: 1000, count: 0, cells: 0 };
  t.deepEqual(summarizeOutputs(hear(replica, "b", request)), ["reply repair-answer", "repair-answered b"]);
  t.is(replica.load.wantedPulls, 0);
  hear(replica, "b", { ...request, seen: Context.of(dots("zzzzzzzz", 1)) });
  t.is(replica.load.wantedPulls, 1);
  hear(replica, "stranger", { ...request, seen: Context.of(dots("yyyyyyyy", 1)) });
  t.is(replica.load.wantedPulls, 1);
});

test("nodes that differ on first contact repair immediately in both directions, to equal bytes", async (t) => {
  const replicas = { a: await createTestReplica("a", { peers: ["b"] }), b: await createTestReplica("b", { peers: ["a"] }) };
  const { a, b } = replicas;
  for (let n = 0; n < 50; n++) write(a, [put(`k${n}`, "a")]);
  for (let n = 40; n < 90; n++) write(b, [put(`k${n}`, "b")]);
  for (const elapsedMs of [0, 20_000, 40_000, 60_000]) {
    for (const [name, replica] of Object.entries(replicas)) {
      runUntilIdle(replicas, name, [...replica.step({ type: "tick" }, at(elapsedMs)), ...replica.endBatch(at(elapsedMs))], elapsedMs);
    }
  }
  t.deepEqual(stateOf(a.store), stateOf(b.store));
  t.deepEqual([a.store.keyCount, a.store.count], [90, 100]);
  t.deepEqual(textsOf(a.store, "k45").sort(), ["a", "b"]);
  t.is(a.repairingWith, undefined);
  t.is(a.membership.find("b")!.differed, 0);
  t.is(b.membership.find("a")!.differed, 0);
});

test("a peer in sync is unscheduled, and a peer that goes down loses its queue and session", async (t) => {
  const replica = await createTestReplica("a", { peers: ["b"] });
  const other = { ...replica.store.summary(), count: 5, dotRoot: "x".repeat(16) };
  t.deepEqual(summarizeOutputs(meet(replica, "b", 0, other)), [
    "peer-up b",
    "all-peers-up",
    "differs b",
    "send ping b",
    "repair-started b",
    "send repair-request b",
  ]);
  t.is(replica.repairingWith, "b");
  write(replica, [put("k")]);
  t.is(replica.load.pushKeys, 1);
  const down = replica.step({ type: "unreachable", to: "b", problem: REFUSED }, at(5));
  t.deepEqual(summarizeOutputs(down), ["peer-down b", "repair-ended", "continue"], "the sketch of the received entries is built now");
  t.deepEqual([replica.repairingWith, replica.load.pushKeys], [undefined, 0]);
});

test("a failed repair is forgotten when the peer is in sync, even if only its own ping shows that", async (t) => {
  const { answerTimeoutMs } = REPLICA_DEFAULTS;
  const replica = await createTestReplica("a", { peers: ["b"], timeoutMs: 10 * answerTimeoutMs });
  const other = { ...replica.store.summary(), count: 5, dotRoot: "x".repeat(16) };
  const tick = (elapsedMs: number): string[] => summarizeOutputs(replica.step({ type: "tick" }, at(elapsedMs)));
  const differsTwice = (elapsedMs: number): void => {
    for (let n = 0; n < 2; n++) hear(replica, "b", { ...pingFrom("b", replica), summary: other }, elapsedMs);
  };
  meet(replica, "b");
  differsTwice(1);
  t.true(...including(tick(1), "repair-started b"));
  const ended = [1, 2, 3].flatMap((n) => tick(1 + n * answerTimeoutMs));
  t.true(ended.includes("repair-ended"), ended.join());
  const laterMs = 2 + 3 * answerTimeoutMs;
  hear(replica, "b", pingFrom("b", replica), laterMs);
  differsTwice(laterMs);
  t.true(tick(laterMs).includes("repair-started b"), "at once, and not after a pause");
});

test("expired values are swept periodically, as deletions that are published and pushed", async (t) => {
  const { sweepEveryMs } = REPLICA_DEFAULTS;
  const replica = await createTestReplica("a", { peers: ["b"] });
  meet(replica, "b");
  write(replica, [put("k", "1", { expiresAtMs: at(10).wallMs }), put("stays")]);
  replica.endBatch(at(0));
  const tick = (elapsedMs: number): string[] =>
    summarizeOutputs(replica.step({ type: "tick" }, at(elapsedMs))).filter((one) => !one.startsWith("send ping"));
  t.deepEqual(tick(sweepEveryMs / 2 - 1), [], "the last sweep was at 0");
  t.deepEqual(tick(sweepEveryMs - 1), ["changed k", "swept"], "a slightly early tick is not skipped");
  t.deepEqual([replica.store.keyCount, replica.store.counter], [1, 3]);
  t.deepEqual(tick(sweepEveryMs + 1), []);
});

test("another node's value is swept an hour later, because its writer's clock set the expiry", async (t) => {
  const [a, b] = [(await openTestStore("a")).store, await createTestReplica("b")];
  a.put("k", json("1", { expiresAtMs: START_MS + 10 }), START_MS);
  hear(b, "a", { kind: "push", exchange: 1, entries: [a.wireEntry("k", [])], context: a.context });
  const swept = (elapsedMs: number): boolean => summarizeOutputs(b.step({ type: "tick" }, at(elapsedMs))).includes("swept");
  t.false(swept(9 + SWEEP_FOREIGN_AFTER_MS));
  t.true(swept(20_000 + SWEEP_FOREIGN_AFTER_MS));
});

test("unsolicited responses and a continue without pending work are ignored", async (t) => {
  const replica = await createTestReplica("a", { peers: ["b"] });
  const { store } = replica;
  const answer: Message = {
    kind: "repair-answer",
    exchange: 1,
    entries: [],
    covered: new Context(),
    more: false,
    namesDeletions: true,
    context: wholeContext(new Context()),
    summary: store.summary(),
  };
  const messages: Message[] = [answer, pingFrom("b", replica, "pong", 9), { kind: "push-ack", exchange: 5, accepted: true }];
  for (const message of messages) t.deepEqual(hear(replica, "b", message), [], message.kind);
  t.deepEqual(replica.step({ type: "continue" }, at(0)), []);
  t.deepEqual(replica.step({ type: "unreachable", to: "stranger", problem: REFUSED }, at(0)), []);
});

/** A context with gaps, which another node has seen without gaps. */
function seenWithGaps(): { readonly gaps: Context; readonly seen: Context } {
  const gaps = new Context();
  for (let counter = 1; counter < 60_000; counter += 2) gaps.addRange("aaaaaaaa", counter, counter);
  const seen = new Context();
  seen.addRange("aaaaaaaa", 1, 60_000);
  return { gaps, seen };
}

test("a peer that covers a fragmented context gets it at once: whole, or a part if it reads pages of dots", async (t) => {
  const { gaps, seen } = seenWithGaps();
  const request: RepairRequest = { kind: "repair-request", exchange: 1, seen, bytesMax: 1000, count: 0, cells: 0 };
  const replica = await createTestReplica("a", { peers: ["b"] });
  replica.store.joinContext(gaps);
  meet(replica, "b");
  const answerTo = (asked: RepairRequest): RepairAnswer => messageIn(outputsFor(replica, "b", asked, 1), "repair-answer");
  t.true(...related(absoluteOf(answerTo(request).context, seen), "equals", gaps));
  const { context, extras } = answerTo({ ...request, extras: { readsDotPages: true } });
  t.is(extras?.isContextPartial, true);
  t.true(...related(gaps, "covers", context.gained));
  t.true(...compared(context.gained.exceptionCount, "<=", 8_192));
});

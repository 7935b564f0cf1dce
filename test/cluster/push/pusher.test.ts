/** Pushing to all peers, and write quorums: a client gets its reply when enough peers hold the whole write, or at the timeout. */
import test from "ava";
import * as fc from "fast-check";
import { entryAt, prefixEnd } from "../../../lib/core/data/layout.ts";
import type { Message, Push, PushAck } from "../../../lib/core/wire/message.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import { PUSH_ENTRIES_MAX } from "../../../lib/cluster/push/push.ts";
import { Pusher } from "../../../lib/cluster/push/pusher.ts";
import { membersPrefix } from "../../../lib/core/data/reserved-keys.ts";
import { atOnce } from "../../../lib/core/steps.ts";
import type { Copy } from "../../../lib/cluster/replica/copy.ts";
import { applyWrite } from "../../../lib/cluster/replica/write.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createDrivenNode } from "../../support/driven-nodes.ts";
import { at } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";
import { damage, json, openTestStore } from "../../support/stores.ts";
import { compared } from "../../support/explained.ts";

const { copiesTimeoutMs, pushTimeoutMs } = REPLICA_DEFAULTS;

interface Bench {
  readonly store: Store;
  readonly pusher: Pusher;
  readonly peers: { address: string; isUp: boolean }[];
  /** Writes these keys in one client request. Returns the immediate reply. */
  readonly write: (ticket: number, keys: readonly string[], copies: number, elapsedMs?: number) => Output[];
}

async function createBench(options: Partial<typeof REPLICA_DEFAULTS> = {}, given?: Store): Promise<Bench> {
  const store = given ?? (await openTestStore("a")).store;
  const peers = ["b", "c"].map((address) => ({ address, isUp: true }));
  let exchange = 0;
  const settings = { ...REPLICA_DEFAULTS, pushEveryMs: 0, ...options };
  const pusher = new Pusher(store, { targets: () => peers }, settings, () => ++exchange);
  for (const peer of peers) pusher.onCompared(peer, true);
  exchange = 0;
  return {
    store,
    pusher,
    peers,
    write(ticket, keys, copies, elapsedMs = 0) {
      const [from, outputs] = [pusher.position, [] as Output[]];
      const changes = keys.map((key) => store.put(key, json(`${ticket}`), at(elapsedMs).wallMs));
      for (const { entry } of changes) pusher.add(entry, outputs, from);
      const dots = changes.map(({ dot }) => dot);
      const settled = pusher.replyOrWait(ticket, dots, copies, from, at(elapsedMs));
      return settled === undefined ? outputs : [...outputs, settled];
    },
  };
}

const ack = (exchange: number, accepted = true): PushAck => ({ kind: "push-ack", exchange, accepted });
const sent = (outputs: readonly Output[]): [string, Message][] =>
  outputs.flatMap((one) => (one.type === "send" ? [[one.to, one.message]] : []));
const pushes = (outputs: readonly Output[]): Push[] => sent(outputs).flatMap(([, message]) => (message.kind === "push" ? message : []));
/** For each reply: its ticket, whether it succeeded, and the number of copies. */
const settled = (outputs: readonly Output[]): string[] =>
  outputs.flatMap(({ ...one }) =>
    one.type === "answer-client" ? [`${one.ticket} ${one.result.ok ? "ok" : one.result.error.code} ${one.result.copies}`] : [],
  );

test("a write is pushed to every peer that is up, in one batch each", async (t) => {
  const { pusher, peers, write } = await createBench();
  peers.push({ address: "d", isUp: false });
  write(1, ["k"], 1);
  write(2, ["l"], 1);
  const batches = sent(pusher.flush(at(0)));
  t.deepEqual(
    batches.map(([to, message]) => [to, message.kind === "push" && message.entries.map(({ key }) => key)]),
    [
      ["b", ["k", "l"]],
      ["c", ["k", "l"]],
    ],
  );
  t.is(
    ...(batches.map(([, message]) => (message as Push).entries) as [unknown, unknown]),
    "both get the same array, which is encoded once",
  );
  t.is(pusher.queuedKeys, 0);
  t.deepEqual(pusher.flush(at(0)), []);
});

test("a write with one copy and a deletion of nothing get an immediate reply", async (t) => {
  const { pusher, write } = await createBench();
  t.deepEqual(settled(write(1, ["k"], 1)), ["1 ok 1"]);
  t.deepEqual(settled([pusher.replyOrWait(2, [undefined], 2, pusher.position, at(0))!]), ["2 ok 1"]);
  t.is(pusher.waitingWrites, 0);
});

test("two copies: the reply follows the first peer's acknowledgement", async (t) => {
  const { pusher, write } = await createBench();
  t.deepEqual(settled(write(1, ["k"], 2)), []);
  pusher.flush(at(0));
  t.deepEqual(settled(pusher.onAck("c", ack(2), at(1))), ["1 ok 2"]);
  t.deepEqual(settled(pusher.onAck("b", ack(1), at(2))), [], "and not again by the second");
  t.is(pusher.waitingWrites, 0);
});

test("three copies: both peers are needed, and each counts once", async (t) => {
  const { pusher, write } = await createBench();
  write(1, ["k"], 3);
  pusher.flush(at(0));
  t.deepEqual(settled(pusher.onAck("b", ack(1), at(1))), []);
  t.deepEqual(settled(pusher.onAck("b", ack(1), at(1))), [], "a duplicate acknowledgement");
  t.deepEqual(settled(pusher.onAck("c", ack(2), at(1))), ["1 ok 3"]);
});

test("a write that is too large for one push counts when a peer holds all its parts", async (t) => {
  const { pusher, peers, write } = await createBench();
  peers.pop();
  write(
    1,
    Array.from({ length: PUSH_ENTRIES_MAX + 1 }, (_, n) => `k${n}`),
    2,
  );
  t.is(sent(pusher.flush(at(0))).length, 1);
  t.deepEqual(settled(pusher.onAck("b", ack(1), at(1))), []);
  t.is(sent(pusher.flush(at(1))).length, 1);
  t.deepEqual(settled(pusher.onAck("b", ack(2), at(2))), ["1 ok 2"]);
  t.deepEqual(settled(write(2, ["k", "k"], 2)), [], "a key twice in one write");
  pusher.flush(at(2));
  t.deepEqual(settled(pusher.onAck("b", ack(3), at(3))), ["2 ok 2"]);
});

test("a peer that rejected the batch does not count as a copy", async (t) => {
  const { pusher, write } = await createBench();
  write(1, ["k"], 2);
  pusher.flush(at(0));
  t.deepEqual(settled(pusher.onAck("b", ack(1, false), at(1))), []);
  t.deepEqual(settled(pusher.onAck("c", ack(2), at(1))), ["1 ok 2"]);
});

test("after a quorum timeout, the reply reports the confirmed copies", async (t) => {
  const { pusher, write } = await createBench();
  write(1, ["k"], 3);
  pusher.flush(at(0));
  pusher.onAck("b", ack(1), at(1));
  t.deepEqual(settled(pusher.onTick(at(copiesTimeoutMs - 1))), []);
  t.deepEqual(settled(pusher.onTick(at(copiesTimeoutMs))), ["1 too-few-copies 2"]);
  t.deepEqual(settled(pusher.onAck("c", ack(2), at(copiesTimeoutMs + 1))), [], "a late acknowledgement is ignored");
});

test("a lost push is repeated once with the later changes, and then leaves a gap", async (t) => {
  const { pusher, peers, write } = await createBench();
  peers.pop();
  const keysAt = (ms: number) => {
    pusher.onTick(at(ms));
    return pushes(pusher.flush(at(ms))).map(({ entries }) => entries.map(({ key }) => key).join());
  };
  write(1, ["k"], 1);
  t.deepEqual(keysAt(0), ["k"]);
  write(2, ["l"], 1);
  t.deepEqual(keysAt(pushTimeoutMs - 1), []);
  t.deepEqual(keysAt(pushTimeoutMs), ["k,l"]);
  t.is(pusher.confirmedBy("b"), 0);
  write(3, ["m"], 1);
  t.deepEqual(keysAt(2 * pushTimeoutMs), ["m"]);
  t.is(pusher.confirmedBy("b"), -1);
});

test("a value that the disk has lost before its push is not sent as a deletion of the one before it", async (t) => {
  const side = await openTestStore("a");
  side.store.put("k", json("1"), at(0).wallMs);
  const { gone } = side.store.put("k", json("2"), at(0).wallMs).entry;
  await side.persist();
  damage(side.storage, entryAt("k"));
  const { pusher, write } = await createBench({}, (await side.reopen()).store);
  pusher.add({ key: "k", gone }, [], pusher.position);
  write(1, ["l"], 1);
  const keys = pushes(pusher.flush(at(0))).map(({ entries }) => entries.map(({ key }) => key).join());
  t.deepEqual(keys, ["l", "l"]);
});

test("after damage has interrupted a deletion, no peer counts as a complete copy", async (t) => {
  const storage = createMemoryStorage();
  const { kv } = await createDrivenNode("a", { storage });
  const changes = ["1", "2", "3"].map((name) => ({ kind: "set", name: Buffer.from(name) }) as const);
  await kv.apply([{ kind: "members", key: "k", collection: { type: "set", changes } }]);
  const { store } = await openTestStore("a", { storage });
  const { pusher, write } = await createBench({}, store);
  // A deletion removes the key's own value first, and then the members that it has hidden.
  write(1, ["k"], 1);
  for (const [peer, push] of sent(pusher.flush(at(0)))) pusher.onAck(peer, ack(push.exchange), at(0));
  const { rows } = storage.range(entryAt(membersPrefix("k")), prefixEnd(entryAt(membersPrefix("k"))), 10);
  damage(storage, rows.at(-1)!.key);
  t.is(pusher.confirmedBy("b"), pusher.position);
  const deletion = { type: "write", ticket: 1, operations: [{ key: "k", write: undefined }], copies: 1 } as const;
  atOnce(applyWrite({ store, pusher } as Copy, deletion, undefined, at(0)));
  t.deepEqual([store.read("k").length, pusher.confirmedBy("b")], [0, -1]);
});

test("after a gap a peer confirms nothing until it returns the receipt for that gap", async (t) => {
  const { pusher, peers, write } = await createBench();
  peers.pop();
  const exchange = (ms: number, extras?: PushAck["extras"], accepted = true): Push => {
    const [push] = pushes(pusher.flush(at(ms)));
    pusher.onAck("b", { ...ack(push!.exchange, accepted), extras }, at(ms));
    return push!;
  };
  write(1, ["k"], 1);
  exchange(0, undefined, false);
  write(2, ["l"], 1);
  t.is(exchange(1).extras, undefined, "nobody needs a repair yet");
  const [recent, all] = [pusher.barrier(at(1).monotonicMs, at(2))!, pusher.barrier(-Infinity, at(2))!];
  t.deepEqual([recent(), all()], [1, 0]);
  const { gap } = exchange(2).extras!;
  pusher.requireRepair();
  const next = exchange(3, { gap }).extras!.gap;
  t.is(all(), 0, "the receipt was for an earlier gap");
  exchange(4, { gap: next });
  t.deepEqual([all(), pusher.confirmedBy("b"), pusher.flush(at(5))], [1, 2, []]);
  write(3, ["m"], 1);
  exchange(6, { instance: "restarted" });
  t.is(pusher.confirmedBy("b"), -1, "another process may have lost the earlier writes");
  pusher.onCompared({ ...peers[0]!, instance: "restarted" }, true);
  t.is(pusher.confirmedBy("b"), 3);
  pusher.onCompared({ ...peers[0]!, instance: "restarted again" }, false);
  t.is(pusher.confirmedBy("b"), -1);
});

test("under any loss, delay and duplication, a follower without a gap holds a prefix of the transactions", async (t) => {
  let advances = 0;
  const keys = fc.subarray(["k", "l", "m", "n"], { minLength: 1 });
  const action = fc.tuple(fc.constantFrom("write", "flush", "deliver", "acknowledge", "tick"), keys, fc.nat());
  await holds(
    t,
    fc.asyncProperty(fc.array(action, { maxLength: 80, size: "max" }), async (actions) => {
      const { store, pusher, peers, write } = await createBench();
      peers.pop();
      const follower = (await openTestStore("b")).store;
      const [inTransit, acks] = [[] as Push[], [] as PushAck[]];
      const states = [{ position: 0, root: store.summary().dotRoot }];
      let ms = 0;
      for (const [what, written, choice] of actions) {
        if (what === "write") {
          write(states.length, written, 1);
          states.push({ position: pusher.position, root: store.summary().dotRoot });
        } else if (what === "flush") inTransit.push(...pushes(pusher.flush(at(ms))));
        else if (what === "tick") pusher.onTick(at((ms += pushTimeoutMs)));
        else if (what === "acknowledge" && acks.length > 0) pusher.onAck("b", acks[choice % acks.length]!, at(ms));
        else if (what === "deliver" && inTransit.length > 0) {
          const { entries, context, exchange } = inTransit[choice % inTransit.length]!;
          for (const entry of entries) follower.merge(entry, context, at(0).wallMs);
          acks.push(ack(exchange));
        }
        if (pusher.confirmedBy("b") < 0) return;
        const state = states.find(({ root }) => root === follower.summary().dotRoot);
        if (state === undefined || state.position < pusher.confirmedBy("b")) throw new Error(`the follower is at ${state?.position}`);
        if (pusher.confirmedBy("b") > 0) advances++;
      }
    }),
  );
  t.true(...compared(advances, ">", 0));
});

const wakes = (outputs: readonly Output[]): number[] => outputs.flatMap((one) => (one.type === "wake" ? [one.afterMs] : []));

test("under load the first batch is sent immediately, and later ones are spaced by a wake timer", async (t) => {
  const { pusher, peers, write } = await createBench({ pushEveryMs: 10 });
  peers.pop();
  write(1, ["k"], 1);
  t.deepEqual(
    sent(pusher.flush(at(100))).map(([to]) => to),
    ["b"],
  );
  pusher.onAck("b", ack(1), at(102));
  write(2, ["l"], 1);
  t.deepEqual(pusher.flush(at(102)), [{ type: "wake", afterMs: 8 }]);
  write(3, ["m"], 1);
  t.deepEqual(pusher.flush(at(104)), [], "only one wake is requested");
  const [, batch] = sent(pusher.flush(at(110)))[0]!;
  t.deepEqual(batch.kind === "push" && batch.entries.map(({ key }) => key), ["l", "m"]);
  pusher.onAck("b", ack(2), at(111));
  write(4, ["n"], 1);
  t.deepEqual(wakes(pusher.flush(at(112))), [8]);
  t.is(sent(pusher.flush(at(120))).length, 1);
  pusher.onAck("b", ack(3), at(121));
  write(5, ["o"], 1);
  t.is(sent(pusher.flush(at(150))).length, 1, "sent immediately after an idle period");
});

test("the delay before a batch grows with the size of the previous one", async (t) => {
  const { pusher, peers, write } = await createBench({ pushEveryMs: 50 });
  peers.pop();
  const pauses: (readonly number[])[] = [];
  for (const [i, keys] of [1, 10, 30, 200].entries()) {
    const sentMs = 1_000 * (i + 1);
    write(
      2 * i,
      Array.from({ length: keys }, (_, n) => `k${n}`),
      1,
    );
    t.is(sent(pusher.flush(at(sentMs))).length, 1);
    pusher.onAck("b", ack(2 * i + 1), at(sentMs));
    write(2 * i + 1, ["next"], 1);
    pauses.push(wakes(pusher.flush(at(sentMs))));
    t.is(sent(pusher.flush(at(sentMs + 50))).length, 1);
    pusher.onAck("b", ack(2 * i + 2), at(sentMs + 50));
  }
  t.deepEqual(pauses, [[10], [10], [30], [50]]);
});

test("a batch is not delayed if a client waits for it or it is already large", async (t) => {
  const { pusher, peers, write } = await createBench({ pushEveryMs: 10 });
  peers.pop();
  write(1, ["k"], 1);
  pusher.flush(at(0));
  pusher.onAck("b", ack(1), at(1));
  write(2, ["l"], 1);
  t.deepEqual(sent(pusher.flush(at(1))), []);
  write(3, ["m"], 2);
  t.is(sent(pusher.flush(at(1))).length, 1);
  t.deepEqual(settled(pusher.onAck("b", ack(2), at(2))), ["3 ok 2"]);
  write(4, ["n"], 1);
  t.deepEqual(sent(pusher.flush(at(2))), [], "later batches are spaced again");
  for (let n = 0; n < 512; n++) write(5, [`n${n}`], 1);
  t.is(sent(pusher.flush(at(2))).length, 1);
});

/** Both peers have acknowledged a batch from time 0: b after 3 ms and c after 1 ms. */
async function createMeasuredBench(): Promise<Bench> {
  const bench = await createBench({ pushEveryMs: 10 });
  bench.write(1, ["k"], 1);
  bench.pusher.flush(at(0));
  bench.pusher.onAck("c", ack(2), at(1));
  bench.pusher.onAck("b", ack(1), at(3));
  return bench;
}

const receivers = (outputs: readonly Output[]): string[] => sent(outputs).map(([to]) => to);

test("a waiting client hurries the batches for as many peers as it needs, the fastest first", async (t) => {
  for (const [peers, expected] of [["c"], ["b", "c"]].entries()) {
    const quorum = await createMeasuredBench();
    quorum.write(2, ["l"], peers + 2);
    t.deepEqual(receivers(quorum.pusher.flush(at(3))), expected);
    const { pusher, write } = await createMeasuredBench();
    write(2, ["l"], 1);
    pusher.barrier(at(3).monotonicMs, at(3), peers + 1);
    t.deepEqual(receivers(pusher.flush(at(3))), expected);
  }
});

test("if the fastest peer stalls, the next one completes the quorum and gets the following batches at once", async (t) => {
  const { pusher, write } = await createMeasuredBench();
  write(2, ["l"], 2);
  t.deepEqual(wakes(pusher.flush(at(3))), [7]);
  t.deepEqual(receivers(pusher.flush(at(10))), ["b"]);
  t.deepEqual(settled(pusher.onAck("b", ack(4), at(13))), ["2 ok 2"]);
  write(3, ["m"], 2);
  t.deepEqual(receivers(pusher.flush(at(13))), ["b"]);
});

test("a peer that rejects batches or is down does not count as the fastest", async (t) => {
  const rejecting = await createMeasuredBench();
  rejecting.write(2, ["l"], 2);
  rejecting.pusher.flush(at(3));
  rejecting.pusher.onAck("c", ack(3, false), at(3));
  t.deepEqual(receivers(rejecting.pusher.flush(at(3))), ["b"]);
  const { pusher, peers, write } = await createMeasuredBench();
  peers[1]!.isUp = false;
  write(2, ["l"], 2);
  t.deepEqual(receivers(pusher.flush(at(3))), ["b"]);
});

test("an overflowing queue is dropped with an event, and its clients wait until the timeout", async (t) => {
  const { pusher, peers, write } = await createBench({ pushKeysMax: 2 });
  pusher.onPeerDown(peers.pop()!.address);
  write(1, ["k", "l"], 2);
  const outputs = write(2, ["m"], 2);
  t.deepEqual(outputs, [{ type: "event", event: { kind: "push-dropped", peer: "b", keys: 2 } }]);
  const [push] = pushes(pusher.flush(at(0)));
  t.deepEqual(settled(pusher.onAck("b", ack(push!.exchange), at(1))), ["2 ok 2"]);
  t.deepEqual(settled(pusher.onTick(at(copiesTimeoutMs))), ["1 too-few-copies 1"]);
});

test("a queue that overflows within a write keeps all of that write, unless it alone is too large", async (t) => {
  for (const [keys, pushed, replies] of [
    [["l", "m", "n"], ["l", "m", "n"], ["2 ok 2"]],
    [["l", "m", "n", "o"], ["o"], []],
  ] as const) {
    const { pusher, peers, write } = await createBench({ pushKeysMax: 3 });
    pusher.onPeerDown(peers.pop()!.address);
    write(1, ["k"], 2);
    write(2, [...keys], 2);
    const [push] = pushes(pusher.flush(at(0)));
    t.deepEqual(
      push!.entries.map(({ key }) => key),
      pushed,
    );
    t.deepEqual(settled(pusher.onAck("b", ack(push!.exchange), at(1))), replies);
  }
});

test("the queue of a peer that goes down is discarded, and late acknowledgements are ignored", async (t) => {
  const { pusher, peers, write } = await createBench();
  write(1, ["k"], 2);
  pusher.flush(at(0));
  peers[0]!.isUp = false;
  pusher.onPeerDown("b");
  t.deepEqual(settled(pusher.onAck("b", ack(1), at(1))), []);
  peers[0]!.isUp = true;
  t.deepEqual(pusher.flush(at(1)), [], "missed writes are left to repair");
  t.deepEqual(settled(pusher.onAck("z", ack(1), at(1))), [], "an unknown peer's acknowledgement is ignored too");
});

test("beyond the limit of waiting writes, the error says that the write is stored locally", async (t) => {
  const { pusher, write } = await createBench({ waitingWritesMax: 2 });
  t.deepEqual([...settled(write(1, ["k"], 2)), ...settled(write(2, ["k"], 2))], []);
  t.deepEqual(settled(write(3, ["k"], 2)), ["3 overloaded 1"]);
  t.is(pusher.waitingWrites, 2);
});

test("a late read response queues nothing for a peer that has left", async (t) => {
  const { pusher, peers } = await createBench();
  peers.pop();
  pusher.onPeerDown("c");
  pusher.addFor("c", "k", [], []);
  t.is(pusher.queuedKeys, 0);
  pusher.addFor("b", "k", [], []);
  t.is(pusher.queuedKeys, 1);
});

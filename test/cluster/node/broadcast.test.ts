/** Forwarding publications to other nodes: in order, once, within limits, and only to nodes that support them. */
import test from "ava";
import type { Message, Publish } from "../../../lib/core/wire/message.ts";
import { Broadcast, LOST_AFTER_MS, WAITING_BYTES_MAX } from "../../../lib/cluster/node/broadcast.ts";

interface FakePeer {
  readonly address: string;
  readonly id: string;
  readonly route: string;
  isUp: boolean;
  reads: number;
}

function open() {
  const peers: FakePeer[] = ["b", "old"].map((address) => ({
    address,
    id: address,
    route: `${address}:1`,
    isUp: true,
    reads: address === "old" ? 7 : 9,
  }));
  const sent: { readonly to: string; readonly message: Publish }[] = [];
  const heard: string[] = [];
  const lost: string[] = [];
  const timers = new Set<() => void>();
  const broadcast = new Broadcast({
    transport: { send: (to: string, message: Message) => void sent.push({ to, message: message as Publish }) },
    peers: () => peers,
    later(run, afterMs) {
      if (afterMs === LOST_AFTER_MS) timers.add(run);
      return { cancel: () => timers.delete(run) };
    },
    onPublished: (publications) => heard.push(...publications.map(({ message }) => Buffer.from(message).toString())),
    subscribersOf: (channel) => channel.length,
    onLost: (peer) => lost.push(peer),
    firstExchange: 0xffff_fffe,
  });
  const publish = (text: string | Buffer): void => broadcast.publish({ channel: Buffer.from("c"), message: Buffer.from(text) });
  const acknowledge = (): void => void broadcast.receive("b:1", { kind: "publish-ack", exchange: sent.at(-1)!.message.exchange });
  const texts = (): string[][] => sent.map(({ message }) => message.publications.map((one) => Buffer.from(one.message).toString()));
  return { peers, sent, heard, lost, timers, broadcast, publish, acknowledge, texts };
}

test("one message is in flight at a time, later publications share the next, and older nodes get none", (t) => {
  const { sent, texts, publish, acknowledge, timers } = open();
  for (const text of ["1", "2", "3"]) publish(text);
  t.deepEqual(texts(), [["1"]]);
  acknowledge();
  t.deepEqual(texts(), [["1"], ["2", "3"]]);
  acknowledge();
  publish("4");
  t.deepEqual(texts(), [["1"], ["2", "3"], ["4"]]);
  t.deepEqual([...new Set(sent.map(({ to }) => to))], ["b:1"]);
  acknowledge();
  t.is(timers.size, 0);
});

test("an unanswered message times out and the next is sent; a peer that is down is skipped", (t) => {
  const { texts, publish, timers, peers } = open();
  publish("lost");
  publish("next");
  for (const run of [...timers]) run();
  t.deepEqual(texts(), [["lost"], ["next"]]);
  publish("for nobody");
  peers[0]!.isUp = false;
  publish("either");
  t.is(timers.size, 0);
  peers[0]!.isUp = true;
  publish("again");
  t.deepEqual(texts(), [["lost"], ["next"], ["again"]]);
});

test("the queue for a slow peer is bounded, and the overflow is reported once", (t) => {
  const { texts, publish, lost, acknowledge } = open();
  const large = Buffer.alloc(WAITING_BYTES_MAX / 4);
  for (let i = 0; i < 20; i++) publish(large);
  t.deepEqual(lost, ["b"]);
  for (let i = 0; i < 20; i++) acknowledge();
  t.is(texts().length, 4);
  publish("here again");
  t.deepEqual(texts().at(-1), ["here again"]);
});

test("a duplicate message is delivered once", (t) => {
  const { broadcast, heard } = open();
  const message: Publish = { kind: "publish", exchange: 7, publications: [{ channel: Buffer.from("c"), message: Buffer.from("x") }] };
  for (const from of ["b", "b", "c"]) t.deepEqual(broadcast.receive(from, message), { kind: "publish-ack", exchange: 7 });
  t.deepEqual(heard, ["x", "x"]);
});

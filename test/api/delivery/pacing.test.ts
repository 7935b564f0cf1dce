/** What a fan-out costs, counted in work. It changes limits of the whole process, so this file needs its own process. */
import { setImmediate as nextIteration } from "node:timers/promises";
import test from "ava";
import { createChannels, type Channels } from "../../../lib/api/commands/pubsub/channels.ts";
import { STREAM_LIMITS } from "../../../lib/api/http/io/event-stream.ts";
import { distribute, Inbox, unreadMessageBytes } from "../../../lib/runtime/fan-out.ts";
import { FAN_OUT } from "../../../lib/runtime/fan-out/limits.ts";
import { isTurnOver } from "../../../lib/runtime/turns.ts";
import { compared } from "../../support/explained.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connectResp } from "../redis/resp-client.ts";
import { openRedis, openWatch } from "./crowd.ts";

const publicationOf = (channel: string, message: string) => ({ channel: Buffer.from(channel), message: Buffer.from(message) });

/** A subscriber without a socket. One that is stalled takes only its first chunk. */
function subscribe(channels: Channels, kind: "channel" | "pattern", name: string, isStalled = false) {
  const chunks: Uint8Array[] = [];
  const write = (chunk: Uint8Array): void => {
    chunks.push(chunk);
    if (!isStalled) inbox.resume();
  };
  const inbox: Inbox = new Inbox({ partsOf: ({ bytes }) => [bytes], write, onOverflow: () => undefined }, Infinity);
  inbox.resume();
  const subscriptions = channels.open({ inbox });
  subscriptions.add(kind, name);
  return { chunks, inbox, subscriptions };
}

test.serial("a burst is one write for each subscriber, and all share its bytes", async (t) => {
  const channels = createChannels(() => undefined);
  const subscribers = Array.from({ length: 100 }, () => subscribe(channels, "channel", "news"));
  for (let at = 0; at < 200; at++) channels.deliver(publicationOf("news", String(at)));
  await until("all are written", () => subscribers.every(({ chunks }) => chunks.length > 0));
  t.is(new Set(subscribers.flatMap(({ chunks }) => chunks)).size, 1);
  t.is(String(subscribers[0]!.chunks[0]).match(/message/g)!.length, 200);
  t.is(unreadMessageBytes(), 0);
});

test.serial("a stalled subscriber does not delay its publisher", async (t) => {
  const channels = createChannels(() => undefined);
  const { inbox, chunks } = subscribe(channels, "channel", "news", true);
  t.teardown(() => inbox.close());
  await channels.publish(publicationOf("news", "first"));
  await until("it has stalled", () => chunks.length > 0);
  for (let left = 10; left > 0; left--) {
    t.is(channels.publish(publicationOf("news", "x".repeat(100_000))), 1);
    await nextIteration();
  }
});

test.serial("at the limit of all inboxes the stalled readers go, not a fast one after a burst, nor one that holds little", async (t) => {
  const { heldBytesMax } = FAN_OUT;
  t.teardown(() => void Object.assign(FAN_OUT, { heldBytesMax }));
  FAN_OUT.heldBytesMax = 1_000_000;
  const channels = createChannels(() => undefined);
  const names = ["little", "fast", "a", "b", "c", "d"];
  const readers = names.map((name) => subscribe(channels, "channel", name, name !== "fast"));
  t.teardown(() => readers.forEach(({ inbox }) => inbox.close()));
  for (const name of names) channels.deliver(publicationOf(name, "first"));
  await until("they have stalled", () => readers.every(({ chunks }) => chunks.length > 0));
  for (const [name, kB] of Object.entries({ little: 1, a: 200, b: 200, c: 200, d: 200, fast: 400 })) {
    channels.deliver(publicationOf(name, "x".repeat(1_000 * kB)));
    distribute();
  }
  t.deepEqual(
    names.filter((_, at) => readers[at]!.inbox.isEmpty),
    ["a", "b"],
  );
});

test.serial("a publisher waits for the node to deliver, so little piles up for a fast subscriber", async (t) => {
  const { roundBytes } = FAN_OUT;
  t.teardown(() => void Object.assign(FAN_OUT, { roundBytes }));
  // As beside a thousand others, the subscriber gets the smallest chunk in each round.
  FAN_OUT.roundBytes = 0;
  const { port } = await startTestNode(t);
  const [subscriber, publisher] = [await openRedis(t, port, "SUBSCRIBE news"), await connectResp(t, port)];
  let most = 0;
  for (let left = 60; left > 0; left--) {
    await publisher("PUBLISH", "news", "x".repeat(200_000));
    most = Math.max(most, unreadMessageBytes());
  }
  await until("all arrive", () => subscriber.count === 60 || subscriber.socket.destroyed);
  t.is(subscriber.count, 60);
  t.true(...compared(most, "<", 1_000_000));
});

test.serial("beside many patterns, a burst from a peer or of key events takes turns, and keeps its order", async (t) => {
  const channels = createChannels(() => undefined);
  for (let at = 0; at < 200; at++) subscribe(channels, "pattern", `*:${at}`);
  const { chunks, inbox } = subscribe(channels, "channel", "a");
  while (!isTurnOver());
  for (const text of ["first", "second"]) channels.deliver(publicationOf("a", text));
  distribute();
  t.true(inbox.isEmpty);
  await until("all arrive", () => chunks.join("").includes("second"));
  t.regex(chunks.join(""), /first[^]*second/);
});

test.serial("a peer's frames are acknowledged as the node delivers them, so little piles up for a fast subscriber", async (t) => {
  const { roundBytes } = FAN_OUT;
  t.teardown(() => void Object.assign(FAN_OUT, { roundBytes }));
  FAN_OUT.roundBytes = 0;
  const channels = createChannels(() => undefined);
  const { inbox } = subscribe(channels, "channel", "news");
  t.teardown(() => inbox.close());
  let most = 0;
  for (let left = 30; left > 0; left--) {
    await channels.deliverAll([publicationOf("news", "x".repeat(200_000))]);
    // The next frame arrives in a later iteration of the event loop.
    await nextIteration();
    most = Math.max(most, inbox.bytes);
  }
  t.true(...compared(most, "<", 1_000_000));
});

test.serial("beside many patterns, a peer's frame is acknowledged only when all its messages have been matched", async (t) => {
  const channels = createChannels(() => undefined);
  const patterns = Array.from({ length: 200 }, (_, at) => subscribe(channels, "pattern", `*:${at}`));
  const { chunks, inbox } = subscribe(channels, "channel", "a", true);
  t.teardown(() => [inbox, ...patterns.map((one) => one.inbox)].forEach((one) => one.close()));
  while (!isTurnOver());
  await channels.deliverAll([publicationOf("a", "first"), publicationOf("a", "second")]);
  distribute();
  t.regex([...chunks, inbox.take()].join(""), /first[^]*second/);
});

longTest("a watcher whose heartbeat is late is not taken for stalled", async (t) => {
  const { heartbeatMs } = STREAM_LIMITS;
  t.teardown(() => void Object.assign(STREAM_LIMITS, { heartbeatMs }));
  Object.assign(STREAM_LIMITS, { heartbeatMs: 12_000 });
  const { socket } = await openWatch(t, (await startTestNode(t)).port, "");
  let text = "";
  socket.on("data", (chunk: Buffer) => (text += String(chunk)));
  await until("a heartbeat", () => text.includes(": \nid") || socket.destroyed);
  t.false(socket.destroyed);
});

test.serial("the counts follow the subscriptions", (t) => {
  const channels = createChannels(() => undefined);
  const wanted = [subscribe(channels, "pattern", "*"), subscribe(channels, "channel", "__keyevent@0__:set")];
  const others = [subscribe(channels, "pattern", "a*"), subscribe(channels, "channel", "_"), subscribe(channels, "channel", "_")];
  others[0]!.subscriptions.add("shard", "__key");
  t.deepEqual(channels.counts, { channel: 2, pattern: 2, shard: 1, keyEvents: 2, subscribers: 5 });
  for (const { subscriptions } of wanted) subscriptions.close();
  t.deepEqual(channels.counts, { channel: 1, pattern: 1, shard: 1, keyEvents: 0, subscribers: 3 });
});

/**
 * Sends messages to many readers: pub/sub messages to subscribers, and events to watchers.
 *
 * Sending a message only appends it to its topic's batch, whatever the number of readers. Once in each iteration of the event loop, all
 * readers of the topic get that batch into their inboxes, where they share it. The inboxes are written in turns, and each writes its next
 * chunk only when its socket has taken the last one.
 *
 *   this file             collects the messages of each topic, and makes publishers wait
 *   fan-out/batches.ts    the batches that wait for a reader, and their memory
 *   fan-out/inbox.ts      one reader's output, and which readers are dropped when memory is short
 *   fan-out/writers.ts    whose turn it is to write, and how much
 *
 * Like the event loop, their state belongs to the process, so all nodes in it share one set of limits.
 */
import { batchOf, nextGeneration, type Message } from "./fan-out/batches.ts";
import { dropSlowestReaders, type Inbox } from "./fan-out/inbox.ts";
import { FAN_OUT } from "./fan-out/limits.ts";
import { writers } from "./fan-out/writers.ts";

export { unreadMessageBytes, type Message } from "./fan-out/batches.ts";
export { Inbox, type Sink } from "./fan-out/inbox.ts";

/** A channel, a pattern or a prefix, as its readers. Call `distribute` before you change them. */
export type Topic<M extends Message = Message> = ReadonlySet<{ readonly inbox: Inbox<M> }>;

const topics = {
  /** The messages that were sent since the last `distribute`. */
  undistributed: new Map<Topic, Message[]>(),
  /** Only these topics can make a publisher wait. So a publisher need not look at each reader of the others. */
  maybeBacklogged: new WeakSet<Topic>(),
};

/** The message reaches those who read the topic now. Numbers must rise. */
export function send<M extends Message>(topic: Topic<M>, message: M): void {
  if (topics.undistributed.size === 0) setImmediate(distribute);
  const messages = topics.undistributed.get(topic);
  if (messages === undefined) topics.undistributed.set(topic, [message]);
  else if (messages.push(message) >= FAN_OUT.batchMessagesMax) distribute();
}

/** Puts all that was sent into the inboxes. */
export function distribute(): void {
  const due = topics.undistributed;
  if (due.size === 0) return;
  topics.undistributed = new Map();
  const generation = nextGeneration();
  for (const [topic, messages] of due) {
    const batch = batchOf(messages, generation);
    for (const { inbox } of topic) {
      inbox.receive(batch);
      if (inbox.isBacklogged) topics.maybeBacklogged.add(topic);
    }
  }
  dropSlowestReaders();
}

/** Resolves when the node has caught up with the readers of these topics; undefined if it has. It does not wait for a slow reader. */
export function caughtUp(published: readonly Topic[]): Promise<void> | undefined {
  if (!published.some(hasBackloggedReader)) return undefined;
  return new Promise<void>((resolve) => writers.turns.add(resolve)).then(() => caughtUp(published));
}

function hasBackloggedReader(topic: Topic): boolean {
  if (!topics.maybeBacklogged.has(topic)) return false;
  for (const { inbox } of topic) if (inbox.isBacklogged) return true;
  topics.maybeBacklogged.delete(topic);
  return false;
}

/** Commands of channels: one that publishes, for everybody, and those of a connection that listens. */
import { NO_KEYS, type Command } from "./command.ts";
import { parseGlob } from "./glob.ts";
import { Push, Refused, Several, type Reply } from "./reply.ts";
import type { Channels, SubscriptionKind, Subscriptions } from "../redis/channels.ts";

export const PUBLISH: Command = {
  name: "PUBLISH",
  takes: "channel message",
  count: [2, 2],
  effect: "write",
  keys: NO_KEYS,
  about: "Tells a message to those who listen at any node, and counts those of this one",
  // Both are views of the packet that they came in, and may wait for a slow peer.
  run: ({ channels }, [channel, message]) => channels.publish({ channel: Buffer.from(channel!), message: Buffer.from(message!) }),
};

const WORDS = { channel: ["subscribe", "unsubscribe"], pattern: ["psubscribe", "punsubscribe"] } as const;

export function subscribe(subscriptions: Subscriptions, kind: SubscriptionKind, names: readonly Buffer[]): Reply {
  return new Several(names.map((name) => new Push([WORDS[kind][0], name, subscriptions.add(kind, name.toString("latin1"))])));
}

/** Without names: from all. */
export function unsubscribe(subscriptions: Subscriptions, kind: SubscriptionKind, names: readonly Buffer[]): Reply {
  const given = names.length > 0 ? names : subscriptions.names(kind).map((name) => Buffer.from(name, "latin1"));
  const word = WORDS[kind][1];
  if (given.length === 0) return new Push([word, null, subscriptions.count]);
  return new Several(given.map((name) => new Push([word, name, subscriptions.remove(kind, name.toString("latin1"))])));
}

export function tellOfChannels(channels: Channels, word: string, given: readonly Buffer[]): Reply {
  if (word === "NUMPAT" && given.length === 0) return channels.patterns();
  if (word === "NUMSUB") return given.flatMap((name) => [name, channels.listenersOf(name.toString("latin1"))]);
  if (word !== "CHANNELS" || given.length > 1)
    throw new Refused(`ERR unknown subcommand '${word.slice(0, 40)}': PUBSUB takes CHANNELS [pattern], NUMSUB [channel ...] and NUMPAT`);
  const glob = given.length === 0 ? undefined : parseGlob(given[0]!.toString("latin1"));
  return channels
    .channels()
    .filter((name) => glob?.matches(name) !== false)
    .map((name) => Buffer.from(name, "latin1"));
}

/** Pub/sub commands: PUBLISH, which every protocol can run, and the subscription commands of a Redis connection. */
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { NO_KEYS, type Command } from "../command.ts";
import { parseGlob } from "../glob.ts";
import { Push, CommandError, MultiReply, sizeOfReply, type Reply } from "../reply.ts";
import { checkChannel, shardChannel, type Channels, type SubscriptionKind, type Subscriptions } from "./channels.ts";

export const PUBLISH: Command = {
  name: "PUBLISH",
  usage: "channel message",
  count: [2, 2],
  // It waits for the writes before it, so that a subscriber can read them.
  effect: "change",
  keys: NO_KEYS,
  about: "Sends a message to the subscribers on all nodes; returns the number on this node",
  run({ channels }, [channel, message]) {
    checkChannel(channel!);
    if (channels.isReserved(channel!))
      throw new CommandError(`ERR only the node publishes on ${String(channel)}, because Sentinel clients trust it: use another channel`);
    // Copied, because the arguments are views of a network packet and may be queued for a slow peer.
    return channels.publish({ channel: Buffer.from(channel!), message: Buffer.from(message!) });
  },
};

export const SPUBLISH: Command = {
  ...PUBLISH,
  name: "SPUBLISH",
  about: "Like PUBLISH, for the subscribers of a shard channel",
  run({ channels }, [channel, message]) {
    checkChannel(channel!);
    return channels.publish({ channel: shardChannel(channel!), message: Buffer.from(message!) });
  },
};

const REPLY_KINDS = {
  shard: ["ssubscribe", "sunsubscribe"],
  channel: ["subscribe", "unsubscribe"],
  pattern: ["psubscribe", "punsubscribe"],
} as const;

export function subscribe(subscriptions: Subscriptions, kind: SubscriptionKind, names: readonly Buffer[]): Reply {
  return new MultiReply(names.map((name) => new Push([REPLY_KINDS[kind][0], name, subscriptions.add(kind, name.toString("latin1"))])));
}

/** Without names, removes every subscription of this kind. */
export function unsubscribe(subscriptions: Subscriptions, kind: SubscriptionKind, names: readonly Buffer[]): Reply {
  const args = names.length > 0 ? names : subscriptions.names(kind).map((name) => Buffer.from(name, "latin1"));
  const word = REPLY_KINDS[kind][1];
  if (args.length === 0) return new Push([word, null, subscriptions.countLike(kind)]);
  return new MultiReply(args.map((name) => new Push([word, name, subscriptions.remove(kind, name.toString("latin1"))])));
}

export function runPubsub(channels: Channels, word: string, args: readonly Buffer[]): Reply | Promise<Reply> {
  if (word === "NUMPAT" && args.length === 0) return channels.counts.pattern;
  const kind = word.startsWith("SHARD") ? "shard" : "channel";
  const question = word.replace(/^SHARD/, "");
  if (question === "NUMSUB")
    return channels
      .countEverywhere(kind === "shard" ? args.map(shardChannel) : args)
      .then((counts) => args.flatMap((name, i) => [name, counts[i]!]));
  if (question !== "CHANNELS" || args.length > 1)
    throw new CommandError(
      `ERR unknown subcommand '${word.slice(0, 40)}': PUBSUB takes [SHARD]CHANNELS [pattern], [SHARD]NUMSUB [channel ...] and NUMPAT`,
    );
  const glob = args.length === 0 ? undefined : parseGlob(args[0]!.toString("latin1"));
  const names = channels.channels(kind).filter((name) => glob?.matches(name) !== false);
  new ReplyBudget().spend(names.length, sizeOfReply(names));
  return names.map((name) => Buffer.from(name, "latin1"));
}

/**
 * The pub/sub subscriptions of this node. Messages come from local clients, from other nodes, and from keyspace notifications.
 *
 * Delivery is at most once, to the current subscribers on all nodes that are up. Messages are not stored. As in Redis, a subscriber that
 * reads too slowly is disconnected, because its backlog would grow without limit.
 *
 * Names have one character per byte (latin1), so comparison and pattern matching work on bytes, as in Redis.
 */
import { parseGlob, type Glob } from "../glob.ts";
import { encodeReplies, Push, CommandError, type Protocol, type Reply } from "../reply.ts";

/** A client's connection. */
export interface Subscriber {
  readonly protocol: Protocol;
  /** The address of this machine to which the client has connected. */
  readonly localAddress?: string | undefined;
  readonly subscriptions?: Pick<Subscriptions, "count">;
  /** `receivers` clients get the same bytes. */
  sendMessage(bytes: Buffer, receivers: number): void;
}

export interface Publication {
  readonly channel: Uint8Array;
  readonly message: Uint8Array;
}

export type CountSubscribers = (channels: readonly Uint8Array[]) => Promise<readonly number[]>;

export interface Channels {
  /** Delivers locally and forwards to the other nodes. Returns the number of local subscribers. */
  publish(publication: Publication): number;
  /** Delivers to local subscribers only, and returns their number. */
  deliver(publication: Publication): number;
  /** Keeps these channels for `announce`. Other messages on them are dropped, since a peer with other flags may accept and forward them. */
  reserve(names: readonly string[]): void;
  isReserved(channel: Uint8Array): boolean;
  /** Sends each local subscriber of a reserved channel a message of its own, if there is one. */
  announce(name: string, messageFor: (subscriber: Subscriber, byPattern: boolean) => string | undefined): void;
  /** How many local subscribers would receive a message on this channel. */
  countReceivers(channel: Uint8Array): number;
  /** Creates the subscription set of one client. */
  open(subscriber: Subscriber): Subscriptions;
  /** Called when a channel or pattern gets its first subscriber or loses its last. */
  onChange(changed: () => void): void;
  /** The channels that have subscribers. */
  channels(kind?: "channel" | "shard"): readonly string[];
  countSubscribers(channel: Uint8Array): number;
  /** The subscribers of each channel on all nodes that are up. */
  readonly countEverywhere: CountSubscribers;
  patterns(): number;
  /** Whether any subscription could match a channel name with this prefix. */
  hasSubscribersFor(prefix: string): boolean;
}

export type SubscriptionKind = "channel" | "pattern" | "shard";

/** Every node gets every message, so a shard channel is an ordinary one under a name of its own. Patterns do not match it. */
const SHARD_PREFIX = "\0shard\0";

export function shardChannel(name: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(SHARD_PREFIX), name]);
}

export interface Subscriptions {
  readonly count: number;
  /** About the memory that they take. */
  readonly bytes: number;
  /** Returns the new number of subscriptions. As in Redis, shard channels are counted apart. Throws CommandError. */
  add(kind: SubscriptionKind, name: string): number;
  remove(kind: SubscriptionKind, name: string): number;
  countLike(kind: SubscriptionKind): number;
  names(kind: SubscriptionKind): readonly string[];
  close(): void;
}

/** The maximum number of channels and patterns per client. */
const SUBSCRIPTIONS_MAX = 10_000;

/** Every message is matched against every pattern, so the names of channels and the patterns of a client must be short. */
const CHANNEL_BYTES_MAX = 2_048;
const PATTERN_BYTES_PER_CLIENT = 512 * 1024;

/** A parsed pattern has a function for each character. */
const MEMORY_PER_PATTERN_BYTE = 128;

/** Throws CommandError. */
export function checkChannel({ length }: Uint8Array | string): void {
  if (length > CHANNEL_BYTES_MAX) throw new CommandError(`ERR the name of a channel is limited to ${CHANNEL_BYTES_MAX} bytes`);
}

interface Pattern {
  readonly glob: Glob;
  readonly subscribers: Set<Subscriber>;
}

/** `toPeers` forwards a published message to the other nodes. */
export function createChannels(toPeers: (publication: Publication) => void, countAtPeers?: CountSubscribers): Channels {
  const channels = new Map<string, Set<Subscriber>>();
  const patterns = new Map<string, Pattern>();
  const changed: (() => void)[] = [];
  const reserved = new Set<string>();

  const subscribersAt = (kind: SubscriptionKind, name: string): Set<Subscriber> | undefined =>
    kind === "pattern" ? patterns.get(name)?.subscribers : channels.get(storedName(kind, name));

  const countSubscribers = (channel: Uint8Array): number => channels.get(latin1Of(channel))?.size ?? 0;

  const register = (kind: SubscriptionKind, name: string): Set<Subscriber> => {
    const subscribers = new Set<Subscriber>();
    if (kind === "pattern") patterns.set(name, { glob: parseGlob(name), subscribers });
    else channels.set(storedName(kind, name), subscribers);
    return subscribers;
  };

  const deliver = ({ channel, message }: Publication): number => {
    const name = latin1Of(channel);
    if (reserved.has(name)) return 0;
    if (name.startsWith(SHARD_PREFIX)) return sendToAll(channels.get(name), ["smessage", channel.subarray(SHARD_PREFIX.length), message]);
    let receivers = sendToAll(channels.get(name), ["message", channel, message]);
    for (const [pattern, { glob, subscribers }] of patterns)
      if (matches(glob, name)) receivers += sendToAll(subscribers, ["pmessage", Buffer.from(pattern, "latin1"), channel, message]);
    return receivers;
  };

  const announce: Channels["announce"] = (name, messageFor) => {
    const send = (subscribers: Iterable<Subscriber>, head: readonly Reply[]): void => {
      for (const subscriber of subscribers) {
        const message = messageFor(subscriber, head.length > 1);
        if (message !== undefined) sendToAll(new Set([subscriber]), [...head, name, message]);
      }
    };
    send(channels.get(name) ?? [], ["message"]);
    for (const [pattern, { glob, subscribers }] of patterns)
      if (matches(glob, name)) send(subscribers, ["pmessage", Buffer.from(pattern, "latin1")]);
  };

  const open = (subscriber: Subscriber): Subscriptions => {
    const own = { channel: new Set<string>(), pattern: new Set<string>(), shard: new Set<string>() };
    const nameBytes = { channel: 0, pattern: 0, shard: 0 };
    // These are fields and not getters because they are read for every command.
    const recount = (kind: SubscriptionKind): number => {
      subscriptions.bytes = nameBytes.channel + nameBytes.shard + MEMORY_PER_PATTERN_BYTE * nameBytes.pattern;
      subscriptions.count = own.channel.size + own.pattern.size + own.shard.size;
      return subscriptions.countLike(kind);
    };
    const subscriptions: Subscriptions & { count: number; bytes: number } = {
      count: 0,
      bytes: 0,
      add(kind, name) {
        if (own[kind].has(name)) return recount(kind);
        if (subscriptions.count >= SUBSCRIPTIONS_MAX)
          throw new CommandError(`ERR a client can subscribe to at most ${SUBSCRIPTIONS_MAX} channels and patterns`);
        checkChannel(name);
        if (kind === "channel" && name.startsWith(SHARD_PREFIX)) throw new CommandError("ERR this name is reserved for shard channels");
        if (kind === "pattern" && nameBytes.pattern + name.length > PATTERN_BYTES_PER_CLIENT)
          throw new CommandError(`ERR the patterns of a client are limited to ${PATTERN_BYTES_PER_CLIENT} bytes together`);
        own[kind].add(name);
        nameBytes[kind] += name.length;
        const existing = subscribersAt(kind, name);
        (existing ?? register(kind, name)).add(subscriber);
        if (existing === undefined) for (const callback of changed) callback();
        return recount(kind);
      },
      remove(kind, name) {
        if (!own[kind].delete(name)) return recount(kind);
        nameBytes[kind] -= name.length;
        const subscribers = subscribersAt(kind, name)!;
        subscribers.delete(subscriber);
        if (subscribers.size > 0) return recount(kind);
        (kind === "pattern" ? patterns : channels).delete(storedName(kind, name));
        for (const callback of changed) callback();
        return recount(kind);
      },
      countLike: (kind) => (kind === "shard" ? own.shard.size : own.channel.size + own.pattern.size),
      names: (kind) => [...own[kind]],
      close() {
        for (const kind of ["channel", "pattern", "shard"] as const) for (const name of own[kind]) subscriptions.remove(kind, name);
      },
    };
    return subscriptions;
  };

  return {
    deliver,
    announce,
    reserve: (names) => names.forEach((name) => reserved.add(name)),
    isReserved: (channel) => reserved.size > 0 && reserved.has(latin1Of(channel)),
    open,
    publish(publication) {
      toPeers(publication);
      return deliver(publication);
    },
    onChange: (callback) => {
      changed.push(callback);
    },
    channels(kind = "channel") {
      const names = [...channels.keys()].filter((name) => name.startsWith(SHARD_PREFIX) === (kind === "shard"));
      return kind === "shard" ? names.map((name) => name.slice(SHARD_PREFIX.length)) : names;
    },
    countSubscribers,
    async countEverywhere(names) {
      const elsewhere = names.length === 0 ? [] : await countAtPeers?.(names);
      return names.map((name, i) => countSubscribers(name) + (elsewhere?.[i] ?? 0));
    },
    patterns: () => patterns.size,
    countReceivers(channel) {
      const name = latin1Of(channel);
      const all = [...patterns.values()].filter(({ glob }) => matches(glob, name));
      return all.reduce((sum, { subscribers }) => sum + subscribers.size, channels.get(name)?.size ?? 0);
    },
    hasSubscribersFor(prefix) {
      for (const name of channels.keys()) if (name.startsWith(prefix)) return true;
      for (const { glob } of patterns.values()) if (glob.prefix.startsWith(prefix) || prefix.startsWith(glob.prefix)) return true;
      return false;
    },
  };
}

function storedName(kind: SubscriptionKind, name: string): string {
  return kind === "shard" ? SHARD_PREFIX + name : name;
}

/** A subscriber's costly pattern must not fail the publisher. */
function matches(glob: Glob, channel: string): boolean {
  try {
    return glob.matches(channel);
  } catch {
    return false;
  }
}

function sendToAll(subscribers: ReadonlySet<Subscriber> | undefined, parts: readonly Reply[]): number {
  if (subscribers === undefined) return 0;
  // A subscriber that is too slow leaves the set.
  const count = subscribers.size;
  const encoded = new Map<Protocol, Buffer>();
  for (const subscriber of subscribers) {
    const { protocol } = subscriber;
    let bytes = encoded.get(protocol);
    if (bytes === undefined) encoded.set(protocol, (bytes = encodeReplies([new Push(parts)], protocol)));
    subscriber.sendMessage(bytes, count);
  }
  return count;
}

function latin1Of({ buffer, byteOffset, byteLength }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString("latin1");
}

/**
 * Who listens to which channels at this node, and what is published for them: by clients of this node, by other nodes, and of keys that change.
 *
 * A message reaches those who listen when it comes, at all nodes that are up, once. Nobody keeps it. Who takes his messages too slowly is cut off, as
 * with Redis, because a list of what he has missed would be kept otherwise.
 *
 * Names are bytes here, one a character (latin1): two names are the same, and a pattern matches, as with Redis.
 */
import { parseGlob, type Glob } from "../commands/glob.ts";
import { encodeReplies, Push, Refused, type Protocol, type Reply } from "../commands/reply.ts";

/** A client's connection. */
export interface Listener {
  readonly protocol: Protocol;
  tell(bytes: Buffer): void;
}

export interface Publication {
  readonly channel: Uint8Array;
  readonly message: Uint8Array;
}

export interface Channels {
  /** Tells those who listen here, whom it counts, and the other nodes. */
  publish(publication: Publication): number;
  /** Tells those who listen here, and counts them. */
  tell(publication: Publication): number;
  /** How many would be told here. */
  reach(channel: Uint8Array): number;
  /** What one client listens to, until it is closed. */
  open(listener: Listener): Subscriptions;
  /** Called when somebody begins to listen where nobody did, and when the last one ends. */
  onChange(changed: () => void): void;
  /** Names of channels that somebody listens to. */
  channels(): readonly string[];
  listenersOf(channel: string): number;
  patterns(): number;
  /** Whether a name that begins so may reach anybody. */
  isHeard(prefix: string): boolean;
}

export type SubscriptionKind = "channel" | "pattern";

export interface Subscriptions {
  readonly count: number;
  /** How many there are then. Throws Refused. */
  add(kind: SubscriptionKind, name: string): number;
  remove(kind: SubscriptionKind, name: string): number;
  names(kind: SubscriptionKind): readonly string[];
  close(): void;
}

/** Of one client. */
const SUBSCRIPTIONS_MAX = 10_000;

interface Pattern {
  readonly glob: Glob;
  readonly listeners: Set<Listener>;
}

/** `toPeers`: takes a publication to the other nodes. */
export function createChannels(toPeers: (publication: Publication) => void): Channels {
  const channels = new Map<string, Set<Listener>>();
  const patterns = new Map<string, Pattern>();
  const changed: (() => void)[] = [];

  const listenersAt = (kind: SubscriptionKind, name: string): Set<Listener> | undefined =>
    kind === "channel" ? channels.get(name) : patterns.get(name)?.listeners;

  const begin = (kind: SubscriptionKind, name: string): Set<Listener> => {
    const listeners = new Set<Listener>();
    if (kind === "channel") channels.set(name, listeners);
    else patterns.set(name, { glob: parseGlob(name), listeners });
    return listeners;
  };

  const tell = ({ channel, message }: Publication): number => {
    const name = latin1Of(channel);
    let told = tellAll(channels.get(name), ["message", channel, message]);
    for (const [pattern, { glob, listeners }] of patterns)
      if (glob.matches(name)) told += tellAll(listeners, ["pmessage", Buffer.from(pattern, "latin1"), channel, message]);
    return told;
  };

  const open = (listener: Listener): Subscriptions => {
    const own = { channel: new Set<string>(), pattern: new Set<string>() };
    // `count` is kept, and no getter: it is read before every command.
    const recount = (): number => (subscriptions.count = own.channel.size + own.pattern.size);
    const subscriptions: Subscriptions & { count: number } = {
      count: 0,
      add(kind, name) {
        if (own[kind].has(name)) return recount();
        if (recount() >= SUBSCRIPTIONS_MAX) throw new Refused(`ERR a client listens to ${SUBSCRIPTIONS_MAX} channels and patterns at most`);
        own[kind].add(name);
        const there = listenersAt(kind, name);
        (there ?? begin(kind, name)).add(listener);
        if (there === undefined) for (const told of changed) told();
        return recount();
      },
      remove(kind, name) {
        const listeners = own[kind].delete(name) ? listenersAt(kind, name) : undefined;
        listeners?.delete(listener);
        if (listeners?.size !== 0) return recount();
        (kind === "channel" ? channels : patterns).delete(name);
        for (const told of changed) told();
        return recount();
      },
      names: (kind) => [...own[kind]],
      close() {
        for (const kind of ["channel", "pattern"] as const) for (const name of own[kind]) subscriptions.remove(kind, name);
      },
    };
    return subscriptions;
  };

  return {
    tell,
    open,
    publish(publication) {
      toPeers(publication);
      return tell(publication);
    },
    onChange: (told) => void changed.push(told),
    channels: () => [...channels.keys()],
    listenersOf: (channel) => channels.get(channel)?.size ?? 0,
    patterns: () => patterns.size,
    reach(channel) {
      const name = latin1Of(channel);
      const all = [...patterns.values()].filter(({ glob }) => glob.matches(name));
      return all.reduce((sum, { listeners }) => sum + listeners.size, channels.get(name)?.size ?? 0);
    },
    isHeard(prefix) {
      for (const name of channels.keys()) if (name.startsWith(prefix)) return true;
      for (const { glob } of patterns.values()) if (glob.prefix.startsWith(prefix) || prefix.startsWith(glob.prefix)) return true;
      return false;
    },
  };
}

function tellAll(listeners: ReadonlySet<Listener> | undefined, parts: readonly Reply[]): number {
  if (listeners === undefined) return 0;
  const encoded = new Map<Protocol, Buffer>();
  for (const listener of listeners) {
    const { protocol } = listener;
    let bytes = encoded.get(protocol);
    if (bytes === undefined) encoded.set(protocol, (bytes = encodeReplies([new Push(parts)], protocol)));
    listener.tell(bytes);
  }
  return listeners.size;
}

function latin1Of({ buffer, byteOffset, byteLength }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString("latin1");
}

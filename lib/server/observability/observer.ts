/**
 * What a node says, hears and does, as events for GET /v1/events. They are taken down where messages come and go and where decisions are
 * carried out (node/node.ts); the replica, which decides, knows nothing of it.
 *
 * A node that nobody looks at pays a comparison for each message between nodes, and nothing for a client's request. It begins to take notes with
 * the first listener, and goes on for a minute after the last one, so that a connection that broke can go on where it was.
 */
import { createEventLog, renderEvent, type EventLog } from "../../api/http/exchange/event-log.ts";
import type { NodeEvent, NodeEvents } from "../../api/http/v1/node-events.ts";
import { formatIncarnation } from "../../core/data/dot.ts";
import { storeHash } from "../../core/data/digest.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { ReplicaEvent } from "../../core/interface/output.ts";
import type { Clock } from "../../core/ports.ts";
import type { Message } from "../../core/wire/message.ts";
import type { MessageListener } from "../../cluster/node/node.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import { hashIn, namesOf, saidIn, seenIn } from "./message-summary.ts";
import { showKeys } from "./shown-keys.ts";

export interface Observer extends MessageListener, NodeEvents {
  onEvent(event: ReplicaEvent): void;
  /** These keys hold something else now. */
  onChanged(keys: readonly EntryKey[]): void;
  stop(): void;
}

export interface ObserverDeps {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly kv: () => Pick<Kv, "list" | "siblings">;
}

const LOG_LIMITS = { eventsMax: 1_000, bytesMax: 4 * 1024 * 1024 } as const;

/** Longer than a page takes to be loaded anew, or a client to come back. */
const REMEMBER_MS = 60_000;

/** More often nobody can look at what a node holds. A few changes in a row are told at once: before what the node says of them to others. */
const STORE_EVERY_MS = 50;
const AT_ONCE_MAX = 10;

export function createObserver(deps: ObserverDeps): Observer {
  const { replica, clock } = deps;
  const log = createEventLog<NodeEvent>(LOG_LIMITS);
  let isOn = false;
  let listeners = 0;
  let forgetting: NodeJS.Timeout | undefined;

  const add = (name: string, fields: object, keys?: object): void => {
    const about = { ...timesNow(clock), ...fields };
    log.add((id, number) => {
      const bytesOf = (data: object): Uint8Array => Buffer.from(renderEvent(id, name, JSON.stringify(data)), "utf8");
      return { number, bytes: bytesOf(about), withKeys: keys === undefined ? undefined : bytesOf({ ...about, ...keys }) };
    });
  };
  const storeNews = createStoreNews(deps, add);
  /** The first note is what the node holds: what comes after it can be understood. */
  const takeNotes = (): void => {
    clearTimeout(forgetting);
    if (isOn) return;
    isOn = true;
    storeNews.tellAll();
  };
  const forgetLater = (): void => void (forgetting = setTimeout(stopTakingNotes, REMEMBER_MS).unref());
  const stopTakingNotes = (): void => {
    isOn = false;
    storeNews.stop();
    log.interrupt();
  };
  const listened: EventLog<NodeEvent> = {
    get lastId() {
      return log.lastId;
    },
    get remembered() {
      return log.remembered;
    },
    since: (id) => log.since(id),
    listen(listener) {
      takeNotes();
      listeners++;
      const unlisten = log.listen(listener);
      return () => {
        unlisten();
        if (--listeners === 0) forgetLater();
      };
    },
  };
  /** By whichever address or id the peer is known here. */
  const peerOf = (address: string, { extras }: Pick<Message, "extras"> = {}) => {
    const { membership } = replica;
    const byId = extras?.id === undefined ? undefined : membership.findNode({ id: extras.id, instance: "" });
    const member = byId ?? membership.find(address);
    return { peer: member?.address ?? address, name: member?.name ?? "" };
  };
  const addMessage = (way: "sent" | "received", peer: object, message: Message, comparedWith?: string): void => {
    const same = comparedWith === undefined ? undefined : hashIn(message) === comparedWith;
    add(message.kind, { way, ...peer, exchange: message.exchange, ...saidIn(message), same });
  };
  return {
    get isOn() {
      return isOn;
    },
    log: listened,
    expect() {
      takeNotes();
      if (listeners === 0) forgetLater();
    },
    begin: (withKeys, lastId) => renderEvent(lastId, "store", JSON.stringify({ ...timesNow(clock), ...storeNews.now(withKeys) })),
    sent: (to, message) => addMessage("sent", peerOf(to), message),
    received: (from, message) =>
      addMessage("received", peerOf(from, message), message, hashIn(message) === undefined ? undefined : hashOf(replica)),
    replied: (to, reply, asked) => addMessage("sent", peerOf(to, asked), reply, hashIn(asked)),
    onEvent(event) {
      if (!isOn) return;
      const told = fieldsOf(event);
      if (told !== undefined) add(event.kind, { ...peerOf(told.peer), ...told });
      // A repair may end with nothing new but what this node has seen.
      if (event.kind === "repair-ended" || event.kind === "in-sync") storeNews.tell([]);
    },
    onChanged: (keys) => void (isOn && storeNews.tell(keys)),
    stop() {
      clearTimeout(forgetting);
      stopTakingNotes();
    },
  };
}

function timesNow(clock: Clock): { readonly atMs: number; readonly machineMs: number } {
  // All processes of a machine share this clock, so it puts the events of several nodes in order.
  const [seconds, nanoseconds] = process.hrtime();
  return { atMs: Math.round(clock.now().wallMs), machineMs: seconds * 1_000 + Math.round(nanoseconds / 1_000) / 1_000 };
}

function hashOf({ store: { root, count } }: Replica): string {
  return storeHash(root, count);
}

/** What is told of an event; undefined for those that concern no peer. */
function fieldsOf(event: ReplicaEvent): { readonly peer: string } | undefined {
  switch (event.kind) {
    case "peer-up":
    case "in-sync":
    case "differs":
    case "repair-started":
      return { peer: event.peer };
    case "peer-down":
      return { peer: event.peer, ...{ why: event.why } };
    case "repair-stalled":
      return { peer: event.peer, ...{ forMs: event.forMs, why: event.why } };
    case "refused":
      return { peer: event.peer, ...{ why: event.why } };
    case "repair-ended":
      return event.receipt;
    default:
      return undefined;
  }
}

interface StoreNews {
  /** What the node holds. */
  now(withKeys: boolean): object;
  tell(changed: readonly EntryKey[]): void;
  /** Whether it has changed or not, with the keys. */
  tellAll(): void;
  stop(): void;
}

/** Tells what the node holds whenever that changes; changes that follow each other quickly become one event. */
function createStoreNews({ replica, kv }: ObserverDeps, add: (name: string, fields: object, keys?: object) => void): StoreNews {
  const { store } = replica;
  let changed = new Set<EntryKey>();
  /** When all that was told would have been told, had there been a pause after each. */
  let paidMs = -Infinity;
  let last = "";
  let waiting: NodeJS.Timeout | undefined;

  const about = (): object => ({
    hash: storeHash(store.durable.root, store.durable.count),
    keys: store.durable.keyCount,
    values: store.durable.count,
    writesAs: store.incarnation && formatIncarnation(store.incarnation),
    seen: seenIn(store.context),
  });
  const tellNow = (): void => {
    waiting = undefined;
    paidMs = Math.max(paidMs, performance.now()) + STORE_EVERY_MS;
    const held = about();
    const text = JSON.stringify(held);
    if (changed.size > 0 || text !== last) add("store", { ...held, changed: namesOf(changed) }, showKeys(kv()));
    last = text;
    changed = new Set();
  };
  return {
    now: (withKeys) => (withKeys ? { ...about(), ...showKeys(kv()) } : about()),
    tellAll: () => add("store", about(), showKeys(kv())),
    tell(keys) {
      for (const key of keys.slice(0, CHANGED_MAX)) if (changed.size < CHANGED_MAX) changed.add(key);
      if (waiting !== undefined) return;
      const leftMs = paidMs - AT_ONCE_MAX * STORE_EVERY_MS - performance.now();
      if (leftMs <= 0) tellNow();
      else waiting = setTimeout(tellNow, leftMs).unref();
    },
    stop() {
      clearTimeout(waiting);
      waiting = undefined;
    },
  };
}

const CHANGED_MAX = 10;

/**
 * Who else is at the broker. Each node says "I am here" when it comes, whenever somebody new does, and with every round of pings; the broker, or the node
 * itself, says when it has left. So nodes that share nothing but the broker find each other.
 *
 * All that follows from such a hello is that the node is pinged. With a cluster key it is signed; one that is sent a second time does no harm.
 */
import { createHmac, type KeyObject } from "node:crypto";
import type { ClusterKeys } from "../auth/cluster-key.ts";
import { sameMac } from "../auth/signature.ts";

export interface Guest {
  /** The lasting id and the number drawn at the start, each as sixteen hexadecimal digits. */
  readonly id: string;
  readonly instance: string;
  readonly name: string;
  /** When it has come to the broker, by its own clock. */
  readonly sinceMs: number;
}

export interface PresenceDeps {
  readonly self: () => Guest;
  readonly keys: (() => ClusterKeys) | undefined;
  /** A guest that has said nothing for so long counts as gone. */
  readonly silenceMs: number;
  readonly publish: (hello: string) => void;
  readonly onHere: (guest: Guest, address: string) => void;
  readonly onLeft: (address: string) => void;
  readonly onRefused: (from: string, problem: string) => void;
}

/** More than a cluster with a list of members has. */
const GUESTS_MAX = 256;

const NAME_LENGTH_MAX = 255;

interface Heard {
  readonly guest: Guest;
  readonly heardMs: number;
}

export class Presence {
  readonly #deps: PresenceDeps;
  readonly #guests = new Map<string, Heard>();

  constructor(deps: PresenceDeps) {
    this.#deps = deps;
  }

  sayHello(): void {
    this.#deps.publish(this.#text({}));
  }

  /** What the broker says when this node's connection breaks, and the node itself when it stops. */
  lastWords(): string {
    return this.#text({ leaves: true });
  }

  /** Somebody has said hello, perhaps this node itself. */
  take(payload: Uint8Array, nowMs: number): void {
    const { self, keys, onHere, onLeft, onRefused } = this.#deps;
    const heard = readHello(Buffer.from(payload).toString("utf8"));
    if (heard === undefined) return;
    const { guest, leaves, text, mac } = heard;
    const own = self();
    if (guest.instance === own.instance) return;
    const address = addressOf(guest);
    if (keys !== undefined && !keys().some((key) => sameMac(macOf(key, text), mac))) {
      return onRefused(address, "it is at the broker without a key of this cluster: give it the same --cluster-key-file");
    }
    const known = this.#guests.get(address);
    if (leaves) {
      if (known?.guest.instance !== guest.instance) return;
      this.#guests.delete(address);
      return onLeft(address);
    }
    if (known === undefined && this.#guests.size >= GUESTS_MAX) this.#forgetSilent(nowMs);
    if (known === undefined && this.#guests.size >= GUESTS_MAX) return;
    this.#guests.set(address, { guest, heardMs: nowMs });
    if (known?.guest.instance !== guest.instance) this.sayHello();
    onHere(guest, address);
  }

  /** Where the node with this address reads; undefined if it is not here. */
  instanceOf(address: string): string | undefined {
    return this.#guests.get(address)?.guest.instance;
  }

  /** Those who were heard lately. */
  guests(nowMs: number): readonly Guest[] {
    return [...this.#guests.values()].filter(({ heardMs }) => nowMs - heardMs <= this.#deps.silenceMs).map(({ guest }) => guest);
  }

  /** The connection is gone: who is there now will say so when it is back. */
  forgetAll(): void {
    this.#guests.clear();
  }

  #forgetSilent(nowMs: number): void {
    for (const [address, { heardMs }] of this.#guests) if (nowMs - heardMs > this.#deps.silenceMs) this.#guests.delete(address);
  }

  #text(more: { readonly leaves?: true }): string {
    const { id, instance, name, sinceMs } = this.#deps.self();
    const text = JSON.stringify({ id, instance, name, sinceMs, ...more });
    const key = this.#deps.keys?.()[0];
    return key === undefined ? text : `${text}\n${macOf(key, text)}`;
  }
}

/** The address at which a node is reached through the broker. */
export function addressOf({ name, id }: Pick<Guest, "name" | "id">): string {
  return `${BROKER_SCHEME}${name.replace(/[^\w.:-]/g, "_").slice(0, 60)}/${id}`;
}

const BROKER_SCHEME = "mqtt:";

export function isAtBroker(address: string): boolean {
  return address.startsWith(BROKER_SCHEME);
}

function macOf(key: KeyObject, text: string): string {
  return createHmac("sha256", key).update(`concord hello 1\n${text}`).digest("base64url");
}

interface Hello {
  readonly guest: Guest;
  readonly leaves: boolean;
  readonly text: string;
  readonly mac: string;
}

function readHello(payload: string): Hello | undefined {
  const [text = "", mac = ""] = payload.split("\n");
  let said: Readonly<Record<string, unknown>>;
  try {
    said = JSON.parse(text) as Readonly<Record<string, unknown>>;
  } catch {
    return undefined;
  }
  const { id, instance, name, sinceMs, leaves } = said ?? {};
  if (!isId(id) || !isId(instance) || typeof name !== "string" || name.length > NAME_LENGTH_MAX || !Number.isFinite(sinceMs))
    return undefined;
  return { guest: { id, instance, name, sinceMs: sinceMs as number }, leaves: leaves === true, text, mac };
}

function isId(value: unknown): value is string {
  return typeof value === "string" && /^[0-9a-f]{16}$/.test(value);
}

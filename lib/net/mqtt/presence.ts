/**
 * Node discovery through the broker. A node publishes a hello when it connects, when it sees a new node, and once per ping interval. Its
 * departure is announced by the node itself or by its MQTT will.
 *
 * A hello only causes the sender to be pinged, so a replay is harmless. With a cluster key, hellos are signed.
 */
import { createHmac, type KeyObject } from "node:crypto";
import type { ClusterKeys } from "../auth/cluster-key.ts";
import { sameMac } from "../auth/signature.ts";
import { BROKER_SCHEME } from "./broker-address.ts";

export interface BrokerNode {
  /** The persistent node id and the random id of this run, each as 16 hexadecimal digits. */
  readonly id: string;
  readonly instance: string;
  readonly name: string;
  /** When the node connected to the broker, by its own clock. */
  readonly sinceMs: number;
}

export interface PresenceDeps {
  readonly self: () => BrokerNode;
  readonly keys: (() => ClusterKeys) | undefined;
  /** A node that sends no hello for this long counts as gone. */
  readonly silenceMs: number;
  readonly publish: (hello: string) => void;
  readonly onPresent: (node: BrokerNode, address: string) => void;
  readonly onLeft: (address: string) => void;
  readonly onRefused: (from: string, problem: string) => void;
}

/** More than the member list can hold. */
const NODES_MAX = 256;

const NAME_LENGTH_MAX = 255;

interface Announcement {
  readonly node: BrokerNode;
  readonly lastSeenMs: number;
}

export class Presence {
  readonly #deps: PresenceDeps;
  readonly #nodes = new Map<string, Announcement>();

  constructor(deps: PresenceDeps) {
    this.#deps = deps;
  }

  announce(): void {
    this.#deps.publish(this.#text({}));
  }

  /** The departure message. The broker publishes it if the connection breaks, and the node publishes it at shutdown. */
  willPayload(): string {
    return this.#text({ leaves: true });
  }

  /** Handles a hello, which may be this node's own. */
  receive(payload: Uint8Array, nowMs: number): void {
    const { self, keys, onPresent, onLeft, onRefused } = this.#deps;
    const hello = readHello(Buffer.from(payload).toString("utf8"));
    if (hello === undefined) return;
    const { node, leaves, text, mac } = hello;
    const own = self();
    if (node.instance === own.instance) return;
    const address = addressOf(node);
    if (keys !== undefined && !keys().some((key) => sameMac(macOf(key, text), mac))) {
      return onRefused(address, "its hello is not signed with a key of this cluster: give it the same --cluster-key-file");
    }
    const known = this.#nodes.get(address);
    if (leaves) {
      if (known?.node.instance !== node.instance) return;
      this.#nodes.delete(address);
      return onLeft(address);
    }
    if (known === undefined && this.#nodes.size >= NODES_MAX) this.#forgetSilent(nowMs);
    if (known === undefined && this.#nodes.size >= NODES_MAX) return;
    this.#nodes.set(address, { node, lastSeenMs: nowMs });
    if (known?.node.instance !== node.instance) this.announce();
    onPresent(node, address);
  }

  /** The instance id of the node with this address; undefined if that node is not connected. */
  instanceOf(address: string): string | undefined {
    return this.#nodes.get(address)?.node.instance;
  }

  /** The nodes that have sent a hello recently. */
  presentNodes(nowMs: number): readonly BrokerNode[] {
    return [...this.#nodes.values()].filter(({ lastSeenMs }) => nowMs - lastSeenMs <= this.#deps.silenceMs).map(({ node }) => node);
  }

  /** Call when the connection breaks. The other nodes announce themselves again after the reconnect. */
  forgetAll(): void {
    this.#nodes.clear();
  }

  #forgetSilent(nowMs: number): void {
    for (const [address, { lastSeenMs }] of this.#nodes) if (nowMs - lastSeenMs > this.#deps.silenceMs) this.#nodes.delete(address);
  }

  #text(more: { readonly leaves?: true }): string {
    const { id, instance, name, sinceMs } = this.#deps.self();
    const text = JSON.stringify({ id, instance, name, sinceMs, ...more });
    const key = this.#deps.keys?.()[0];
    return key === undefined ? text : `${text}\n${macOf(key, text)}`;
  }
}

/** The address at which a node is reached through the broker. */
export function addressOf({ name, id }: Pick<BrokerNode, "name" | "id">): string {
  return `${BROKER_SCHEME}${name.replace(/[^\w.:-]/g, "_").slice(0, 60)}/${id}`;
}

function macOf(key: KeyObject, text: string): string {
  return createHmac("sha256", key).update(`concord hello 1\n${text}`).digest("base64url");
}

interface Hello {
  readonly node: BrokerNode;
  readonly leaves: boolean;
  readonly text: string;
  readonly mac: string;
}

function readHello(payload: string): Hello | undefined {
  const [text = "", mac = ""] = payload.split("\n");
  let fields: Readonly<Record<string, unknown>>;
  try {
    fields = JSON.parse(text) as Readonly<Record<string, unknown>>;
  } catch {
    return undefined;
  }
  const { id, instance, name, sinceMs, leaves } = fields ?? {};
  if (!isId(id) || !isId(instance) || typeof name !== "string" || name.length > NAME_LENGTH_MAX || !Number.isFinite(sinceMs))
    return undefined;
  return { node: { id, instance, name, sinceMs: sinceMs as number }, leaves: leaves === true, text, mac };
}

function isId(value: unknown): value is string {
  return typeof value === "string" && /^[0-9a-f]{16}$/.test(value);
}

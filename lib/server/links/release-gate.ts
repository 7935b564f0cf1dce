/**
 * Stands between the transports and the node, and keeps out the nodes that are older than the cluster level. The node gets none of their
 * messages, so a refused member is an ordinary dead member.
 */
import type { Node } from "../../cluster/node/node.ts";
import type { Log } from "../../core/ports.ts";
import { rowOf, type Message, type Ping } from "../../core/wire/message.ts";
import { UnstatedLevels } from "../../core/wire/release-13.ts";
import type { HttpTransport } from "../../net/transport/http.ts";
import type { Attention } from "../../core/interface/problems.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

/** A refusal is reported for this long after the node's last ping. */
const REPORT_MS = 120_000;
const REFUSALS_MAX = 64;

type Reply = (message: Message | undefined) => void;

interface Refusal {
  readonly instance: string;
  readonly text: string;
  readonly atMs: number;
}

export class ReleaseGate {
  readonly #node: Node;
  readonly #log: Log;
  readonly #unstated: UnstatedLevels;
  /** By the node's name. */
  readonly #refusals = new BoundedMap<string, Refusal>(REFUSALS_MAX);

  constructor(node: Node, http: Pick<HttpTransport, "request">, log: Log) {
    const { members } = node.replica;
    this.#node = node;
    this.#log = log;
    this.#unstated = new UnstatedLevels({
      requestStatus: (address) => http.request(address, { method: "GET", path: "/status" }),
      clusterIds: () => members.cluster.ids,
      isPinged: (id) => members.isPinged(id),
    });
  }

  receive(from: string, message: Message, reply?: Reply): void {
    if (message.kind !== "ping" && message.kind !== "pong") return this.#receiveOther(from, message, reply);
    if (message.extras?.level !== undefined) return this.#receivePing(from, message, reply);
    this.#unstated.whenAsked(from, message, () => this.#receivePing(from, message, reply));
  }

  /** The refused node logs this. */
  get advice(): string {
    return `it works only with 0.${this.#oldest}.0 or newer: upgrade this node`;
  }

  get #oldest(): number {
    return this.#node.replica.members.level.value;
  }

  /** Whether this process was refused before, and still is. */
  refusesAgain(ping: Ping): boolean {
    return this.#refusals.get(ping.name)?.instance === ping.instance && this.#whyRefused(ping) !== undefined;
  }

  attention(): Attention[] {
    return [...this.#refusals.values()]
      .filter(({ atMs }) => performance.now() - atMs < REPORT_MS)
      .map(({ text }) => ({ code: "no-exchange", text }));
  }

  #receivePing(from: string, ping: Ping, reply: Reply | undefined): void {
    const why = this.#whyRefused(ping);
    if (why === undefined) this.#node.receive(from, ping, reply);
    else if (ping.kind === "pong") this.#node.unreachable(from, { cause: "too-old", why });
    else reply?.(undefined);
  }

  /** A reply needs no check: requests go only to nodes whose pong has passed. */
  #receiveOther(from: string, message: Message, reply: Reply | undefined): void {
    const isReply = rowOf(message.kind).answer === undefined;
    if (isReply || (message.extras?.level ?? this.#unstated.ofOther(message) ?? 0) >= this.#oldest)
      this.#node.receive(from, message, reply);
    else reply?.(undefined);
  }

  /** Also records the verdict, and logs a new refusal. */
  #whyRefused(ping: Ping): string | undefined {
    const { name, instance, extras } = ping;
    if ((extras?.level ?? this.#unstated.ofPing(ping)) >= this.#oldest) {
      this.#refusals.delete(name);
      return undefined;
    }
    const why = `it runs a version before 0.${this.#oldest}.0, which this node does not work with. Upgrade it, or forget it`;
    const text = `This node exchanges no data with ${name}: ${why}.`;
    if (this.#refusals.get(name)?.instance !== instance) this.#log.write("warn", text);
    this.#refusals.set(name, { instance, text, atMs: performance.now() });
    return why;
  }
}

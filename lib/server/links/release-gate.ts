/**
 * Stands between the transports and the node, and keeps out the nodes that are older than the cluster level. The node gets none of their
 * messages, so a refused member is an ordinary dead member.
 */
import type { Node } from "../../cluster/node/node.ts";
import type { Log } from "../../core/ports.ts";
import { rowOf, type Message, type Ping } from "../../core/wire/message.ts";
import type { Attention } from "../../core/interface/problems.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

/** A refusal is reported for this long after the node's last ping. */
const REPORT_MS = 120_000;
const REFUSALS_MAX = 64;

const CURE_OF_LONE_NODE =
  "A node that has run without peers joins only nodes of its own release. Upgrade the other node, or start this one on an empty folder " +
  "and with --peers or --join";

type Reply = (message: Message | undefined) => void;

interface Refusal {
  readonly instance: string;
  readonly text: string;
  readonly atMs: number;
}

export class ReleaseGate {
  readonly #node: Node;
  readonly #log: Log;
  /** By the node's name. */
  readonly #refusals = new BoundedMap<string, Refusal>(REFUSALS_MAX);

  constructor(node: Node, log: Log) {
    this.#node = node;
    this.#log = log;
  }

  receive(from: string, message: Message, reply?: Reply): void {
    if (message.kind === "ping" || message.kind === "pong") this.#receivePing(from, message, reply);
    else this.#receiveOther(from, message, reply);
  }

  /** The refused node logs this. */
  get advice(): string {
    const reason = this.#hasRisenAlone ? ", because it has run without peers" : "";
    return `it works only with 0.${this.#oldest}.0 or newer${reason}: upgrade this node`;
  }

  get #hasRisenAlone(): boolean {
    return this.#node.replica.members.level.hasRisenAlone;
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

  /** A reply needs no check: requests go only to nodes whose pong has passed. A publication names no level, and carries no key. */
  #receiveOther(from: string, message: Message, reply: Reply | undefined): void {
    const isReply = rowOf(message.kind).answer === undefined;
    if (isReply || message.kind === "publish" || this.#isRecent(message)) this.#node.receive(from, message, reply);
    else reply?.(undefined);
  }

  #isRecent({ extras }: Message): boolean {
    return (extras?.level ?? 0) >= this.#oldest;
  }

  /** Also records the verdict, and logs a new refusal. */
  #whyRefused(ping: Ping): string | undefined {
    const { name, instance } = ping;
    if (this.#isRecent(ping)) {
      this.#refusals.delete(name);
      return undefined;
    }
    const cure = this.#hasRisenAlone ? CURE_OF_LONE_NODE : "Upgrade it, or forget it";
    const why = `it runs a version before 0.${this.#oldest}.0, which this node does not work with. ${cure}`;
    const text = `This node exchanges no data with ${name}: ${why}.`;
    if (this.#refusals.get(name)?.instance !== instance) this.#log.write("warn", text);
    this.#refusals.set(name, { instance, text, atMs: performance.now() });
    return why;
  }
}

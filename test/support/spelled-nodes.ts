/**
 * Nodes that are reached by several addresses, as far as pings go: real membership and real pings, and a network that delivers them in any order.
 */
import type { Ping, Summary } from "../../lib/core/wire/message.ts";
import type { Output } from "../../lib/core/interface/output.ts";
import { createStaticMembership, type Membership } from "../../lib/cluster/membership/membership.ts";
import { Pinger } from "../../lib/cluster/membership/pinger.ts";
import { at } from "./chance.ts";

/** Leads to whoever asks: what a node calls itself that listens on its own machine only. */
export const LOCAL = "local";

export interface SpelledNode {
  readonly addresses: readonly string[];
  /** Where it says that it listens: one of its addresses, or LOCAL. */
  readonly told: string;
  readonly peers: readonly string[];
  /** Of the released version, which tells no id. */
  readonly isReleased: boolean;
}

interface Life {
  readonly instance: string;
  readonly membership: Membership;
  readonly pinger: Pinger;
}

interface Mail {
  readonly from: number;
  readonly to: string;
  readonly ping: Ping;
}

const SUMMARY: Summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 1, context: "c".repeat(8) };
const TIMEOUT_MS = 3_000;

export class SpelledNodes {
  readonly nodes: readonly SpelledNode[];
  /** What each node has reported, in short. */
  readonly events: string[][];
  readonly #lives: (Life | undefined)[];
  readonly #mail: Mail[] = [];
  #nowMs = 0;
  #count = 0;

  constructor(nodes: readonly SpelledNode[]) {
    this.nodes = nodes;
    this.#lives = nodes.map(() => undefined);
    this.events = nodes.map(() => []);
  }

  /** Also again: with another instance and the same id. */
  start(node: number): void {
    const { told, peers } = this.nodes[node]!;
    const instance = `i${++this.#count}`.padEnd(8, "-");
    const membership = createStaticMembership({ self: told, instance, peers, timeoutMs: TIMEOUT_MS }, 0);
    const self = { name: `node${node}`, address: told, instance, id: `id${node}`.padEnd(8, "-") };
    const pinger = new Pinger(self, { pingEveryMs: 1_000, timeoutMs: TIMEOUT_MS }, membership, () => ++this.#count);
    this.#lives[node] = { instance, membership, pinger };
    this.#carryOut(
      node,
      pinger.onTick(() => SUMMARY, at(this.#nowMs)),
    );
  }

  stop(node: number): void {
    this.#lives[node] = undefined;
  }

  tick(): void {
    this.#nowMs += 1_000;
    this.#lives.forEach(
      (life, node) =>
        life &&
        this.#carryOut(
          node,
          life.pinger.onTick(() => SUMMARY, at(this.#nowMs)),
        ),
    );
  }

  /** Somebody else tells a node where another one can be reached. */
  sight(node: number, other: number, address: string): void {
    const [life, seen] = [this.#lives[node], this.#lives[other]];
    if (life === undefined || seen === undefined) return;
    const sighting = { address, name: `node${other}`, id: `id${other}`.padEnd(8, "-"), instance: seen.instance };
    this.#carryOut(
      node,
      life.pinger.onDiscovered(sighting, () => SUMMARY, at(this.#nowMs)),
    );
  }

  get waiting(): number {
    return this.#mail.length;
  }

  /** One of the pings on their way arrives, and so does its answer. */
  deliver(choice: number): void {
    const [mail] = this.#mail.splice(choice % this.#mail.length, 1);
    if (mail === undefined) return;
    const { from, to, ping } = mail;
    const [asker, node] = [this.#lives[from], this.leadsTo(to, from)];
    const there = node === undefined ? undefined : this.#lives[node];
    this.#nowMs += 1;
    const now = at(this.#nowMs);
    if (there === undefined || node === undefined) {
      if (asker !== undefined)
        this.#carryOut(
          from,
          asker.pinger.onUnreachable(to, "refused", () => SUMMARY, now),
        );
      return;
    }
    const { outputs } = there.pinger.onPing(ping, SUMMARY, now);
    const pong = outputs.find((output) => output.type === "reply")?.message as Ping;
    // A node that has started again meanwhile does not know the exchange.
    if (asker !== undefined) this.#carryOut(from, asker.pinger.onPong(to, this.#said(node, pong), SUMMARY, now).outputs);
    this.#carryOut(node, outputs);
  }

  settle(): void {
    for (let round = 0; round < 12; round++) {
      this.tick();
      while (this.#mail.length > 0) this.deliver(0);
    }
  }

  /** The nodes that the members of this one stand for; the status of each that is not up. */
  membersOf(node: number): (number | string)[] {
    const members = this.#lives[node]?.membership.members() ?? [];
    return members.map(({ isUp, status, route, address }) => (isUp ? this.leadsTo(route, node)! : `${address} ${status}`)).sort();
  }

  leadsTo(address: string, asker: number): number | undefined {
    if (address === LOCAL) return asker;
    const node = this.nodes.findIndex(({ addresses }) => addresses.includes(address));
    return node < 0 ? undefined : node;
  }

  #said(node: number, ping: Ping): Ping {
    return this.nodes[node]!.isReleased ? { ...ping, extras: undefined } : ping;
  }

  #carryOut(node: number, outputs: readonly Output[]): void {
    for (const output of outputs) {
      if (output.type === "send") this.#mail.push({ from: node, to: output.to, ping: this.#said(node, output.message as Ping) });
      if (output.type === "event")
        this.events[node]!.push("peer" in output.event ? `${output.event.kind} ${output.event.peer}` : output.event.kind);
    }
  }
}

/** Nodes with several addresses each. They use the real membership and ping code, on a network that delivers pings in any order. */
import type { Ping, Summary } from "../../../lib/core/wire/message.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import { createPeerList, type Membership } from "../../../lib/cluster/membership/membership.ts";
import { Pinger } from "../../../lib/cluster/membership/pinger.ts";
import { at } from "../../support/deterministic.ts";
import { REFUSED } from "../../../lib/core/interface/problems.ts";

/** Like localhost, this address resolves to the sender. */
export const LOCAL = "local";

export interface MultiAddressNode {
  readonly addresses: readonly string[];
  /** The advertised address: one of `addresses`, or LOCAL. */
  readonly advertised: string;
  readonly peers: readonly string[];
}

interface Process {
  readonly instance: string;
  readonly membership: Membership;
  readonly pinger: Pinger;
}

interface PendingPing {
  readonly from: number;
  readonly to: string;
  readonly ping: Ping;
}

const SUMMARY: Summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 1, context: "c".repeat(8) };
const TIMEOUT_MS = 3_000;

export class MultiAddressNodes {
  readonly nodes: readonly MultiAddressNode[];
  /** A summary of each node's events. */
  readonly events: string[][];
  readonly #processes: (Process | undefined)[];
  readonly #pending: PendingPing[] = [];
  #nowMs = 0;
  #count = 0;

  constructor(nodes: readonly MultiAddressNode[]) {
    this.nodes = nodes;
    this.#processes = nodes.map(() => undefined);
    this.events = nodes.map(() => []);
  }

  /** A restart keeps the id and uses a new instance. */
  start(node: number): void {
    const { advertised: told, peers } = this.nodes[node]!;
    const instance = `i${++this.#count}`.padEnd(8, "-");
    const membership = createPeerList({ self: told, instance, peers, timeoutMs: TIMEOUT_MS }, 0);
    const self = { name: `node${node}`, address: told, instance, id: `id${node}`.padEnd(8, "-") };
    const pinger = new Pinger(self, { pingEveryMs: 1_000, timeoutMs: TIMEOUT_MS }, membership, () => ++this.#count);
    this.#processes[node] = { instance, membership, pinger };
    this.#apply(
      node,
      pinger.onTick(() => SUMMARY, at(this.#nowMs)),
    );
  }

  stop(node: number): void {
    this.#processes[node] = undefined;
  }

  tick(): void {
    this.#nowMs += 1_000;
    this.#processes.forEach(
      (running, node) =>
        running &&
        this.#apply(
          node,
          running.pinger.onTick(() => SUMMARY, at(this.#nowMs)),
        ),
    );
  }

  /** The node learns another node's address from a third party. */
  discover(node: number, other: number, address: string): void {
    const [running, seen] = [this.#processes[node], this.#processes[other]];
    if (running === undefined || seen === undefined) return;
    const discovery = { address, name: `node${other}`, id: `id${other}`.padEnd(8, "-"), instance: seen.instance };
    this.#apply(
      node,
      running.pinger.discovery.onDiscovered(discovery, () => SUMMARY, at(this.#nowMs)),
    );
  }

  get waiting(): number {
    return this.#pending.length;
  }

  /** Delivers one pending ping and its pong. */
  deliver(choice: number): void {
    const [pending] = this.#pending.splice(choice % this.#pending.length, 1);
    if (pending === undefined) return;
    const { from, to, ping } = pending;
    const [sender, node] = [this.#processes[from], this.resolveAddress(to, from)];
    const receiver = node === undefined ? undefined : this.#processes[node];
    this.#nowMs += 1;
    const now = at(this.#nowMs);
    if (receiver === undefined || node === undefined) {
      if (sender !== undefined)
        this.#apply(
          from,
          sender.pinger.onUnreachable(to, REFUSED, () => SUMMARY, now),
        );
      return;
    }
    const { outputs } = receiver.pinger.onPing(ping, SUMMARY, now);
    const pong = outputs.find((output) => output.type === "reply")?.message as Ping;
    // A node that has restarted in the meantime does not know the exchange.
    if (sender !== undefined) this.#apply(from, sender.pinger.onPong(to, pong, SUMMARY, now).outputs);
    this.#apply(node, outputs);
  }

  settle(): void {
    for (let round = 0; round < 12; round++) {
      this.tick();
      while (this.#pending.length > 0) this.deliver(0);
    }
  }

  /** The node's members: an index for each that is up, otherwise its address and status. */
  membersOf(node: number): (number | string)[] {
    const members = this.#processes[node]?.membership.peers() ?? [];
    return members.map(({ isUp, status, route, address }) => (isUp ? this.resolveAddress(route, node)! : `${address} ${status}`)).sort();
  }

  resolveAddress(address: string, sender: number): number | undefined {
    if (address === LOCAL) return sender;
    const node = this.nodes.findIndex(({ addresses }) => addresses.includes(address));
    return node < 0 ? undefined : node;
  }

  #apply(node: number, outputs: readonly Output[]): void {
    for (const output of outputs) {
      if (output.type === "send") this.#pending.push({ from: node, to: output.to, ping: output.message as Ping });
      if (output.type === "event")
        this.events[node]!.push("peer" in output.event ? `${output.event.kind} ${output.event.peer}` : output.event.kind);
    }
  }
}

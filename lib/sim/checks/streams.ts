/**
 * Checks the order of pushes.
 *
 *   torn-push            after a push, a follower without a gap holds every earlier write of the sender, so also all of each transaction
 *   confirmed-with-gap   a peer that counts as having confirmed a position durably holds every write before it
 */
import type { Copy } from "../../cluster/replica/copy.ts";
import type { Input, Replica } from "../../cluster/replica/replica.ts";
import type { Dot } from "../../core/data/dot.ts";
import { PUSH_ENTRIES_MAX } from "../../core/wire/push-limits.ts";
import type { Output } from "../../core/interface/output.ts";
import type { CopyMessage, Message } from "../../core/wire/message.ts";
import type { Coverage } from "../coverage.ts";
import type { Plan } from "../plan.ts";
import type { Disk } from "../world/disk.ts";
import type { Ledger, WriteRecord } from "./ledger.ts";
import { intercept } from "../intercept.ts";
import type { Excuse } from "../excuses.ts";
import type { Shares } from "../shares.ts";
import type { Losses } from "../world/losses.ts";

/** The part of the world that these checks need. */
interface World {
  readonly plan: Pick<Plan, "seed" | "primary">;
  readonly events: { readonly nowMs: number };
  readonly coverage: Coverage;
  readonly ledger: Ledger;
  readonly disks: ReadonlyMap<string, Disk>;
  readonly losses: Losses;
  readonly shares: Shares;
  mayDiscard(dot: Dot): boolean;
  fail(check: string, detail: string): void;
}

interface Logged {
  readonly record: WriteRecord;
  readonly position: number;
  readonly atMs: number;
}

export class StreamChecks {
  readonly #world: World;
  /** By exchange number: the writes that the receiver of a push must hold afterwards. */
  readonly #promised = new Map<number, readonly Logged[]>();
  /** By instance. A member's first address may name another machine, if two nodes have run on copies of one folder. */
  readonly #machines = new Map<string, string>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Observes one process lifetime of a node. */
  watch(node: string, replica: Replica): void {
    const { ledger, plan } = this.#world;
    this.#machines.set(replica.self.instance, node);
    const logs = new Map<Copy, Logged[]>();
    this.#log(
      logs,
      replica,
      ledger.records.filter((record) => record.node === node && record.state === "durable"),
    );
    intercept(replica, "step", (step, input, now) => {
      const issued = ledger.records.length;
      const outputs = step();
      if (input.type === "write") this.#log(logs, replica, ledger.records.slice(issued));
      // As WAIT does. It makes peers with a gap repair and return a receipt.
      if (input.type === "write" && (plan.seed + input.ticket) % 4 === 0) for (const { pusher } of logs.keys()) pusher.hurry(1, now);
      if (input.type === "message") this.#checkReceived(node, replica, input, outputs);
      if (input.type === "message") for (const [copy, log] of logs) this.#checkConfirmed(node, copy, log);
      return outputs;
    });
    intercept(replica, "endBatch", (endBatch) => {
      const outputs = endBatch();
      for (const output of outputs) if (output.type === "send") this.#noteSent(logs, replica, output.to, output.message);
      return outputs;
    });
  }

  #log(logs: Map<Copy, Logged[]>, replica: Replica, records: readonly WriteRecord[]): void {
    const atMs = this.#world.events.nowMs;
    for (const copy of replica.placement.copies) {
      const own = records.filter(({ dot, isClients }) => isClients && copy.store.context.has(dot));
      logs.set(copy, [...(logs.get(copy) ?? []), ...own.map((record) => ({ record, position: copy.pusher.position, atMs }))]);
    }
  }

  #noteSent(logs: Map<Copy, Logged[]>, replica: Replica, to: string, sent: Message): void {
    const peer = replica.membership.find(to)?.address ?? to;
    for (const { partition, message } of partsOf(sent)) {
      const copy = copyOf(replica, partition);
      // A push that is cut at its limit promises no order.
      const mayBeCut = (this.#world.plan.primary?.pushEntriesMax ?? Infinity) < PUSH_ENTRIES_MAX;
      if (message?.kind === "push" && mayBeCut && copy!.pusher.sentTo(peer) < copy!.pusher.position) continue;
      if (message?.kind === "push" && copy!.pusher.confirmedBy(peer) >= 0) this.#promised.set(message.exchange, logs.get(copy!) ?? []);
    }
  }

  #checkReceived(node: string, replica: Replica, input: Extract<Input, { type: "message" }>, outputs: readonly Output[]): void {
    if (partsOf(input.message)[0]?.message?.kind === "push-ack") return this.#countReceipts(input.message);
    for (const { partition, message } of outputs.flatMap((output) => (output.type === "reply" ? partsOf(output.message) : []))) {
      const promised = message?.kind === "push-ack" && message.accepted ? this.#promised.get(message.exchange) : undefined;
      if (promised === undefined) continue;
      this.#world.coverage.count("push-in-order");
      const { shares } = this.#world;
      const { context } = copyOf(replica, partition)!.store;
      const missing = promised.find(
        (logged) => shares.judges("torn-push", this.#excuseOf(logged)) && this.#isMissing(logged, (dot) => context.has(dot)),
      );
      if (missing !== undefined) this.#fail("torn-push", `${node} has applied a push`, missing);
    }
  }

  #countReceipts(acks: Message): void {
    for (const { message } of partsOf(acks)) if (message?.extras?.gap !== undefined) this.#world.coverage.count("gap-repaired");
  }

  #checkConfirmed(node: string, { peers, pusher }: Copy, log: readonly Logged[]): void {
    for (const { address, instance = "" } of peers.targets()) {
      const peer = this.#machines.get(instance);
      if (peer === undefined) continue;
      const confirmed = pusher.confirmedBy(address);
      const knows = (dot: Dot) => this.#world.disks.get(peer)!.knows(dot);
      const missing = log.findLast(
        (logged) => logged.position <= confirmed && this.#isMissing(logged, knows) && this.#excuseOf(logged) === undefined,
      );
      if (missing !== undefined) this.#fail("confirmed-with-gap", `${node} counts ${peer} as a copy up to ${confirmed}`, missing);
    }
  }

  /** A push leaves out a write that another node's write has replaced meanwhile. */
  #isMissing({ record: { dot } }: Logged, knows: (dot: Dot) => boolean): boolean {
    return !knows(dot) && !this.#world.ledger.isSuperseded(dot, undefined) && !this.#world.mayDiscard(dot);
  }

  #excuseOf({ record: { key }, atMs }: Logged): Excuse | undefined {
    const { losses } = this.#world;
    return losses.excuseFor(key, atMs) ?? losses.excuseForMove(key, atMs);
  }

  #fail(check: string, what: string, { record }: Logged): void {
    this.#world.fail(check, `${what}, but ${this.#world.ledger.label(record.dot)} of ${record.key} is missing there`);
  }
}

function partsOf(message: Message): readonly { readonly partition?: number; readonly message: Message | CopyMessage | undefined }[] {
  return "parts" in message ? message.parts : [{ message }];
}

function copyOf(replica: Replica, partition: number | undefined): Copy | undefined {
  return [...replica.placement.copies].find((copy) => !("partition" in copy) || copy.partition === partition);
}

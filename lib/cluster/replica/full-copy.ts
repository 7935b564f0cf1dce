/** The placement without `--copies`: there is one partition, and every node holds it. Its messages travel without a bundle. */
import { ConcordError } from "../../core/errors.ts";
import type { Output, RepairProgress, StalledRepair } from "../../core/interface/output.ts";
import type { Now, StorageReader } from "../../core/ports.ts";
import type { Steps } from "../../core/steps.ts";
import type { Store } from "../../core/store/store.ts";
import { sameSummary, type Ping, type Summary } from "../../core/wire/message.ts";
import { EVERYBODY, NOBODY } from "../../core/wire/relay.ts";
import type { Peer } from "../membership/peer.ts";
import { Copy, type CopyPeers } from "./copy.ts";
import type { Input } from "./input.ts";
import { Leave, LEAVE_TIMEOUT_MS } from "./leave.ts";
import { rejectClient } from "./operations.ts";
import type { DataInput, DataMessage, Load, PlacementDeps, Placement, PlacementPlan, ScrubStatus } from "./placement.ts";
import { write, type WriteInput } from "./write.ts";
import { duplicatesExtra, withPingExtras, type PingOutput } from "./ping-extras.ts";

export const LAYOUT_ADVICE =
  "One start with --copies partitions a folder for good. Start all nodes with --copies, or go back: " +
  "back up the partitioned node, which may have writes of its own, and start it with an empty folder and without the flag";

export function fullCopyOf(store: Store): PlacementPlan {
  return {
    peering: { pingsEverybody: false, staysMember: false, isCompared: ({ extras }) => extras?.ring === undefined },
    isNew: () => store.context.isEmpty,
    rotateIncarnation: () => store.rotateIncarnation(),
    create: (node, now) => new FullCopy(store, node, now),
  };
}

export class FullCopy implements Placement {
  readonly copy: Copy;
  readonly data: Store;
  readonly reader: StorageReader;
  readonly scrubber: ScrubStatus;
  readonly #node: PlacementDeps;
  readonly #leave: Leave;

  constructor(store: Store, node: PlacementDeps, now: Now) {
    const { membership, members, pings } = node;
    const countOf = (peer: string) => membership.find(peer)?.summary?.count;
    this.copy = new Copy(store, allMembers(node), { ...node, options: { ...node.options, countOf } }, now);
    this.data = store;
    this.reader = store.reader;
    this.scrubber = this.copy.scrubber;
    this.#node = node;
    this.#leave = new Leave({
      freeze: this.copy.freeze,
      membership,
      members,
      peers: pings,
      puller: this.copy.puller,
      isLasting: node.isLasting,
    });
  }

  get copies(): readonly Copy[] {
    return [this.copy];
  }

  get load(): Load {
    const { pusher, reads, puller } = this.copy;
    const { queuedKeys: pushKeys, waitingWrites } = pusher;
    return { pushKeys, waitingWrites, waitingReads: reads.waitingCount, wantedPulls: puller.scheduledCount };
  }

  get isLeaving(): boolean {
    return this.copy.isFrozen;
  }

  get repairingWith(): string | undefined {
    return this.copy.puller.activePeer;
  }

  get repairsEnded(): number {
    return this.copy.puller.endedCount;
  }

  get sketchReady(): boolean {
    return this.copy.sketches.isReady;
  }

  get hasBackgroundWork(): boolean {
    return this.copy.hasBackgroundWork;
  }

  repairing(now: Now): RepairProgress | undefined {
    return this.copy.puller.progress(now);
  }

  stalledRepairs(now: Now): readonly StalledRepair[] {
    return this.copy.puller.stalls.list(now);
  }

  summary(): Summary {
    return this.data.summary();
  }

  copyOf(): Copy {
    return this.copy;
  }

  peersHolding(): readonly Peer[] {
    return this.#node.membership.peers();
  }

  peersServing(): readonly Peer[] {
    return this.#node.membership.peers();
  }

  step(_input: Input, sender: string | undefined, now: Now, dispatch: () => Output[]): Output[] {
    return this.copy.run(sender, now, dispatch);
  }

  runOn(_copy: Copy, _now: Now, work: () => Output[]): Output[] {
    return work();
  }

  *write(input: WriteInput, now: Now): Steps<Output[]> {
    return this.copy.isFrozen ? rejectWhileLeaving(input.ticket) : yield* write(this.copy, input, now);
  }

  onInput(input: DataInput, now: Now): Output[] {
    const { copy } = this;
    switch (input.type) {
      case "read":
        return copy.isFrozen ? rejectWhileLeaving(input.ticket) : copy.reads.begin(input, now);
      case "holders":
        return copy.reads.begin(input, now);
      case "repair":
        copy.puller.scheduleNow(input.peer, now, { acceptsRemovals: input.acceptsRemovals === true });
        return copy.puller.onTick(now);
      case "compare":
        return copy.comparer.start(input.peer, input.ticket, now);
      case "forget":
        return this.#node.pings.forget(input.id, input.address, now);
      case "leave":
        if (input.withoutProof === true) return this.#node.pings.leave(now);
        return [...copy.reviewLosses(), ...this.#leave.begin(input.timeoutMs ?? LEAVE_TIMEOUT_MS, now)];
      case "continue": {
        const outputs = copy.onContinue(now);
        return [...outputs, ...this.#leave.announceReceipt(outputs, now)];
      }
      case "scrub":
        return copy.scrubber.begin(input.reason, now);
      case "scrub-slice":
        return copy.scrubSlice(now);
      case "set-copies":
      case "declare-lost":
      case "wake":
        return [];
    }
  }

  onMessage(message: DataMessage, from: string, now: Now): Output[] {
    return message.kind === "bundle" || message.kind === "bundle-answer" ? [] : this.copy.onMessage(message, from, now);
  }

  onPing(ping: Ping, member: Peer, now: Now): Output[] {
    const why = ping.extras?.ring === undefined ? undefined : `that node is partitioned and this one is not. ${LAYOUT_ADVICE}`;
    this.copy.puller.onPing(member.address, ping.extras?.isCatchingUp === true, now);
    if (ping.extras?.isPushing === true || this.copy.pusher.isSlowTo(member.address, now)) this.copy.onSlowPush(member.address, now);
    if (why === undefined) this.copy.onCompared(member, sameSummary(ping.summary, this.summary()), now, ping);
    return [...this.#node.members.noteLayout(member, ping, why), ...this.#leave.onPing(ping, member, now)];
  }

  onTick(now: Now): Output[] {
    const { copy } = this;
    const outputs = [...this.#leave.onTick(now), ...copy.onTick(now), ...copy.scrubSlice(now), ...copy.reviewLosses()];
    // The pings of this tick must be sent even if one of these finds a damaged record.
    for (const work of [() => copy.reads.onTick(now), () => copy.sweep(now)]) outputs.push(...copy.catchDamage(now, work));
    return outputs;
  }

  withExtras(outputs: Output[], now: Now, input: Input): Output[] {
    const extrasOf = (output: PingOutput) => {
      const seen = this.copy.postponement.contextToSend(now);
      const peer = this.#receiverOf(output, input);
      const isPushing = peer !== undefined && this.copy.pusher.isSlowTo(peer.address, now);
      const isCatchingUp = this.copy.puller.isCatchingUp(now);
      return {
        ...(seen && { seen }),
        ...(isPushing && { isPushing }),
        ...(isCatchingUp && { isCatchingUp }),
        ...duplicatesExtra([[0, this.data]]),
      };
    };
    return this.#leave.withHandoff(withPingExtras(outputs, extrasOf));
  }

  #receiverOf(output: PingOutput, input: Input): Peer | undefined {
    const { membership } = this.#node;
    if (output.type === "send") return membership.find(output.to);
    return input.type === "message" ? membership.findNode({ id: input.message.extras?.id ?? "", instance: "" }) : undefined;
  }

  endBatch(now: Now): Output[] {
    return this.copy.catchDamage(now, () => this.copy.pusher.flush(now));
  }

  /** A peer that was down probably lacks more than this node, so the jitter gives it time to start its repair first. */
  onDiffers(member: Peer, summary: Summary, isFirst: boolean, now: Now): void {
    if (!isFirst && this.copy.keepsUp(member.address, now)) member.keptUpMs = now.monotonicMs;
    if (!isFirst && this.copy.postponement.explains(member.address, now)) return;
    this.copy.puller.schedule(member.address, isFirst && !member.wasMet, now, summary);
  }

  startRepair(now: Now): Output[] {
    return this.copy.puller.onTick(now);
  }

  onInSync(peer: string): void {
    this.copy.puller.onEqual(peer);
  }

  onPeerDown(peer: string, now: Now): Output[] {
    return this.copy.onPeerDown(peer, now);
  }

  onPeerFailed(peer: string): Output[] {
    return this.copy.onPeerFailed(peer);
  }

  onProgress(exchange: number, now: Now): void {
    this.copy.onProgress(exchange, now);
  }
}

function allMembers({ membership, members }: PlacementDeps): CopyPeers {
  const nodeCount = () => 1 + membership.peers().length + members.relays.remote.length;
  return {
    targets: () => members.neighbours.peers(),
    sources: () => membership.peers(),
    // A peer without a summary only supports the base protocol.
    readable: () => membership.peers().filter(({ isUp, summary }) => isUp && summary !== undefined),
    nodeCount,
    mayHold: () => true,
    describeNodes: () => `this node knows of ${nodeCount()}`,
    hasRelayed: () => members.relays.isSpoke,
    recipientsOf({ extras }) {
      const { isSparse, isLarge } = members.neighbours;
      // A sparse node reaches some members only through its neighbours.
      return isSparse ? EVERYBODY : (extras?.relayTo ?? (isLarge ? EVERYBODY : NOBODY));
    },
  };
}

function rejectWhileLeaving(ticket: number): Output[] {
  return rejectClient(ticket, new ConcordError("stopping", "this node is leaving the cluster; use another node"));
}

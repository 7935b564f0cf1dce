/**
 * Repairs and comparisons requested by an operator, and the repair history in the status.
 *
 * The replica reports the end of a repair as an event. These functions wait for that event and return its result to the caller.
 */
import type { Comparison } from "../../core/interface/status.ts";
import { ConcordError } from "../../core/errors.ts";
import type { RepairOptions, RepairUnderWay, NodeStatus, RepairSent } from "../../core/interface/kv.ts";
import type { RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import type { Input, Peer, Replica } from "../replica/replica.ts";
import type { Now } from "../../core/ports.ts";

/** The maximum number of callers that wait at the same time. */
const WAITING_MAX = 32;

/** After this time the caller is informed that the repair is still running. The result then appears in the status. */
const WAIT_MS = 5_000;

export interface RepairNode {
  readonly replica: { readonly membership: { peers(): readonly Peer[] }; readonly repairsEnded: number };
  operate(input: Extract<Input, { readonly type: "repair" | "compare" }>): void;
}

export interface OperatorRepairs {
  /** Rejects with `invalid` for an unknown peer, and with `peer-failed` for a peer that is down. */
  repair(peer: string, options?: RepairOptions): Promise<RepairReceipt | RepairUnderWay>;
  compare(peer: string): Promise<Comparison>;
  onEvent(event: ReplicaEvent): void;
}

export type Later = (work: () => void, ms: number) => { cancel(): void };

type Waiter = (event: ReplicaEvent | undefined) => boolean;

/** `later`: runs a task after a delay in milliseconds. */
export function createOperatorRepairs(node: RepairNode, later: Later): OperatorRepairs {
  const waiters = new Set<Waiter>();
  let lastTicket = 0;

  /** Resolves with the first defined result of `find`, or with undefined after `WAIT_MS`. */
  const wait = <T>(find: (event: ReplicaEvent) => T | undefined): Promise<T | undefined> => {
    if (waiters.size >= WAITING_MAX)
      throw new ConcordError("overloaded", `${WAITING_MAX} repair requests are already waiting; try again later`);
    return new Promise((resolve) => {
      const waiter: Waiter = (event) => {
        const found = event === undefined ? undefined : find(event);
        if (event !== undefined && found === undefined) return false;
        waiters.delete(waiter);
        timer.cancel();
        resolve(found);
        return true;
      };
      const timer = later(() => waiter(undefined), WAIT_MS);
      waiters.add(waiter);
    });
  };

  return {
    async repair(name, options = {}) {
      const peer = resolvePeer(node.replica.membership.peers(), name);
      const after = node.replica.repairsEnded;
      const matches = (receipt: RepairReceipt): boolean => receipt.peer === peer && receipt.number > after;
      const ended = wait((event) => (event.kind === "repair-ended" && matches(event.receipt) ? event.receipt : undefined));
      node.operate({ type: "repair", peer, acceptsRemovals: options.acceptRemovals === true });
      return (await ended) ?? { underWay: true, peer, after };
    },
    async compare(name) {
      const peer = resolvePeer(node.replica.membership.peers(), name);
      const ticket = ++lastTicket;
      const compared = wait((event) => (event.kind === "compared" && event.ticket === ticket ? event.comparison : undefined));
      node.operate({ type: "compare", peer, ticket });
      const comparison = await compared;
      if (typeof comparison === "object") return comparison;
      throw new ConcordError("peer-failed", `cannot compare with ${peer}: ${comparison ?? "it did not answer in time"}`);
    },
    onEvent(event) {
      if (event.kind !== "repair-ended" && event.kind !== "compared") return;
      for (const waiter of [...waiters]) waiter(event);
    },
  };
}

/** Resolves a peer's name, or any of its addresses, to its main address. Accepts only known peers. */
function resolvePeer(members: readonly Peer[], name: string): string {
  const member = members.find(({ routes }) => routes.includes(name)) ?? members.find((one) => one.name === name);
  if (member === undefined) {
    const known = members.map(({ address }) => address).join(", ");
    throw new ConcordError("invalid", `${name} is not a peer of this node; ${known === "" ? "it has none" : `its peers are ${known}`}`);
  }
  if (!member.isUp)
    throw new ConcordError("peer-failed", `${member.address} is not responding; a repair starts automatically when it is back`);
  return member.address;
}

/** Page requests from one peer that are at most this far apart count as one repair. */
const SAME_REPAIR_MS = 10_000;

/** Chooses the status's `lastRepair`. A repair that changed nothing does not replace an earlier one that did. */
export function newestUsefulRepair(receipt: RepairReceipt, last: RepairReceipt | undefined): RepairReceipt | undefined {
  const isEmpty = receipt.result === "joined" && receipt.entriesIn === 0 && receipt.dropped === 0;
  return isEmpty ? last : receipt;
}

/** The running repair and the stalled ones. */
export function repairsNow(replica: Replica, now: Now): Pick<NodeStatus, "repairingWith" | "repairing" | "stalledRepairs"> {
  const stalledRepairs = replica.stalledRepairs(now);
  return { repairingWith: replica.repairingWith, repairing: replica.repairing(now), ...(stalledRepairs.length > 0 && { stalledRepairs }) };
}

/** The number of recent receipts kept. */
const RECEIPTS_MAX = 64;

/** Keeps the last result for each peer. */
export function keepReceipt(receipts: Map<string, RepairReceipt>, receipt: RepairReceipt): void {
  receipts.delete(receipt.peer);
  receipts.set(receipt.peer, receipt);
  for (const peer of receipts.keys()) {
    if (receipts.size <= RECEIPTS_MAX) return;
    receipts.delete(peer);
  }
}

export interface SentTotal extends RepairSent {
  readonly monotonicMs: number;
}

export function addSent(
  { peer, entries, bytes }: Extract<ReplicaEvent, { kind: "repair-answered" }>,
  last: SentTotal | undefined,
  now: Now,
): SentTotal {
  const isSameRepair = last?.peer === peer && now.monotonicMs - last.monotonicMs < SAME_REPAIR_MS;
  const before = isSameRepair ? last : { entries: 0, bytes: 0 };
  return { peer, entries: before.entries + entries, bytes: before.bytes + bytes, atMs: now.wallMs, monotonicMs: now.monotonicMs };
}

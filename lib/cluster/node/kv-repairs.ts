/**
 * Repairs and comparisons that a person asks for, and what the status shows of the last repairs.
 *
 * The replica tells the end of a repair as an event. The functions here wait for that event and return it to whoever asked.
 */
import type { Comparison } from "../../core/interface/status.ts";
import { ConcordError } from "../../core/errors.ts";
import type { RepairOptions, RepairUnderWay, NodeStatus, RepairSent } from "../../core/interface/kv.ts";
import type { RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import type { Input, Member, Replica } from "../replica/replica.ts";
import type { Now } from "../../core/ports.ts";

/** So many people can wait at the same time. */
const WAITING_MAX = 32;

/** After this time the answer is that the repair is still running. The status tells its end. */
const WAIT_MS = 5_000;

export interface RepairNode {
  readonly replica: { readonly membership: { members(): readonly Member[] }; readonly repairsEnded: number };
  operate(input: Extract<Input, { readonly type: "repair" | "compare" }>): void;
}

export interface OperatorRepairs {
  /** Rejects with `invalid` for a peer that nobody knows, `peer-failed` for one that is down. */
  repair(peer: string, options?: RepairOptions): Promise<RepairReceipt | RepairUnderWay>;
  compare(peer: string): Promise<Comparison>;
  onEvent(event: ReplicaEvent): void;
}

export type Later = (work: () => void, ms: number) => { cancel(): void };

type Waiter = (event: ReplicaEvent | undefined) => boolean;

/** `later`: runs something after so many milliseconds. */
export function createOperatorRepairs(node: RepairNode, later: Later): OperatorRepairs {
  const waiters = new Set<Waiter>();
  let lastTicket = 0;

  /** Waits for an event for which `find` returns something, and resolves with that, or with undefined after a while. */
  const wait = <T>(find: (event: ReplicaEvent) => T | undefined): Promise<T | undefined> => {
    if (waiters.size >= WAITING_MAX) throw new ConcordError("overloaded", `${WAITING_MAX} repairs are waited for already`);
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
      const peer = peerCalled(node.replica.membership.members(), name);
      const after = node.replica.repairsEnded;
      const isIt = (receipt: RepairReceipt): boolean => receipt.peer === peer && receipt.number > after;
      const ended = wait((event) => (event.kind === "repair-ended" && isIt(event.receipt) ? event.receipt : undefined));
      node.operate({ type: "repair", peer, acceptsRemovals: options.acceptRemovals === true });
      return (await ended) ?? { underWay: true, peer, after };
    },
    async compare(name) {
      const peer = peerCalled(node.replica.membership.members(), name);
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

/** The address of a peer, by any of its addresses or its name. Only known peers can be asked for. */
function peerCalled(members: readonly Member[], name: string): string {
  const member = members.find(({ routes }) => routes.includes(name)) ?? members.find((one) => one.name === name);
  if (member === undefined) {
    const known = members.map(({ address }) => address).join(", ");
    throw new ConcordError("invalid", `${name} is no peer of this node; ${known === "" ? "it has none" : `its peers are ${known}`}`);
  }
  if (!member.isUp)
    throw new ConcordError("peer-failed", `${member.address} does not answer now; a repair begins by itself when it is back`);
  return member.address;
}

/** If a peer asks for pages within this time, they belong to the same repair. */
const SAME_REPAIR_MS = 10_000;

/**
 * What the status shows of repairs: the last one that changed something, the last one with each peer, and what this node last sent to a
 * peer that repaired itself. A repair that found nothing to do is none worth showing, and does not hide one that did.
 */
export function newestUsefulRepair(receipt: RepairReceipt, last: RepairReceipt | undefined): RepairReceipt | undefined {
  const isEmpty = receipt.result === "joined" && receipt.entriesIn === 0 && receipt.dropped === 0;
  return isEmpty ? last : receipt;
}

/** Which repair is running, and which make no progress. */
export function repairsNow(replica: Replica, now: Now): Pick<NodeStatus, "repairingWith" | "repairing" | "stalledRepairs"> {
  const stalledRepairs = replica.stalledRepairs(now);
  return { repairingWith: replica.repairingWith, repairing: replica.repairing(now), ...(stalledRepairs.length > 0 && { stalledRepairs }) };
}

/** So many results are kept, the latest ones. */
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
  const goesOn = last?.peer === peer && now.monotonicMs - last.monotonicMs < SAME_REPAIR_MS;
  const before = goesOn ? last : { entries: 0, bytes: 0 };
  return { peer, entries: before.entries + entries, bytes: before.bytes + bytes, atMs: now.wallMs, monotonicMs: now.monotonicMs };
}

/** Turns each event of a node into one log line, or none. The base protocol fixes the wording of the lines about peers and hashes. */
import { ownerOf } from "../../core/data/reserved-keys.ts";
import { OVERFLOW_KEYS } from "../../core/data/reserved-keys.ts";
import type { RepairProgress, RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import { printableKey } from "../../core/rows/damaged.ts";
import type { LogLevel } from "../../core/ports.ts";
import type { ScrubReport } from "../../core/interface/status.ts";
import { isAtBroker } from "../../net/mqtt/broker-address.ts";
import { aloneText, keptText, refusedText } from "./attention.ts";
import { lineOfPrimary } from "./primary-reports.ts";
import { LEAVE_FAILURE_MESSAGES } from "../membership-operations.ts";

export interface Line {
  readonly level: LogLevel;
  readonly text: string;
}

type EventOf<Kind extends string> = Extract<ReplicaEvent, { readonly kind: Kind }>;

export function lineOf(event: ReplicaEvent): Line | undefined {
  switch (event.kind) {
    case "peer-up":
    case "peer-down":
    case "peer-learned":
    case "peer-foreign":
    case "peer-other-layout":
    case "peer-replaced":
    case "peer-gone":
    case "peer-remote":
    case "peer-merged":
    case "alone":
      return lineOfMember(event);
    case "primary-changed":
    case "primary-awaited":
    case "primary-missed":
    case "primary-lost":
    case "primary-incomplete":
    case "primary-alone":
    case "primary-second-copy":
    case "primary-split":
    case "primary-resigned":
    case "voters-changed":
    case "voter-admitted":
    case "voter-suspended":
    case "writes-discarded":
      return lineOfPrimary(event);
    case "members-changed":
    case "ring-routes":
      return undefined;
    case "ring-table":
      return info(`Layout table ${event.version}: ${counted(event.nodes, "node", "nodes")}, ${counted(event.copies, "copy", "copies")}`);
    case "ring-copy":
      return debug(`partition ${event.partition} is ${event.state}`);
    case "declared-lost":
      return event.partitions.length === 0
        ? undefined
        : warn(`Declared lost, and served as they are: partitions ${event.partitions.join(", ")}`);
    case "leave-started":
      return info("Leaving the cluster: writes are refused while another member takes over the data");
    case "leave-ended":
      return event.result === "left"
        ? info(`Left the cluster: ${event.holder === undefined ? "the other members hold" : `${event.holder} holds`} the data`)
        : warn(LEAVE_FAILURE_MESSAGES[event.result]);
    case "all-peers-up":
      return info("All peers are up");
    case "sibling-created":
      return debug("concurrent writes to one key: both values are kept until the next write to it");
    case "values-moved":
      return warn(
        `the concurrent values of ${printableKey(ownerOf(event.key))} are too large to keep together: moved ${counted(event.count, "hidden value", "hidden values")} ` +
          `to keys that start with ${OVERFLOW_KEYS} (examples/manual/conflicts.md#very-large-conflicts)`,
      );
    case "swept":
      return debug(`${event.siblings} expired values removed`);
    case "scrub-failed":
    case "scrub-started":
    case "scrub-ended":
    case "damage-found":
    case "lost-deleted":
    case "all-refilled":
      return lineOfIntegrity(event);
    default:
      return lineOfReplication(event);
  }
}

type ReplicationKind =
  | "in-sync"
  | "differs"
  | "compared"
  | `repair-${string}`
  | "push-dropped"
  | "refused"
  | "clock-far-ahead"
  | "incarnation-rotated"
  | "id-renewed";

function lineOfReplication(event: EventOf<ReplicationKind>): Line | undefined {
  switch (event.kind) {
    case "in-sync":
      return info(`${event.peer}: store hashes match, no replication needed`);
    case "differs":
      return info(`${event.peer}: store hashes differ, replicating`);
    case "repair-started":
      return debug(`${event.peer}: repair started`);
    case "repair-progress":
      return lineOfProgress(event.progress);
    case "repair-ended":
      return lineOfRepair(event.receipt);
    case "repair-stalled":
      return warn(
        `${event.peer} has been out of sync for ${Math.round(event.forMs / 60_000)} minutes, and repairs make no progress: ${event.why}`,
      );
    case "compared":
      return debug(`${event.peer}: compared`);
    case "repair-answered":
      return debug(`${event.peer}: sent ${counted(event.entries, "entry", "entries")}, ${event.bytes} bytes for its repair`);
    case "push-dropped":
      return debug(`${event.peer}: push queue full; ${counted(event.keys, "key", "keys")} left to the next repair`);
    case "refused":
      return warn(`${event.peer}: rejected a message from this peer: ${event.why}`);
    case "clock-far-ahead":
      if (!event.isFirst) return undefined;
      return warn(`${event.peer}: its clock is far ahead of this node's, so its writes win over concurrent ones; correct its clock`);
    case "incarnation-rotated":
      return warn(
        `${event.peer} has seen writes by this node that are missing here: the data folder is an old copy, so this node continues under a new identity`,
      );
    case "id-renewed":
      return warn(`${event.peer} runs on a copy of this node's data folder, so this node continues under a new identity; no data is lost`);
  }
}

function lineOfIntegrity(event: EventOf<`scrub-${string}` | "damage-found" | "lost-deleted" | "all-refilled">): Line {
  switch (event.kind) {
    case "scrub-failed":
      return warn(`the store's metadata does not match its entries: ${event.problem}`);
    case "damage-found":
      return warn(`the stored record of ${printableKey(event.key)} is damaged; starting a scrub of all data`);
    case "scrub-started":
      return debug(`scrub ${event.number} started`);
    case "scrub-ended":
      return lineOfScrub(event.report);
    case "lost-deleted":
      return debug(`quarantined key ${printableKey(event.key)} has been deleted`);
    case "all-refilled":
      return info("all quarantined keys have been restored or are known to be deleted");
  }
}

function lineOfMember(event: EventOf<`peer-${string}` | "alone">): Line {
  switch (event.kind) {
    case "peer-up":
      return info(`Peer ${event.peer} is up${event.movedTo === undefined ? "" : `, at ${event.movedTo}`}`);
    case "peer-down":
      // This is normal when several nodes start at the same time.
      if (event.isNew === true && event.cause === "connection-refused") return info(`Peer ${event.peer} is not up yet`);
      return warn(`Peer ${event.peer} is down: ${event.why}`);
    case "peer-merged":
      return debug(event.into === undefined ? `${event.peer} is this node itself` : `${event.peer} and ${event.into} are the same node`);
    case "peer-remote":
      if (event.via === undefined) return debug(`Member ${event.peer} is away, and is no longer pinged`);
      return info(`Member ${event.peer} is reached through ${event.via}`);
    case "alone":
      return warn(aloneText(event.unreached));
    case "peer-learned":
      if (isAtBroker(event.peer)) return info(`Peer ${event.peer} was discovered through the broker`);
      if (event.isNotified === true) return info(`Peer ${event.peer} was discovered through another member`);
      return info(`Peer ${event.peer} pinged this node and was added to the peer list`);
    case "peer-foreign":
      return warn(refusedText(event));
    case "peer-other-layout":
      return warn(`This node exchanges no data with ${event.peer}: ${event.why}`);
    case "peer-replaced":
      return info(`Member ${event.name} is replaced by a new node, ${event.by}, which ${event.why}`);
    case "peer-gone":
      if (event.how === "replaced") return debug(`Peer ${event.peer} was replaced by another node at the same address`);
      return info(
        event.how === "left" ? `Peer ${event.peer} has left the cluster` : `Peer ${event.peer} was forgotten and is no longer a member`,
      );
  }
}

/** Reports the problems found while opening the data. `waiting` is the number of quarantined keys. */
export function linesOfOpening(rebuilt: string | undefined, healed: string | undefined, waiting: number): Line[] {
  const lines: Line[] = [];
  if (rebuilt !== undefined) lines.push(warn(`the store was rebuilt from its entries: ${rebuilt}`));
  if (healed !== undefined) lines.push(warn(`damaged data was found on disk and repaired: ${healed}`));
  if (waiting > 0) lines.push(warn(`${counted(waiting, "damaged key is", "damaged keys are")} quarantined until a peer sends a copy`));
  return lines;
}

function scrubText({ records, bytes, damaged, remade, lost, tablesWrong, tookMs }: ScrubReport): string {
  const scanned = `${counted(records, "record", "records")}, ${bytes} bytes in ${(tookMs / 1_000).toFixed(1)} s`;
  if (damaged === 0 && remade === 0 && lost === 0 && !tablesWrong) return `${scanned}: no damage found`;
  const found = [`${damaged} damaged`];
  if (remade > 0) found.push(`${remade} rebuilt`);
  if (lost > 0) found.push(`${counted(lost, "key", "keys")} quarantined until a peer sends a copy`);
  if (tablesWrong) found.push("sketch tables rebuilt");
  return `${scanned}: ${found.join(", ")}`;
}

function lineOfScrub(report: ScrubReport): Line {
  const text = `scrub: ${scrubText(report)}`;
  return report.damaged + report.remade + report.lost > 0 || report.tablesWrong ? warn(text) : info(text);
}

function lineOfProgress({ peer, kind, entriesIn, entriesExpected, leftMs }: RepairProgress): Line {
  const total = entriesExpected === undefined ? "" : ` of about ${entriesExpected}`;
  const left = leftMs === undefined ? "" : `, about ${Math.ceil(leftMs / 1_000)} s left`;
  return info(`${peer}: repairing by ${kind}: ${entriesIn}${total} entries received${left}`);
}

function lineOfRepair(receipt: RepairReceipt): Line {
  const { peer, kind, why, result, requests, differences, entriesIn, bytesIn, bytesOut, dropped, tookMs } = receipt;
  const removed = dropped === 0 ? "" : `, ${dropped} removed`;
  const found = `${counted(differences, "difference", "differences")}, ${counted(entriesIn, "entry", "entries")}${removed}`;
  const counts = `${found}, ${bytesIn + bytesOut} bytes, in ${counted(requests, "request", "requests")} and ${Math.round(tookMs)} ms`;
  const by = `by ${kind} (${why})`;
  switch (result) {
    case "joined":
      return entriesIn + dropped === 0 ? debug(`${peer}: nothing to repair`) : info(`${peer}: repaired ${by}: ${counts}`);
    case "behind":
      return debug(`${peer}: merged ${by}: ${counts}; the peer must catch up before the stores can be compared`);
    case "differs":
      return info(
        `${peer}: repaired ${by}, but ${receipt.refused > 0 ? "some entries were refused" : "the peer's data changed in the meantime"}: ${counts}`,
      );
    case "interrupted":
      return warn(`${peer}: the repair ${by} was interrupted after ${counts}; it will be retried`);
    case "too-many-drops":
      return warn(keptText(receipt));
  }
}

const debug = (text: string): Line => ({ level: "debug", text });
const info = (text: string): Line => ({ level: "info", text });
const warn = (text: string): Line => ({ level: "warn", text });

function counted(number: number, one: string, many: string): string {
  return `${number} ${number === 1 ? one : many}`;
}

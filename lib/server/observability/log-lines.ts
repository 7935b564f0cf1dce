/** What a node's events say to a person: one line each, or nothing. The lines about peers and hashes are those of the base protocol. */
import type { RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import { printableKey } from "../../core/rows/damaged.ts";
import type { LogLevel } from "../../core/ports.ts";
import type { ScrubReport } from "../../core/interface/status.ts";
import { isAtBroker } from "../../net/mqtt/link.ts";
import { aloneText, keptText, refusedText } from "./attention.ts";
import { WHY_IT_STAYS } from "../members.ts";

export interface Line {
  readonly level: LogLevel;
  readonly text: string;
}

export function lineOf(event: ReplicaEvent): Line | undefined {
  switch (event.kind) {
    case "peer-up":
    case "peer-down":
    case "peer-learned":
    case "peer-foreign":
    case "peer-gone":
    case "peer-merged":
    case "alone":
      return lineOfMember(event);
    case "members-changed":
      return undefined;
    case "leave-started":
      return info("Leaving the cluster: writes are refused while another member takes over the data");
    case "leave-ended":
      return event.result === "left" ? info(`Left the cluster: ${event.holder} holds the data`) : warn(WHY_IT_STAYS[event.result]);
    case "all-peers-up":
      return info("All peers are up");
    case "in-sync":
      return info(`${event.peer}: store hashes match, no replication needed`);
    case "differs":
      return info(`${event.peer}: store hashes differ, replicating`);
    case "repair-started":
      return debug(`${event.peer}: repair begins`);
    case "repair-ended":
      return lineOfRepair(event.receipt);
    case "repair-stalled":
      return warn(
        `${event.peer} has held something else for ${Math.round(event.forMs / 60_000)} minutes, and no repair gets on: ${event.why}`,
      );
    case "compared":
      return debug(`${event.peer}: compared`);
    case "repair-answered":
      return debug(`${event.peer}: repairs from here: ${counted(event.entries, "entry", "entries")}, ${event.bytes} bytes`);
    case "push-dropped":
      return debug(`${event.peer}: too many writes wait for it, ${event.keys} are left to repair`);
    case "refused":
      return warn(`${event.peer}: what it sent was refused: ${event.why}`);
    case "clock-far-ahead":
      if (!event.isFirst) return undefined;
      return warn(`${event.peer}: its clock is far ahead of this node's; set it right, until then its writes win over concurrent ones`);
    case "incarnation-renounced":
      return warn(
        `${event.peer} knows writes of this node that are not here: the data folder is an old copy, so this node goes on under a new identity`,
      );
    case "id-renewed":
      return warn(
        `${event.peer} runs on a copy of this node's data: two nodes cannot be one, so this one goes on under a new identity; nothing is lost`,
      );
    case "sibling-created":
      return debug("concurrent writes to one key: both are kept until the next write to it");
    case "swept":
      return debug(`${event.siblings} expired values removed`);
    case "scrub-failed":
      return warn(`the store does not agree with its entries: ${event.problem}`);
    case "damage-found":
      return warn(`the stored record of ${printableKey(event.key)} is damaged; everything that is stored is looked over now`);
    case "scrub-started":
      return debug(`scrub ${event.number} begins`);
    case "scrub-ended":
      return lineOfScrub(event.report);
    case "lost-deleted":
      return debug(`${printableKey(event.key)}, which the disk had lost, is deleted`);
    case "all-refilled":
      return info("all that the disk had lost is here again, or known to be deleted");
  }
}

/** Who belongs to the cluster, and who does not. */
function lineOfMember(event: Extract<ReplicaEvent, { readonly kind: `peer-${string}` | "alone" }>): Line {
  switch (event.kind) {
    case "peer-up":
      return info(`Peer ${event.peer} is up`);
    case "peer-down":
      // Nodes that are started together meet like this.
      if (event.isNew === true && event.why === "connection refused") return info(`Peer ${event.peer} is not up yet`);
      return warn(`Peer ${event.peer} is down: ${event.why}`);
    case "peer-merged":
      return debug(event.into === undefined ? `${event.peer} is this node itself` : `${event.peer} and ${event.into} are one node`);
    case "alone":
      return warn(aloneText(event.unreached));
    case "peer-learned":
      if (isAtBroker(event.peer)) return info(`Peer ${event.peer} is at the broker`);
      if (event.isTold === true) return info(`Peer ${event.peer} is a member too, says another one`);
      return info(`Peer ${event.peer} was not on the list; it pinged this node and counts as a peer now`);
    case "peer-foreign":
      return warn(refusedText(event));
    case "peer-gone":
      if (event.how === "replaced") return debug(`Peer ${event.peer}: another node is there in its place`);
      return info(
        event.how === "left" ? `Peer ${event.peer} has left the cluster` : `Peer ${event.peer} is forgotten: it is no member any more`,
      );
  }
}

/** What was found wrong when the data was opened, and how many keys wait for a peer. */
export function linesOfOpening(rebuilt: string | undefined, healed: string | undefined, waiting: number): Line[] {
  const lines: Line[] = [];
  if (rebuilt !== undefined) lines.push(warn(`the store was rebuilt from its entries: ${rebuilt}`));
  if (healed !== undefined) lines.push(warn(`the disk has damaged what is stored, and it was put right: ${healed}`));
  if (waiting > 0) lines.push(warn(`${counted(waiting, "key waits", "keys wait")} for a peer that has what the disk has lost`));
  return lines;
}

function scrubText({ records, bytes, damaged, remade, lost, tablesWrong, tookMs }: ScrubReport): string {
  const looked = `${counted(records, "record", "records")}, ${bytes} bytes in ${(tookMs / 1_000).toFixed(1)} s`;
  if (damaged === 0 && remade === 0 && lost === 0 && !tablesWrong) return `${looked}: all sound`;
  const found = [`${damaged} damaged`];
  if (remade > 0) found.push(`${remade} made anew`);
  if (lost > 0) found.push(`${counted(lost, "key", "keys")} set apart until a peer sends them`);
  if (tablesWrong) found.push("the sketch tables made anew");
  return `${looked}: ${found.join(", ")}`;
}

function lineOfScrub(report: ScrubReport): Line {
  const text = `scrub: ${scrubText(report)}`;
  return report.damaged + report.remade + report.lost > 0 || report.tablesWrong ? warn(text) : info(text);
}

function lineOfRepair(receipt: RepairReceipt): Line {
  const { peer, kind, why, result, requests, differences, entriesIn, bytesIn, bytesOut, dropped, tookMs } = receipt;
  const removed = dropped === 0 ? "" : `, ${dropped} removed`;
  const found = `${counted(differences, "difference", "differences")}, ${counted(entriesIn, "entry", "entries")}${removed}`;
  const counts = `${found}, ${bytesIn + bytesOut} bytes, in ${counted(requests, "request", "requests")} and ${Math.round(tookMs)} ms`;
  const by = `by ${kind} (${why})`;
  switch (result) {
    case "joined":
      return entriesIn + dropped === 0 ? debug(`${peer}: nothing was missing here`) : info(`${peer}: repaired ${by}: ${counts}`);
    case "behind":
      return debug(`${peer}: merged ${by}: ${counts}; it has to repair from here before the two can be compared`);
    case "differs":
      return info(`${peer}: repaired ${by}, and it changed meanwhile: ${counts}`);
    case "interrupted":
      return warn(`${peer}: the repair ${by} broke off after ${counts}; it will be tried again`);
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

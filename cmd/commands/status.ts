/** `concord status`: a one-screen summary of a node and its peers. */
import { guessText } from "../../lib/client/doctor/time-findings.ts";
import type { NodeReport } from "../../lib/client/sdk/client.ts";
import { agreementLines } from "../cli/agreement-text.ts";
import { primarySummary, splitText } from "../../lib/client/doctor/primary-findings.ts";
import {
  NO_HISTORY_YET,
  pendingText,
  strangerText,
  votersInEffect,
  votersSummary,
  voterStates,
} from "../../lib/client/doctor/voter-findings.ts";
import type { VotersStatus } from "../../lib/core/interface/voters.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT } from "../cli/exit.ts";
import { createPaint, printable, table, type Output, type Paint } from "../cli/terminal.ts";
import { durationText, offsetText } from "../../lib/core/durations.ts";
import { rangesText } from "../../lib/client/doctor/wording.ts";

type ReportedPeer = NodeReport["peers"][number];

export const status = createCommand({
  name: "status",
  summary: "shows a node, its peers, and whether they agree",
  details: [
    'Nodes with the same data have the same hash. A peer is "in sync" if its hash matched at the last ping. "lag" means that it did ' +
      "not match; the nodes then repair the difference.",
  ],
  args: { json: { type: "boolean", description: "Prints the node's full status as JSON." }, ...CLIENT_FLAGS },
  examples: [
    ["concord status", "show the node on port 8001"],
    ["concord status --node=http://localhost:8002 --json", "show another node as JSON"],
  ],
  async run({ json, ...connection }, { stdout }) {
    const report = await withClient(connection, (client) => client.status());
    stdout.write(json ? `${JSON.stringify(report, undefined, 2)}\n` : renderStatus(report, report.clock?.nowMs ?? Date.now(), stdout));
    return EXIT.done;
  },
});

export function renderStatus(node: NodeReport, nowMs: number, output: Output): string {
  const paint = createPaint(output);
  const lines = [
    ...table([
      [
        "node",
        `${paint("bold", escaped(node.name))}  ${node.address}, version ${escaped(node.version)}, up for ${durationText(node.uptimeMs)}`,
      ],
      ["keys", keysOf(node)],
      ...(node.incomplete?.length
        ? [["incomplete", paint("yellow", escaped(node.incomplete.map(({ reason }) => reason).join(", ")))]]
        : []),
      ...primaryRows(node, paint),
      ...ringRows(node),
      ["hash", node.hash],
      ...diskRow(node),
      ...backupRow(node, nowMs),
      ["last repair", repairOf(node)],
      ...(node.stalledRepairs ?? []).map((stalled) => ["no repair from", stalledOf(stalled, nowMs)]),
      ["last sent", sentOf(node, nowMs)],
      ...brokerRow(node, nowMs),
      ...refusedRows(node),
      ...scrubRow(node, nowMs),
    ]),
  ];
  if (node.scrub.waiting > 0) lines.push(paint("red", waitingOf(node.scrub)));
  for (const sentence of node.attention ?? []) lines.push(paint("red", escaped(sentence)));
  for (const line of clockLines(node)) lines.push(paint("yellow", escaped(line)));
  if (node.stopped !== undefined) lines.push(paint("red", `not accepting writes: ${escaped(node.stopped)}`));
  lines.push(...agreementLines(node.agreement, paint));
  if (node.peers.length === 0) return `${[...lines, "", "no peers"].join("\n")}\n`;
  const heading = ["PEER", "ADDRESS", "STATE", "FOR", "ROUND TRIP", "DATA"];
  const [first = "", ...rows] = table([heading, ...node.peers.map((peer) => rowOf(peer, nowMs))]);
  lines.push("", paint("bold", first), ...rows.map((row, i) => paintRow(row, node.peers[i], paint)));
  const reasons = node.peers.flatMap(({ address, status: state, why }) =>
    state === "dead" && why !== undefined
      ? [`${address} is ${node.primary?.whyCutOff === undefined ? "down" : "unreachable from this node"}: ${escaped(why)}`]
      : [],
  );
  if (reasons.length > 0) lines.push("", ...reasons.map((reason) => paint("red", reason)));
  return `${lines.join("\n")}\n`;
}

function keysOf({ keys, count, agreedKeys = 0 }: NodeReport): string {
  const siblings = count - keys;
  const total = `${keys + agreedKeys} in all databases${agreedKeys === 0 ? "" : `, of which ${agreedKeys} agreed`}`;
  if (siblings <= 0) return total;
  return `${total} (${siblings} more ${siblings === 1 ? "value" : "values"} from concurrent writes)`;
}

/** Shown only for a node with --primary. */
export function primaryRows({ primary, clock }: NodeReport, paint: Paint): string[][] {
  if (primary === undefined) return [];
  const { name, role, term, failoverMs, hasSecondCopy, differing, splits, startedWithout } = primary;
  const voters = votersInEffect(primary);
  const pending = primary.voters?.pending;
  const isWell = (hasSecondCopy || voters !== undefined) && (role === "primary" || role === "follower");
  return [
    ["primary", paint(isWell ? "green" : "red", escaped(primarySummary(primary)))],
    ["role", `${role} in term ${term}, with --primary=${escaped(name)} --failover=${failoverMs / 1_000}`],
    ...(voters === undefined ? [] : voterRows(voters, primary, paint)),
    ...(pending === undefined ? [] : [["new voters", paint("yellow", escaped(pendingText(pending)))]]),
    ...differing.map((node) => ["differs", paint("red", escaped(`${node.name || node.address}: ${node.why}`))]),
    ...(startedWithout === undefined ? [] : [["started without", paint("yellow", escaped(`${startedWithout}, the last primary`))]]),
    ...splits.map((split) => ["two primaries", paint("yellow", escaped(splitText(split, clock?.nowMs ?? Date.now())))]),
  ];
}

function voterRows(voters: VotersStatus, report: NonNullable<NodeReport["primary"]>, paint: Paint): string[][] {
  const colour = voters.spare > 0 ? "green" : voters.spare === 0 ? "yellow" : "red";
  return [
    ["voters", escaped(voterStates(voters.members))],
    ["majority", paint(colour, votersSummary(voters, report))],
    ...(voters.strangers ?? []).map((stranger) => ["ignored", paint("red", escaped(strangerText(stranger)))]),
    ...(voters.hasOneHistory !== false ? [] : [["late merges", paint("yellow", NO_HISTORY_YET)]]),
    ...(voters.discardedWrites ? [["discarded", `${voters.discardedWrites} of this node's writes, which no majority had confirmed`]] : []),
  ];
}

/** Shown only for a partitioned node. */
function ringRows({ keysHere, partitions, moves = [] }: NodeReport): string[][] {
  if (partitions === undefined) return [];
  const { total, here, copies, nodes, short, unavailable } = partitions;
  const few = short.filter((partition) => !unavailable.includes(partition));
  return [
    ["keys here", String(keysHere)],
    ["partitions", `${here.length} of ${total} here; ${counted(copies, "copy", "copies")} of each on ${counted(nodes, "node")}`],
    ["moves", movesText(moves)],
    ...(few.length > 0 ? [["short of copies", rangesText(few)]] : []),
    ...(unavailable.length > 0 ? [["unavailable", rangesText(unavailable)]] : []),
  ];
}

/** One line for all moves. */
export function movesText(moves: NonNullable<NodeReport["moves"]>): string {
  if (moves.length === 0) return "nothing is moving";
  const incoming = moves.filter(({ way }) => way === "in");
  const left = incoming.reduce((sum, { values = 0, valuesExpected = 0 }) => sum + Math.max(0, valuesExpected - values), 0);
  const outgoing = moves.length - incoming.length;
  return [
    ...(incoming.length > 0 ? [`${counted(incoming.length, "copy", "copies")} to fill (${counted(left, "value")} to go)`] : []),
    ...(outgoing > 0 ? [`${counted(outgoing, "copy", "copies")} to give up`] : []),
  ].join(", ");
}

function repairOf({ lastRepair, repairingWith, repairing }: NodeReport): string {
  const progress = repairing === undefined ? "" : `, ${progressText(repairing)}`;
  const running = repairingWith === undefined ? "" : `in progress with ${repairingWith}${progress}`;
  if (lastRepair === undefined) return running === "" ? "none yet" : running;
  const { kind, why, peer, result, differences, entriesIn, dropped, bytesIn, bytesOut, requests, tookMs } = lastRepair;
  const gone = dropped === 0 ? "" : `, ${counted(dropped, "value")} removed`;
  const rounds = `${counted(requests, "request")}, ${bytesText(bytesIn)} received, ${bytesText(bytesOut)} sent, ${Math.round(tookMs)} ms`;
  const found = `${counted(differences, "value")} differed, ${counted(entriesIn, "entry", "entries")} received${gone}`;
  const last = `${kind} from ${peer}: ${found} (${rounds}; ${RESULTS[result] ?? result}); ${kind}, because ${why}`;
  return running === "" ? last : `${running}; previous: ${last}`;
}

function progressText({ entriesIn, entriesExpected, leftMs }: NonNullable<NodeReport["repairing"]>): string {
  if (entriesExpected === undefined) return `${counted(entriesIn, "entry", "entries")} received`;
  const left = leftMs === undefined ? "" : `, about ${durationText(Math.max(leftMs, 1_000))} left`;
  return `${entriesIn} of about ${counted(entriesExpected, "entry", "entries")} received${left}`;
}

function stalledOf({ peer, sinceMs, why }: NonNullable<NodeReport["stalledRepairs"]>[number], nowMs: number): string {
  return `${peer}, whose data has differed for ${durationText(nowMs - sinceMs)}: ${escaped(why)}`;
}

function sentOf({ lastSent }: NodeReport, nowMs: number): string {
  if (lastSent === undefined) return "nothing yet";
  const { peer, entries, bytes, atMs } = lastSent;
  return `${counted(entries, "entry", "entries")} (${bytesText(bytes)}) to ${peer}, which repaired from this node ${durationText(nowMs - atMs)} ago`;
}

function brokerRow({ mqtt }: NodeReport, nowMs: number): string[][] {
  if (mqtt === undefined) return [];
  const { broker, state, sinceMs, why, waiting } = mqtt;
  const backlog = waiting === 0 ? "" : `; ${counted(waiting, "key")} still to be published`;
  return [["broker", `${broker}, ${state} for ${durationText(nowMs - sinceMs)}${why === undefined ? "" : `: ${escaped(why)}`}${backlog}`]];
}

function diskRow({ disk }: NodeReport): string[][] {
  if (disk === undefined) return [];
  return [["disk", `${bytesText(disk.usedBytes)} of data, ${bytesText(disk.freeBytes)} free`]];
}

/** Shown only for a node with scheduled backups. */
function backupRow({ backups }: NodeReport, nowMs: number): string[][] {
  if (backups === undefined) return [];
  const { last, everyMs, folder, waiting } = backups;
  const made = last === undefined ? "none since the node was started" : `${bytesText(last.bytes)}, ${durationText(nowMs - last.atMs)} ago`;
  const next = waiting === undefined ? "" : `; the next one waits, because ${escaped(waiting.why)}`;
  return [["backup", `${made}; one every ${durationText(everyMs)} into ${escaped(folder)}${next}`]];
}

/** Shown only if the node has rejected something. */
function refusedRows({ refused: { requests, peers, valuesKept } }: NodeReport): string[][] {
  const parts = [countsOf("requests", requests), countsOf("from peers", peers)];
  if (valuesKept > 0) parts.push(`${counted(valuesKept, "unexplained removal")}`);
  const text = parts.filter((part) => part !== "").join("; ");
  return text === "" ? [] : [["refused", text]];
}

function countsOf(what: string, counts: Readonly<Record<string, number>>): string {
  const parts = Object.entries(counts).map(([reason, count]) => `${printable(reason)} ${count}`);
  return parts.length === 0 ? "" : `${what}: ${parts.join(", ")}`;
}

/** Summarises the last scrub. */
export function scrubOf({ running, last }: NodeReport["scrub"]): string {
  const progress = running === undefined ? "" : "in progress";
  if (last === undefined) return progress;
  const { records, bytes, damaged, remade, lost, tablesWrong, refilled, tookMs } = last;
  const found = [`${damaged} damaged`];
  if (remade > 0) found.push(`${remade} rebuilt`);
  if (lost > 0) found.push(`${counted(lost, "key")} lost, ${Math.min(refilled, lost)} restored`);
  if (tablesWrong) found.push("sketch tables rebuilt");
  const isIntact = damaged + remade + lost === 0 && !tablesWrong;
  const text = `${counted(records, "record")}, ${bytesText(bytes)} in ${(tookMs / 1_000).toFixed(1)} s: ${isIntact ? "no damage" : found.join(", ")}`;
  return progress === "" ? text : `${progress}; previous: ${text}`;
}

/** Shown only if the node has run a scrub. */
function scrubRow({ scrub }: NodeReport, nowMs: number): [string, string][] {
  if (scrub.last === undefined && scrub.running === undefined) return [];
  const agoMs = scrub.last === undefined ? undefined : nowMs - scrub.last.startedMs - scrub.last.tookMs;
  return [["last scrub", `${scrubOf(scrub)}${agoMs === undefined ? "" : `, ${durationText(agoMs)} ago`}`]];
}

/** Lists the keys that are unavailable because their values were lost to disk damage. */
export function waitingOf({ waiting, waitingKeys }: NodeReport["scrub"]): string {
  const named = waitingKeys.map((key) => JSON.stringify(printable(key))).join(", ");
  const more = waiting > waitingKeys.length ? ` and ${waiting - waitingKeys.length} more` : "";
  return `lost to disk damage, waiting for a peer or a new write: ${counted(waiting, "key")} (${named}${more})`;
}

export const RESULTS: Readonly<Record<string, string>> = {
  joined: "complete",
  behind: "merged; it can be verified once the peer has repaired from this node",
  differs: "did not verify, will be repeated",
  "too-many-drops": "rejected: the peer cannot prove that the values to remove were deleted",
  interrupted: "interrupted, will be repeated",
};

function rowOf(peer: ReportedPeer, nowMs: number): string[] {
  const { name, address, sinceMs, roundTripMs, inSync, lagMs } = peer;
  const lag = lagMs === undefined ? "-" : `last in sync ${durationText(lagMs)} ago`;
  return [
    name === "" ? "-" : escaped(name),
    address,
    stateOf(peer),
    durationText(nowMs - sinceMs),
    roundTripMs === undefined ? "-" : `${roundTripMs < 10 ? roundTripMs.toFixed(1) : Math.round(roundTripMs)} ms`,
    inSync === undefined ? lag : inSync ? "in sync" : lagMs === 0 ? "sending" : "lag",
  ];
}

function stateOf({ status: state, connects, via }: ReportedPeer): string {
  if (via !== undefined) return `${STATES[state]} via ${escaped(via)}`;
  return connects === undefined || (state === "dead" && connects === "this-node")
    ? STATES[state]
    : `${STATES[state]}: ${CONNECTS[connects]}`;
}

const STATES: Readonly<Record<ReportedPeer["status"], string>> = { unknown: "unknown", alive: "up", suspect: "up, slow", dead: "down" };

const CONNECTS: Readonly<Record<NonNullable<ReportedPeer["connects"]>, string>> = {
  peer: "reaches me, I cannot reach it",
  "this-node": "I reach it, it cannot reach me",
};

function paintRow(row: string, peer: ReportedPeer | undefined, paint: Paint): string {
  if (peer?.status === "dead") return paint("red", row);
  return peer?.status === "alive" && (peer.lagMs === 0 || peer.inSync === true || peer.via !== undefined)
    ? paint("green", row)
    : paint("yellow", row);
}

export function bytesText(bytes: number): string {
  if (bytes < 10_000) return counted(bytes, "byte");
  if (bytes < 10_000_000) return `${Math.round(bytes / 1_000)} kB`;
  return bytes < 10_000_000_000 ? `${Math.round(bytes / 1_000_000)} MB` : `${Math.round(bytes / 1_000_000_000)} GB`;
}

export function counted(number: number, one: string, many = `${one}s`): string {
  return `${number} ${number === 1 ? one : many}`;
}

/** Escapes untrusted text, such as the name that a peer chose. */
function escaped(text: string): string {
  return printable(text);
}

/** A clock synchronised over the network is never off by this much. */
const SKEW_WARNING_MS = 2_000;

/** Warns of a guessed time, and of the clocks that differ from the time. Either side may be the wrong one. */
function clockLines(node: NodeReport): string[] {
  const [{ clock }, guess] = [node, guessText(node)];
  if (clock === undefined) return [];
  const clocks = [["this machine's clock", clock.aheadMs] as const, ...Object.entries(clock.peersAheadMs).map(clockNamed)];
  const lines = clocks.filter(([, aheadMs]) => Math.abs(aheadMs) >= SKEW_WARNING_MS).map(clockLine);
  return guess === undefined ? lines : [`The cluster time is a guess. ${guess}`, ...lines];
}

function clockNamed([address, aheadMs]: [string, number]): readonly [string, number] {
  return [`the clock of ${address}`, aheadMs];
}

function clockLine([whose, aheadMs]: readonly [string, number]): string {
  return `${whose} is ${offsetText(aheadMs)} the cluster time: synchronise all clocks, for example with chrony`;
}

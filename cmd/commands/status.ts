/**
 * `concord status`: what a node knows of itself and of its peers, in one screen.
 */
import type { NodeReport } from "../../lib/client/sdk/client.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT } from "../cli/exit.ts";
import { createPaint, printable, table, type Output, type Paint } from "../cli/terminal.ts";

type Peer = NodeReport["peers"][number];

export const status = createCommand({
  name: "status",
  summary: "what a node knows of itself and of its peers",
  details: [
    "Nodes that hold the same data show the same hash. A peer is in sync when its hash was the same at the last ping; lag " +
      "means that it was not, and that repair follows.",
  ],
  args: { json: { type: "boolean", description: "Prints all that the node answers, as JSON." }, ...CLIENT_FLAGS },
  examples: [
    ["concord status", "the node on 8001"],
    ["concord status --node=http://localhost:8002 --json", "another one, for a program"],
  ],
  async run({ json, ...asking }, { stdout }) {
    const answer = await withClient(asking, (client) => client.status());
    stdout.write(json ? `${JSON.stringify(answer, undefined, 2)}\n` : renderStatus(answer, answer.clock?.nowMs ?? Date.now(), stdout));
    return EXIT.done;
  },
});

export function renderStatus(node: NodeReport, nowMs: number, output: Output): string {
  const paint = createPaint(output);
  const lines = [
    ...table([
      [
        "node",
        `${paint("bold", shown(node.name))}  ${node.address}, version ${shown(node.version)}, up for ${durationText(node.uptimeMs)}`,
      ],
      ["keys", keysOf(node)],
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
  for (const sentence of node.attention ?? []) lines.push(paint("red", shown(sentence)));
  for (const line of clockLines(node)) lines.push(paint("yellow", shown(line)));
  if (node.stopped !== undefined) lines.push(paint("red", `takes no writes: ${shown(node.stopped)}`));
  if (node.peers.length === 0) return `${[...lines, "", "no peers"].join("\n")}\n`;
  const heading = ["PEER", "ADDRESS", "STATE", "FOR", "ROUND TRIP", "DATA"];
  const [first = "", ...rows] = table([heading, ...node.peers.map((peer) => rowOf(peer, nowMs))]);
  lines.push("", paint("bold", first), ...rows.map((row, i) => paintRow(row, node.peers[i], paint)));
  const reasons = node.peers.flatMap(({ address, status: state, why }) =>
    state === "dead" && why !== undefined ? [`${address} is down: ${shown(why)}`] : [],
  );
  if (reasons.length > 0) lines.push("", ...reasons.map((reason) => paint("red", reason)));
  return `${lines.join("\n")}\n`;
}

function keysOf({ keys, count }: NodeReport): string {
  const siblings = count - keys;
  if (siblings <= 0) return String(keys);
  return `${keys} (${siblings} more ${siblings === 1 ? "value" : "values"} from writes that did not know of each other)`;
}

function repairOf({ lastRepair, repairingWith, repairing }: NodeReport): string {
  const come = repairing === undefined ? "" : `, ${comeText(repairing)}`;
  const running = repairingWith === undefined ? "" : `under way with ${repairingWith}${come}`;
  if (lastRepair === undefined) return running === "" ? "none yet" : running;
  const { kind, why, peer, result, differences, entriesIn, dropped, bytesIn, bytesOut, requests, tookMs } = lastRepair;
  const gone = dropped === 0 ? "" : `, ${counted(dropped, "value")} removed`;
  const rounds = `${counted(requests, "request")}, ${bytesText(bytesIn)} received, ${bytesText(bytesOut)} sent, ${Math.round(tookMs)} ms`;
  const found = `${counted(differences, "value")} differed, ${counted(entriesIn, "entry", "entries")} received${gone}`;
  const last = `${kind} from ${peer}: ${found} (${rounds}; ${RESULTS[result] ?? result}); ${kind}, because ${why}`;
  return running === "" ? last : `${running}; before: ${last}`;
}

function comeText({ entriesIn, entriesExpected }: NonNullable<NodeReport["repairing"]>): string {
  if (entriesExpected === undefined) return `${counted(entriesIn, "entry has", "entries have")} come`;
  return `${entriesIn} of about ${counted(entriesExpected, "entry has", "entries have")} come`;
}

function stalledOf({ peer, sinceMs, why }: NonNullable<NodeReport["stalledRepairs"]>[number], nowMs: number): string {
  return `${peer}, which has held something else for ${durationText(nowMs - sinceMs)}: ${shown(why)}`;
}

function sentOf({ lastSent }: NodeReport, nowMs: number): string {
  if (lastSent === undefined) return "nothing yet";
  const { peer, entries, bytes, atMs } = lastSent;
  return `${counted(entries, "entry", "entries")} (${bytesText(bytes)}) to ${peer}, which repaired from here ${durationText(nowMs - atMs)} ago`;
}

function brokerRow({ mqtt }: NodeReport, nowMs: number): string[][] {
  if (mqtt === undefined) return [];
  const { broker, state, sinceMs, why, waiting } = mqtt;
  const unheard = waiting === 0 ? "" : `; ${counted(waiting, "key")} still to be published`;
  return [["broker", `${broker}, ${state} for ${durationText(nowMs - sinceMs)}${why === undefined ? "" : `: ${shown(why)}`}${unheard}`]];
}

function diskRow({ disk }: NodeReport): string[][] {
  if (disk === undefined) return [];
  return [["disk", `${bytesText(disk.usedBytes)} of data, ${bytesText(disk.freeBytes)} free`]];
}

/** Of a node that makes them by itself. */
function backupRow({ backups }: NodeReport, nowMs: number): string[][] {
  if (backups === undefined) return [];
  const { last, everyMs, folder } = backups;
  const made = last === undefined ? "none since the node was started" : `${bytesText(last.bytes)}, ${durationText(nowMs - last.atMs)} ago`;
  return [["backup", `${made}; one every ${durationText(everyMs)} into ${shown(folder)}`]];
}

/** Nothing, as long as nothing was refused. */
function refusedRows({ refused: { requests, peers, valuesKept } }: NodeReport): string[][] {
  const parts = [countsOf("requests", requests), countsOf("of peers", peers)];
  if (valuesKept > 0) parts.push(`${counted(valuesKept, "removal")} that nothing explained`);
  const said = parts.filter((part) => part !== "").join("; ");
  return said === "" ? [] : [["refused", said]];
}

function countsOf(what: string, counts: Readonly<Record<string, number>>): string {
  const parts = Object.entries(counts).map(([reason, count]) => `${printable(reason)} ${count}`);
  return parts.length === 0 ? "" : `${what}: ${parts.join(", ")}`;
}

/** What the last look over the stored data found. */
export function scrubOf({ running, last }: NodeReport["scrub"]): string {
  const under = running === undefined ? "" : "under way";
  if (last === undefined) return under;
  const { records, bytes, damaged, remade, lost, tablesWrong, refilled, tookMs } = last;
  const found = [`${damaged} damaged`];
  if (remade > 0) found.push(`${remade} made anew`);
  if (lost > 0) found.push(`${counted(lost, "key")} lost, of which ${Math.min(refilled, lost)} are here again`);
  if (tablesWrong) found.push("the sketch tables made anew");
  const isSound = damaged + remade + lost === 0 && !tablesWrong;
  const text = `${counted(records, "record")}, ${bytesText(bytes)} in ${(tookMs / 1_000).toFixed(1)} s: ${isSound ? "all sound" : found.join(", ")}`;
  return under === "" ? text : `${under}; before: ${text}`;
}

/** Most nodes have never looked: then there is no row. */
function scrubRow({ scrub }: NodeReport, nowMs: number): [string, string][] {
  if (scrub.last === undefined && scrub.running === undefined) return [];
  const agoMs = scrub.last === undefined ? undefined : nowMs - scrub.last.startedMs - scrub.last.tookMs;
  return [["last scrub", `${scrubOf(scrub)}${agoMs === undefined ? "" : `, ${durationText(agoMs)} ago`}`]];
}

/** Which keys are refused because the disk has lost what they held. */
export function waitingOf({ waiting, waitingKeys }: NodeReport["scrub"]): string {
  const named = waitingKeys.map((key) => JSON.stringify(printable(key))).join(", ");
  const more = waiting > waitingKeys.length ? ` and ${waiting - waitingKeys.length} more` : "";
  return `lost by this node's disk, waiting for a peer or a new write: ${counted(waiting, "key")} (${named}${more})`;
}

export const RESULTS: Readonly<Record<string, string>> = {
  joined: "complete",
  behind: "merged; whether all is there shows when the peer has repaired from here",
  differs: "did not verify, will be repeated",
  "too-many-drops": "refused, it would have removed what the peer cannot show to be deleted",
  interrupted: "interrupted, will be repeated",
};

function rowOf({ name, address, status: state, sinceMs, roundTripMs, inSync, connects }: Peer, nowMs: number): string[] {
  return [
    name === "" ? "-" : shown(name),
    address,
    connects === undefined || (state === "dead" && connects === "this-node") ? STATES[state] : `${STATES[state]}: ${CONNECTS[connects]}`,
    durationText(nowMs - sinceMs),
    roundTripMs === undefined ? "-" : `${roundTripMs < 10 ? roundTripMs.toFixed(1) : Math.round(roundTripMs)} ms`,
    inSync === undefined ? "-" : inSync ? "in sync" : "lag",
  ];
}

const STATES: Readonly<Record<Peer["status"], string>> = { unknown: "unknown", alive: "up", suspect: "up, slow", dead: "down" };

const CONNECTS: Readonly<Record<NonNullable<Peer["connects"]>, string>> = {
  peer: "reaches me, I cannot reach it",
  "this-node": "I reach it, it cannot reach me",
};

function paintRow(row: string, peer: Peer | undefined, paint: Paint): string {
  if (peer?.status === "dead") return paint("red", row);
  return peer?.status === "alive" && peer.inSync === true ? paint("green", row) : paint("yellow", row);
}

export function bytesText(bytes: number): string {
  if (bytes < 10_000) return counted(bytes, "byte");
  if (bytes < 10_000_000) return `${Math.round(bytes / 1_000)} kB`;
  return bytes < 10_000_000_000 ? `${Math.round(bytes / 1_000_000)} MB` : `${Math.round(bytes / 1_000_000_000)} GB`;
}

export function counted(number: number, one: string, many = `${one}s`): string {
  return `${number} ${number === 1 ? one : many}`;
}

/** A peer chooses its own name. */
function shown(text: string): string {
  return printable(text);
}

/** What a clock that is set by the network is never off by. */
const OFF_MS = 2_000;

/** Clocks that are off. Values live by a time that all nodes share, so it harms nobody; and yet logs and people go by clocks. */
function clockLines({ clock }: Pick<NodeReport, "clock">): string[] {
  if (clock === undefined) return [];
  const clocks = [["this machine's clock", clock.aheadMs] as const, ...Object.entries(clock.peersAheadMs).map(clockNamed)];
  return clocks.filter(([, aheadMs]) => Math.abs(aheadMs) >= OFF_MS).map(clockLine);
}

function clockNamed([address, aheadMs]: [string, number]): readonly [string, number] {
  return [`the clock of ${address}`, aheadMs];
}

function clockLine([whose, aheadMs]: readonly [string, number]): string {
  const off = `${durationText(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead of" : "behind"}`;
  return `${whose} is ${off} the time that the nodes share: set it, for instance with chrony`;
}

/** Two digits or so: who wants to know it to the second reads --json. */
export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7_200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} h` : `${Math.round(seconds / 86_400)} d`;
}

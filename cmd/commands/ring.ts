/** `concord ring`: shows who holds which partitions, changes the number of copies, and declares partitions lost. */
import type { RingMove, RingPartition, RingReport } from "../../lib/core/interface/ring-status.ts";
import { stuckMoves, zoneFindings } from "../../lib/client/doctor/layout-findings.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure, usageFailure } from "../cli/exit.ts";
import { DRY_RUN_ARG, printPreview, printWarnings } from "../cli/preview.ts";
import { readCopies } from "../cli/ring-settings.ts";
import { createPaint, printable, table, type Output } from "../cli/terminal.ts";
import { counted, movesText } from "./status.ts";
import { rangesText } from "../../lib/client/doctor/wording.ts";

/** More moves than this are only counted, unless --all is given. */
const MOVES_SHOWN = 12;

export const ring = createCommand({
  name: "ring",
  summary: "shows which nodes hold which partitions",
  details: [
    "For a cluster that was started with --copies. Keys are divided into partitions, and each partition is stored on several nodes. " +
      "When a node joins or leaves, partitions move in the background. To see the holders of one key, run concord why KEY.",
    "A partition is unavailable while all its holders are down. If they will never come back, remove them with concord forget, and " +
      "then declare the partition lost. It is served again, without the keys that only they held.",
  ],
  args: {
    all: { type: "boolean", description: "Lists every partition and every move." },
    copies: { type: "string", valueHint: "4", description: "Changes the number of copies of each key, in the whole cluster." },
    "dry-run": { ...DRY_RUN_ARG, description: `With --copies. ${DRY_RUN_ARG.description}` },
    lost: { type: "string", valueHint: "7,12-15", description: "Declares these partitions lost." },
    json: { type: "boolean", description: "Prints the node's response as JSON." },
    ...CLIENT_FLAGS,
  },
  typed: ["copies", "lost"],
  conflicts: [["copies", "lost"]],
  examples: [
    ["concord ring", "show the nodes, their partitions and the running moves"],
    ["concord ring --copies=4", "keep each key on four nodes from now on"],
    ["concord ring --copies=4 --dry-run", "show what that would move, and whether it fits on the disks"],
    ["concord ring --lost=7,12", "serve two partitions again whose holders are all gone"],
  ],
  async run({ all, copies, lost, json, "dry-run": isDryRun, ...connection }, { stdout, stderr }) {
    const change = changeOf(copies, lost);
    if (isDryRun) {
      if (copies === undefined) throw usageFailure("--dry-run previews another number of copies: add --copies, such as --copies=4");
      return withClient(connection, (client) => printPreview(client, { copies }, json, stdout));
    }
    const report = await withClient(connection, async (client) => {
      if (copies !== undefined) await printWarnings(client, { copies }, stderr);
      if (change !== undefined) await client.request("POST", change.path);
      const { status, text } = await client.request("GET", "/v1/ring");
      if (status !== 200) throw new Failure(EXIT.refused, `${connection.node} has no partitions: its version holds all keys on each node`);
      return JSON.parse(text) as RingReport;
    });
    if (change !== undefined && !json) stdout.write(`${change.done}\n\n`);
    stdout.write(json ? `${JSON.stringify(report, undefined, 2)}\n` : renderRing(report, all, stdout));
    return EXIT.done;
  },
});

function changeOf(copies: string | undefined, lost: string | undefined): { readonly path: string; readonly done: string } | undefined {
  if (copies !== undefined) {
    const count = readCopies("copies", copies);
    return { path: `/v1/ring/copies?copies=${count}`, done: `each key is now kept on ${counted(count, "node")}` };
  }
  if (lost === undefined) return undefined;
  const partitions = readPartitionList("lost", lost);
  const refill = `to refill them from a backup, run concord restore FILE --node=URL --partitions=${partitions.join(",")}`;
  const done = `declared lost, and served again: ${rangesText(partitions)}\n${refill}`;
  return { path: `/v1/ring/lost?partitions=${partitions.join(",")}`, done };
}

export function readPartitionList(flag: string, text: string): number[] {
  return text.split(",").flatMap((part) => {
    const [, first, last = first] = /^\s*(\d{1,3})(?:-(\d{1,3}))?\s*$/.exec(part) ?? [];
    if (first === undefined || Number(last) < Number(first))
      throw usageFailure(`--${flag} must be numbers of partitions, such as 7,12-15, not ${JSON.stringify(text)}`);
    return Array.from({ length: Number(last) - Number(first) + 1 }, (_, at) => Number(first) + at);
  });
}

export function renderRing(report: RingReport, showsAll: boolean, output: Output): string {
  const paint = createPaint(output);
  const { version, copies, keys, nodes, partitions, moves } = report;
  const zoneCell = (text: string): string[] => (report.zones === undefined ? [] : [printable(text)]);
  const section = (rows: string[][]): string[] => ["", ...table(rows).map((line, at) => (at === 0 ? paint("bold", line) : line))];
  const layout = version === 0 ? "no layout table yet" : `layout table ${version}`;
  const lines = [
    `${counted(keys, "key")} in ${counted(partitions.length, "partition")}, ${counted(copies, "copy", "copies")} of each; ${layout}`,
    ...section([
      ["NODE", "ADDRESS", ...zoneCell("ZONE"), "STATE", "KEYS", "PARTITIONS"],
      ...nodes.map(({ name, address, zone = "-", isUp, keysHere, partitions: held }) => [
        ...[printable(name), printable(address), ...zoneCell(zone), isUp ? "up" : "down", String(keysHere ?? "-")],
        held.length === 0 ? "0" : `${held.length}: ${rangesText(held)}`,
      ]),
    ]),
  ];
  if (showsAll) lines.push(...section([["PARTITION", "SLOTS", "KEYS", "COPIES"], ...partitions.map(partitionCells)]));
  // The moves that are copying come first.
  const rankOf = ({ way, stuck }: RingMove): number => (stuck === undefined ? 0 : 2) + (way === "in" ? 0 : 1);
  const sorted = [...moves].sort((one, other) => rankOf(one) - rankOf(other) || (other.values ?? 0) - (one.values ?? 0));
  const shown = showsAll ? sorted : sorted.slice(0, MOVES_SHOWN);
  if (moves.length > 0) lines.push(...section([["PARTITION", "MOVE", "PROGRESS"], ...shown.map(moveCells)]));
  if (shown.length < moves.length) lines.push(`and ${moves.length - shown.length} more; --all lists them`);
  lines.push("", movesText(moves));
  for (const [isBad, text] of shortages(report)) lines.push(paint(isBad ? "red" : "yellow", text));
  for (const { what, isBad, text } of [...stuckMoves(moves), ...zoneFindings(report)])
    lines.push(paint(isBad ? "red" : "yellow", printable(`${what}. ${text}`)));
  return `${lines.join("\n")}\n`;
}

function partitionCells({ partition, slots, keys, copies }: RingPartition): string[] {
  const named = copies.map(({ node, state, isHolder }) => {
    const note = isHolder ? state : "giving it up";
    return note === "ready" ? printable(node) : `${printable(node)} (${note})`;
  });
  return [String(partition), slots.join("-"), String(keys ?? "-"), named.join(", ")];
}

const GIVING_UP: Readonly<Partial<Record<RingMove["state"], string>>> = {
  ready: "serves until the new holders are ready",
  dropping: "removing its rows",
};

function moveCells({ partition, node, way, state, values = 0, valuesExpected, stuck }: RingMove): string[] {
  if (stuck !== undefined) return [String(partition), `${way === "in" ? "to" : "off"} ${printable(node)}`, `stuck: ${printable(stuck)}`];
  if (way === "out") return [String(partition), `off ${printable(node)}`, GIVING_UP[state] ?? "waits for the holders' receipts"];
  const progress = valuesExpected === undefined ? "no complete copy is in reach" : `${values} of ${counted(valuesExpected, "value")}`;
  return [String(partition), `to ${printable(node)}`, progress];
}

function shortages({ partitions, nodes, copies }: RingReport): (readonly [isBad: boolean, text: string])[] {
  const holders = nodes.filter((node) => node.partitions.length > 0).length;
  const numbers = (isWanted: (complete: number) => boolean) => partitions.flatMap((one) => (isWanted(one.complete) ? [one.partition] : []));
  const none = numbers((complete) => complete === 0);
  const few = numbers((complete) => complete > 0 && complete < Math.min(copies, holders));
  const lagging = new Set(partitions.flatMap((one) => one.copies.flatMap(({ node, isLagging }) => (isLagging ? printable(node) : []))));
  return [
    ...(none.length > 0 ? [[true, `unavailable, because no complete copy is in reach: ${rangesText(none)}`] as const] : []),
    ...(few.length > 0 ? [[false, `short of copies: ${rangesText(few)}`] as const] : []),
    ...Array.from(lagging, (node) => [false, `short of copies: the partitions of ${node}, whose disk is or was full`] as const),
    ...(holders > 0 && holders < copies ? [[false, `${copies} copies need ${copies} nodes, and the cluster has ${holders}`] as const] : []),
  ];
}

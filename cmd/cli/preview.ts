/** `--dry-run` of `leave`, `forget` and `ring --copies`, and the warnings that these commands print before they act. */
import type { Client } from "../../lib/client/sdk/client.ts";
import type { Preview, PreviewedNode, Survival } from "../../lib/core/interface/preview.ts";
import { EXIT, Failure } from "./exit.ts";
import { createPaint, printable, table, type Output } from "./terminal.ts";
import { plural, size } from "../../lib/client/doctor/wording.ts";

export const DRY_RUN_ARG = {
  type: "boolean",
  description: "Shows what would move, whether it fits, and what the cluster could then survive. Exit code 1: a warning or a refusal.",
} as const;

/** An empty `leave` stands for the node that is asked. */
export type PreviewQuery = Readonly<Record<string, string>>;

/** Returns the exit code. */
export async function printPreview(client: Client, query: PreviewQuery, isJson: boolean, stdout: Output): Promise<number> {
  const preview = await requestPreview(client, query);
  if (preview === undefined) throw new Failure(EXIT.refused, `the server at ${client.node} is not a Concord node`);
  stdout.write(isJson ? `${JSON.stringify(preview, undefined, 2)}\n` : renderPreview(preview, stdout));
  return preview.refusals.length + preview.warnings.length === 0 ? EXIT.done : EXIT.needsFix;
}

/** Prints nothing if the change will be refused, or the preview fails: the change itself then says why. */
export async function printWarnings(client: Client, query: PreviewQuery, stderr: Output): Promise<void> {
  const preview = await requestPreview(client, query).catch(() => undefined);
  if (preview?.refusals.length === 0) for (const warning of preview.warnings) stderr.write(`warning: ${printable(warning)}\n`);
}

async function requestPreview(client: Client, query: PreviewQuery): Promise<Preview | undefined> {
  const { status, text } = await client.request("GET", `/v1/preview?${new URLSearchParams(query).toString().replaceAll("+", "%20")}`);
  return status === 200 ? (JSON.parse(text) as Preview) : undefined;
}

function renderPreview(preview: Preview, output: Output): string {
  const paint = createPaint(output);
  const { nodes, afterwards, refusals, warnings } = preview;
  const [heading = "", ...rows] = table([["NODE", "GIVES UP", "RECEIVES", "VALUES", "SIZE", "DISK FREE", "FITS"], ...nodes.map(cellsOf)]);
  const lines = [
    movesText(preview),
    ...(nodes.length === 0 ? [] : ["", paint("bold", heading), ...rows, ""]),
    ...survivalLines(afterwards),
    ...warnings.map((warning) => paint("yellow", `warning: ${printable(warning)}`)),
    ...refusals.map((refusal) => paint("red", `would be refused: ${printable(refusal)}`)),
    "This was a dry run: nothing has changed.",
  ];
  return `${lines.join("\n")}\n`;
}

function movesText({ nodes, bytes }: Preview): string {
  const count = nodes.flatMap(({ receives }) => receives).length;
  if (count > 0)
    return `${plural(count, "partition")} would be copied, ${bytes === undefined ? "of unknown size" : `about ${size(bytes)}`}.`;
  if (bytes === 0) return "Nothing would be copied.";
  return "Only the writes that the others still lack would be copied; concord repair --dry-run counts them.";
}

function cellsOf({ name, givesUp, receives, values, bytes, freeBytes, fits }: PreviewedNode): string[] {
  const sizes = [bytes, freeBytes].map((figure) => (figure === undefined ? "-" : size(figure)));
  return [
    printable(name),
    ...[givesUp.length, receives.length, values].map(String),
    ...sizes,
    fits === undefined ? "-" : fits ? "yes" : "no",
  ];
}

function survivalLines({ copies, nodeFailures, zoneFailure, etcd }: Survival): string[] {
  const survives = (count: number, what: string) => (count === 0 ? `no loss of a ${what}` : `the loss of ${plural(count, what)}`);
  const lines = [
    `Afterwards each key has ${copies === 1 ? "1 copy" : `${copies} copies`}, and the cluster survives ${survives(nodeFailures, "node")}.`,
  ];
  if (zoneFailure !== undefined)
    lines.push(zoneFailure ? "It survives the loss of any one zone." : "The loss of one zone can take out keys.");
  if (etcd !== undefined)
    lines.push(`The etcd group has ${plural(etcd.voters, "voter")}, and survives ${survives(etcd.failures, "voter")}.`);
  return lines;
}

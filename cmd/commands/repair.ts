/** `concord repair`: starts a repair from one peer, or previews its effect on both sides. */
import type { Client, Comparison, RepairReceipt } from "../../lib/client/sdk/client.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure, usageFailure } from "../cli/exit.ts";
import { readNodeUrl } from "../cli/settings.ts";
import { createProgress, type Progress } from "./files/progress.ts";
import { printable } from "../cli/terminal.ts";
import { bytesText, counted, RESULTS } from "./status.ts";

const POLL_MS = 500;

/** Bounds the wait for scripts, and is enough for many gigabytes. The node continues the repair afterwards. */
const WAIT_MINUTES_MAX = 30;

export const repair = createCommand({
  name: "repair",
  summary: "repairs a node from a peer now, or previews the repair",
  details: [
    "Nodes repair each other automatically, within a few pings of any difference. Use this command to repair immediately. The node " +
      "fetches what it lacks from the peer, and removes values that the peer knows were replaced or deleted. The peer fetches its own " +
      "missing values separately. The peer must be known to the node (see concord status).",
    "The command waits up to 30 minutes and reports progress on standard error. After that, the node continues in the background. " +
      "The repair is queued while the node is repairing from another peer, or the peer is repairing from this node.",
    "If the peer has seen a value but no longer has it, the value is removed here only if the peer can prove that it was deleted. " +
      "Otherwise the peer may have lost it, so the value is kept and reported. Use --accept-removals to remove it anyway.",
    "With --dry-run, the command only compares the two nodes and counts what each would receive and remove.",
  ],
  args: {
    peer: { type: "string", required: true, valueHint: "http://localhost:8002", description: "The URL or name of the peer." },
    "dry-run": { type: "boolean", description: "Shows what each side would receive and remove, without changing anything." },
    "accept-removals": {
      type: "boolean",
      description: "Also removes values that the peer no longer has, without proof that they were deleted.",
    },
    json: { type: "boolean", description: "Prints the receipt or the comparison as JSON." },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord repair --peer=http://localhost:8002 --dry-run", "compare the node on port 8001 with a peer"],
    ["concord repair --peer=http://localhost:8002", "repair it from that peer"],
    ["concord repair --peer=http://localhost:8002 --accept-removals", "also remove the values that the peer no longer has"],
    ["concord repair --peer=node3 --node=http://localhost:8002 --json", "repair another node from a peer given by name, and print JSON"],
  ],
  async run({ peer, "dry-run": dryRun, "accept-removals": acceptRemovals, json, ...connection }, { stdout, stderr }) {
    const name = readPeer(peer);
    if (dryRun) {
      const comparison = await withClient(connection, (client) => client.compare(name));
      stdout.write(json ? `${JSON.stringify(comparison)}\n` : renderComparison(comparison, connection.node));
      return EXIT.done;
    }
    const { show, clear } = createProgress("repair", stderr, "records");
    const onProgress = (line: string): void => {
      clear();
      stderr.write(`${printable(line)}\n`);
    };
    const receipt = await withClient(connection, (client) => repairToEnd(client, name, onProgress, { acceptRemovals, show })).finally(
      clear,
    );
    stdout.write(json ? `${JSON.stringify(receipt)}\n` : renderReceipt(receipt));
    if (receipt.result === "joined" || receipt.result === "behind") return EXIT.done;
    if (receipt.kept > 0) throw new Failure(EXIT.refused, keptText(receipt));
    throw new Failure(EXIT.refused, `the repair is not complete: ${RESULTS[receipt.result]}`);
  },
});

/** Text with a colon or slash is parsed as a URL. Anything else is a peer name. */
function readPeer(text: string): string {
  if (text === "") throw usageFailure("--peer must be the URL or the name of a peer, such as http://localhost:8002");
  return /[:/]/.test(text) ? readNodeUrl("peer", text) : text;
}

/**
 * Starts a repair and polls until it ends, because a large repair outlasts a single request. The receipt is identified by peer and number,
 * so earlier repairs are ignored. `onProgress` is called whenever the state changes.
 */
export async function repairToEnd(
  client: Pick<Client, "repair" | "status">,
  peer: string,
  onProgress: (line: string) => void,
  { pollMs = POLL_MS, waitMinutesMax = WAIT_MINUTES_MAX, acceptRemovals = false, show = undefined as Progress["show"] | undefined } = {},
): Promise<RepairReceipt> {
  const response = await client.repair(peer, { acceptRemovals });
  if (!("underWay" in response)) return response;
  const startedMs = performance.now();
  let lastState = "";
  let upMs = 0;
  for (;;) {
    const { repairs, repairingWith, repairing, stopped, uptimeMs } = await client.status();
    if (uptimeMs < upMs) throw new Failure(EXIT.refused, "the node restarted before the repair finished; run the command again");
    upMs = uptimeMs;
    const receipt = repairs.find((one) => one.peer === response.peer && one.number > response.after);
    if (receipt !== undefined) return receipt;
    if (stopped !== undefined) throw new Failure(EXIT.storage, `the node has stopped: ${stopped}`);
    const state = stateOf(response.peer, repairingWith);
    if (performance.now() - startedMs >= waitMinutesMax * 60_000)
      throw new Failure(
        EXIT.refused,
        `after ${waitMinutesMax} minutes ${state}; the node continues in the background: see concord status --json for the result`,
      );
    if (state !== lastState) onProgress((lastState = state));
    if (repairing !== undefined && repairingWith === response.peer) show?.("receiving", repairing.entriesIn, repairing.entriesExpected);
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
}

function stateOf(peer: string, repairingWith: string | undefined): string {
  if (repairingWith === peer) return `the repair from ${peer} is in progress`;
  return `the repair from ${peer} is queued${repairingWith === undefined ? "" : `: one from ${repairingWith} is in progress`}`;
}

export function renderComparison({ peer, sides, keys, atLeast, atMost, requests, bytesIn, bytesOut }: Comparison, node: string): string {
  const cost = `(${counted(requests, "request")}, ${bytesText(bytesIn + bytesOut)}; nothing was changed)`;
  if (sides === undefined) {
    const bound = atMost === undefined ? "" : ` and at most ${atMost}`;
    return `at least ${counted(atLeast, "value differs", "values differ")}${bound}: too many to compare without a repair ${cost}\n`;
  }
  if (atLeast === 0) return `both nodes have the same data ${cost}\n`;
  const side = (
    name: string,
    { receives, removes }: typeof sides.here,
    names?: { receives: readonly string[]; removes: readonly string[] },
  ): string =>
    `${name} would receive ${counted(receives, "value")} and remove ${removes}\n${namesText("receive", names?.receives)}${namesText("remove", names?.removes)}`;
  return `${side(node, sides.here, keys?.here)}${side(printable(peer), sides.peer, keys?.peer)}${cost}\n`;
}

/** Enough keys for one or two lines. The JSON output lists more. */
const NAMES_SHOWN = 10;

function namesText(label: string, names: readonly string[] = []): string {
  if (names.length === 0) return "";
  const more = names.length > NAMES_SHOWN ? ", …" : "";
  return `  ${label}: ${names
    .slice(0, NAMES_SHOWN)
    .map((name) => JSON.stringify(printable(name)))
    .join(", ")}${more}\n`;
}

function keptText({ peer, kept }: RepairReceipt): string {
  const values = counted(kept, "value");
  return `${peer} has seen ${values} that it no longer has, and cannot prove that they were deleted, so they were kept; --accept-removals removes them`;
}

function renderReceipt(receipt: RepairReceipt): string {
  const { kind, why, peer, result, differences, entriesIn, dropped, peerLacks, requests, bytesIn, bytesOut, tookMs } = receipt;
  const lines = [
    `from ${peer} by ${kind}: ${RESULTS[result] ?? result}`,
    `${kind}, because ${why}`,
    `${counted(differences, "value")} differed: ${counted(entriesIn, "entry", "entries")} received, ${counted(dropped, "value")} removed`,
    ...(peerLacks === 0 ? [] : [`the peer lacks ${counted(peerLacks, "value")} from this node and will fetch them itself`]),
    `${counted(requests, "request")}, ${bytesText(bytesIn)} received, ${bytesText(bytesOut)} sent, ${Math.round(tookMs)} ms`,
  ];
  return `${lines.map((line) => printable(line)).join("\n")}\n`;
}

/**
 * `concord scrub`: makes a running node verify its stored data, waits, and prints the findings. The exit code reports lost values, for use
 * in cron jobs.
 */
import type { Client, NodeReport } from "../../lib/client/sdk/client.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure } from "../cli/exit.ts";
import { recordsIn, withProgress, type Progress } from "./files/progress.ts";
import { scrubOf, waitingOf } from "./status.ts";
import { createPaint } from "../cli/terminal.ts";

const POLL_MS = 100;
/** Long enough for one or two repairs to restore the values that peers still have. */
const REFILL_WITHIN_MS = 15_000;

type Scrub = NodeReport["scrub"];

export const scrub = createCommand({
  name: "scrub",
  summary: "verifies a node's stored data and repairs damage",
  details: [
    "The node reads every record and verifies its checksum while it keeps serving requests. It also verifies its digests, indexes " +
      "and sketch tables, and rebuilds them if needed. An unreadable value is quarantined: it is never returned, and the node fetches " +
      "it again from a peer.",
    "Exit code 1: some values are lost and no peer restored them within 15 seconds. Reads of those keys fail until a peer that has " +
      "them comes back, or until they are overwritten or deleted.",
  ],
  args: { json: { type: "boolean", description: "Prints the report as JSON." }, ...CLIENT_FLAGS },
  examples: [
    ["concord scrub", "scrub the node on port 8001"],
    ["concord scrub --node=http://localhost:8002 --json", "scrub another node and print JSON"],
    ['concord serve --port=8001 --peers= --scrub="0 3 * * *"', "schedule a scrub for 03:00 UTC every night"],
  ],
  async run({ json, ...connection }, { stdout, stderr }) {
    const report = await withProgress("scrub", stderr, (show) => withClient(connection, (client) => scrubNode(client, show)));
    stdout.write(json ? `${JSON.stringify(report, undefined, 2)}\n` : renderScrub(report, createPaint(stdout)));
    return report.waiting > 0 ? EXIT.keyMissing : EXIT.done;
  },
});

/** Also waits for a scrub that follows the requested one, because it may find more damage. */
export async function scrubNode(client: Pick<Client, "scrub" | "status">, show?: Progress["show"]): Promise<Scrub> {
  const number = await client.scrub();
  const startedMs = performance.now();
  let endedMs: number | undefined;
  for (;;) {
    const status = await client.status();
    const { scrub: view, stopped } = status;
    if (stopped !== undefined) throw new Failure(EXIT.storage, `the node has stopped: ${stopped}`);
    if (view.running === undefined && (view.last?.number ?? 0) >= number) {
      endedMs ??= performance.now();
      if (view.waiting === 0 || performance.now() - endedMs > REFILL_WITHIN_MS) return view;
    } else if (view.running === undefined && performance.now() - startedMs > REFILL_WITHIN_MS) {
      throw new Failure(EXIT.refused, "the node is not running the requested scrub; it may have restarted");
    }
    if (view.records !== undefined) show?.("checking", view.records, recordsIn(status));
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

function renderScrub(view: Scrub, paint: ReturnType<typeof createPaint>): string {
  const { waiting } = view;
  const refilled = view.last?.refilled ?? 0;
  const lines = [scrubOf(view)];
  if (refilled > 0) lines.push(paint("green", `${refilled} ${refilled === 1 ? "key was" : "keys were"} restored`));
  if (waiting > 0) lines.push(paint("red", waitingOf(view)));
  return `${lines.join("\n")}\n`;
}

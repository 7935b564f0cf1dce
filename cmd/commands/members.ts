/**
 * `concord members`, `leave` and `forget`: list and remove cluster members. There is no command to join: a node joins when it is started
 * with `--join`, or with any member's address in `--peers`.
 */
import type { Client } from "../../lib/client/sdk/client.ts";
import type { MemberRow } from "../../lib/server/membership-operations.ts";
import { causeOf } from "../../lib/client/doctor/cluster-status.ts";
import { siteFindings } from "../../lib/client/doctor/site-findings.ts";
import { clockFindings } from "../../lib/client/doctor/time-findings.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT } from "../cli/exit.ts";
import { widthOf } from "../cli/help.ts";
import { DRY_RUN_ARG, printPreview, printWarnings } from "../cli/preview.ts";
import { createPaint, printable, table, wrap, type Output } from "../cli/terminal.ts";
import { durationText } from "../../lib/core/durations.ts";

interface MembersResponse {
  readonly cluster: { readonly name?: string; readonly id?: string };
  readonly members: readonly MemberRow[];
}

const POLL_MS = 300;

export const members = createCommand({
  name: "members",
  summary: "lists the members of the cluster",
  details: ['Shows this node\'s view of the cluster. A member is "in sync" if it had the same data at the last ping.'],
  args: { json: { type: "boolean", description: "Prints the node's response as JSON." }, ...CLIENT_FLAGS },
  examples: [
    ["concord members", "list the members known to the node on port 8001"],
    ["concord members --node=http://localhost:8002 --json", "query another node and print JSON"],
  ],
  async run({ json, ...connection }, { stdout }) {
    const response = await withClient(
      connection,
      async (client) => JSON.parse((await client.request("GET", "/v1/members")).text) as MembersResponse,
    );
    stdout.write(json ? `${JSON.stringify(response, undefined, 2)}\n` : renderMembers(response, Date.now(), stdout));
    return EXIT.done;
  },
});

export const leave = createCommand({
  name: "leave",
  summary: "removes a running member safely",
  details: [
    "The member stops accepting writes and waits until a remaining member confirms that it has stored all the data. It then " +
      "announces that it is leaving, and stops. The confirming member must be up.",
    "If there is no confirmation within two minutes, the node stays in the cluster and accepts writes again.",
    "In a partitioned cluster the member serves its partitions until their new holders have them. It stays only after two minutes " +
      "without progress, or if a new holder is down.",
    "The data folder is not deleted. If you start the node again, it rejoins the cluster.",
  ],
  args: {
    name: {
      type: "positional",
      required: false,
      description: "The member's name, URL or id. Default: the node given by --node.",
    },
    "dry-run": DRY_RUN_ARG,
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord leave --node=http://localhost:8003", "remove the node on port 8003"],
    ["concord leave node3", "remove node3, through the node on port 8001"],
    ["concord leave node3 --dry-run", "show what its leave would move"],
  ],
  async run({ name, "dry-run": isDryRun, ...connection }, { stdout, stderr }) {
    const query = { leave: name ?? "" };
    if (isDryRun) return withClient(connection, (client) => printPreview(client, query, false, stdout));
    await withClient(connection, async (client) => {
      await printWarnings(client, query, stderr);
      await leaveToEnd(client, name, (line) => {
        stderr.write(`${printable(line)}\n`);
      });
    });
    stdout.write(`${name === undefined ? connection.node : printable(name)} has left the cluster\n`);
    return EXIT.done;
  },
});

export const forget = createCommand({
  name: "forget",
  summary: "removes a member that will not come back",
  details: [
    "The other nodes stop pinging the member, waiting for it, and counting it (also for ?w=). A member that is up cannot be " +
      "forgotten: use concord leave. If a forgotten member does come back, it rejoins the cluster.",
  ],
  args: {
    name: { type: "positional", required: true, description: "The member's name, URL or id, as listed by concord members." },
    "dry-run": DRY_RUN_ARG,
    ...CLIENT_FLAGS,
  },
  examples: [["concord forget node3", "forget node3; the node on port 8001 informs the others with its next pings"]],
  async run({ name, "dry-run": isDryRun, ...connection }, { stdout, stderr }) {
    if (isDryRun) return withClient(connection, (client) => printPreview(client, { forget: name }, false, stdout));
    await withClient(connection, async (client) => {
      await printWarnings(client, { forget: name }, stderr);
      await client.request("POST", `/v1/members/forget?name=${encodeURIComponent(name)}`);
    });
    stdout.write(`${printable(name)} is forgotten\n`);
    return EXIT.done;
  },
});

async function leaveToEnd(client: Client, name: string | undefined, onProgress: (line: string) => void): Promise<void> {
  const path = `/v1/members/leave${name === undefined ? "" : `?name=${encodeURIComponent(name)}`}`;
  for (let attempt = 0; ; attempt++) {
    const { status } = await client.request("POST", path);
    if (status === 200) return;
    if (attempt === 0) onProgress("handing off its data to the other members …");
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

function renderMembers({ cluster, members: rows }: MembersResponse, nowMs: number, output: Output): string {
  const paint = createPaint(output);
  const called = cluster.name === undefined ? "" : ` ${printable(cluster.name)}`;
  const heading = ["MEMBER", "ADDRESS", "STATE", "FOR", "DATA", "ID"];
  const [first = "", ...lines] = table([heading, ...rows.map((row) => cellsOf(row, nowMs))]);
  const title =
    cluster.id === undefined ? `cluster${called}, which has no id yet: not all peers have answered` : `cluster${called} ${cluster.id}`;
  const problems = rows.flatMap(problemsOf).flatMap((text) => ["", ...wrap(printable(text), widthOf(output))]);
  return `${[title, "", paint("bold", first), ...lines, ...problems].join("\n")}\n`;
}

function problemsOf(row: MemberRow): string[] {
  const { name, why = "" } = row;
  const findings = [...siteFindings(name, row), ...clockFindings(name, row.clockAheadMs)];
  return causeOf(row) === "call-refused" ? [`${name}: ${why}.`] : findings.map(({ what, text }) => `${what}. ${text}`);
}

function cellsOf({ id, name, addresses, state, asked, sinceMs, inSync, lagMs, via }: MemberRow, nowMs: number): string[] {
  const away = lagMs === undefined ? "" : `last in sync ${durationText(lagMs)} ago`;
  const data = asked === true ? "this node" : inSync === undefined ? away : inSync ? "in sync" : differenceOf(lagMs);
  return [
    name === "" ? "?" : printable(name),
    addresses[0] ?? "",
    via === undefined ? state : `${state} via ${printable(via)}`,
    sinceMs === undefined ? "" : durationText(nowMs - sinceMs),
    data,
    id,
  ];
}

/** Without a lag, only the latest writes are unconfirmed. */
function differenceOf(lagMs = 0): string {
  return lagMs === 0 ? "sending" : `differs for ${durationText(lagMs)}`;
}

/**
 * `concord members`, `concord leave` and `concord forget`: who belongs to the cluster, and how that changes. A node joins by being started with
 * `--join`, or with the address of any member in `--peers`.
 */
import type { Client } from "../../lib/client/sdk/client.ts";
import type { MemberRow } from "../../lib/server/members.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT } from "../cli/exit.ts";
import { durationText } from "./status.ts";
import { createPaint, printable, table, type Output } from "../cli/terminal.ts";

interface Told {
  readonly cluster: { readonly name?: string; readonly id?: string };
  readonly members: readonly MemberRow[];
}

const ASK_EVERY_MS = 300;

export const members = createCommand({
  name: "members",
  summary: "lists the members of the cluster",
  details: ["As the node that is asked sees them. Data is in sync when both held the same at the last ping."],
  args: { json: { type: "boolean", description: "Prints all that the node answers, as JSON." }, ...CLIENT_FLAGS },
  examples: [
    ["concord members", "as the node on 8001 sees them"],
    ["concord members --node=http://localhost:8002 --json", "another one, for a program"],
  ],
  async run({ json, ...asking }, { stdout }) {
    const told = await withClient(asking, async (client) => JSON.parse((await client.request("GET", "/v1/members")).text) as Told);
    stdout.write(json ? `${JSON.stringify(told, undefined, 2)}\n` : renderMembers(told, Date.now(), stdout));
    return EXIT.done;
  },
});

export const leave = createCommand({
  name: "leave",
  summary: "a member leaves the cluster in order",
  details: [
    "It refuses writes, waits until a member that stays confirms that it has stored all the data, says goodbye and stops. That member must be up " +
      "and run version 0.3.0 or later. Without a confirmation within two minutes the node stays and accepts writes again. " +
      "Its data folder stays; started again, it is a member again.",
  ],
  args: {
    name: {
      type: "positional",
      required: false,
      description: "The member that leaves: its name, its URL or its id. Default: the node that is asked.",
    },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord leave --node=http://localhost:8003", "the node on 8003"],
    ["concord leave node3", "the same, asked of the node on 8001"],
  ],
  async run({ name, ...asking }, { stdout, stderr }) {
    await withClient(asking, (client) => leaveToEnd(client, name, (line) => void stderr.write(`${line}\n`)));
    stdout.write(`${name === undefined ? asking.node : printable(name)} has left the cluster\n`);
    return EXIT.done;
  },
});

export const forget = createCommand({
  name: "forget",
  summary: "forgets a member that will not come back",
  details: [
    "No node pings it, counts it (also for ?w=) or waits for it any more. One that is up is not forgotten: let it leave. One that comes back all the same is " +
      "a member again.",
  ],
  args: {
    name: { type: "positional", required: true, description: "The member: its name, its URL or its id (concord members lists them)." },
    ...CLIENT_FLAGS,
  },
  examples: [["concord forget node3", "asked of the node on 8001; the others hear of it with its next pings"]],
  async run({ name, ...asking }, { stdout }) {
    await withClient(asking, (client) => client.request("POST", `/v1/members/forget?name=${encodeURIComponent(name)}`));
    stdout.write(`${printable(name)} is forgotten\n`);
    return EXIT.done;
  },
});

async function leaveToEnd(client: Client, name: string | undefined, tell: (line: string) => void): Promise<void> {
  const path = `/v1/members/leave${name === undefined ? "" : `?name=${encodeURIComponent(name)}`}`;
  for (let asked = 0; ; asked++) {
    const { status } = await client.request("POST", path);
    if (status === 200) return;
    if (asked === 0) tell("others take over what it holds …");
    await new Promise((resolve) => setTimeout(resolve, ASK_EVERY_MS));
  }
}

export function renderMembers({ cluster, members: rows }: Told, nowMs: number, output: Output): string {
  const paint = createPaint(output);
  const called = cluster.name === undefined ? "" : ` ${printable(cluster.name)}`;
  const heading = ["MEMBER", "ADDRESS", "STATE", "FOR", "DATA", "ID"];
  const [first = "", ...lines] = table([heading, ...rows.map((row) => cellsOf(row, nowMs))]);
  const title =
    cluster.id === undefined ? `cluster${called}, which has no id yet: not all peers have answered` : `cluster${called} ${cluster.id}`;
  return `${[title, "", paint("bold", first), ...lines].join("\n")}\n`;
}

function cellsOf({ id, name, addresses, state, asked, sinceMs, inSync, lagMs }: MemberRow, nowMs: number): string[] {
  const data = asked === true ? "asked" : inSync === undefined ? "" : inSync ? "in sync" : `differs for ${durationText(lagMs ?? 0)}`;
  return [
    name === "" ? "?" : printable(name),
    addresses[0] ?? "",
    state,
    sinceMs === undefined ? "" : durationText(nowMs - sinceMs),
    data,
    id,
  ];
}

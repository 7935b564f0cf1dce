/**
 * `concord doctor`: looks at a cluster from outside, as its clients do, and says what a person should mend.
 *
 * What nodes say of themselves comes through one of them (GET /v1/cluster). Who may read and write is tried instead: each node is asked without a token,
 * from here, for a key that is nowhere. So the answer is true for this machine, whatever the nodes believe.
 */
import { randomUUID } from "node:crypto";
import { createClient, type NodeReport } from "../../lib/client/sdk/client.ts";
import { findingsIn, type Finding } from "../../lib/web/run/findings.ts";
import { verdictOf } from "../../lib/web/run/verdict.ts";
import { nameOf, type Cluster, type ClusterNode } from "../../lib/web/status.ts";
import { listed } from "../../lib/web/words.ts";
import { CLIENT_FLAGS, readCa, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT } from "../cli/exit.ts";
import { bytesText } from "./status.ts";
import { createPaint, printable, table, wrap, type Output } from "../cli/terminal.ts";
import { widthOf } from "../cli/help.ts";

/** A node of the cluster, with what only the whole status tells. */
export interface Examined extends Omit<ClusterNode, "status"> {
  readonly status?: ClusterNode["status"] & Told;
}

/** Older versions leave some of it out. */
interface Told {
  readonly version?: string;
  readonly merge?: readonly { readonly prefix: string; readonly policy: string }[];
  readonly access?: { readonly certificateUntil?: string };
  readonly peers?: readonly Pick<NodeReport["peers"][number], "name" | "address" | "status" | "connects">[];
}

/** What happens to whoever comes without a token. */
export interface Doors {
  readonly reads: Door;
  readonly writes: Door;
}

export type Door = "open" | "closed" | "not reached";

export interface Examination {
  readonly cluster: Cluster;
  /** By the nodes' addresses. */
  readonly doors: ReadonlyMap<string, Doors>;
}

/** A node that is out of reach must not hold up the rest. */
const PROBE_MS = 3_000;

export const doctor = createCommand({
  name: "doctor",
  summary: "looks at all nodes from outside, and says what to mend",
  details: [
    "Asks one node for all of them, and each without a token, from this machine, whether it would let anybody read and write. Nothing is written. " +
      "It looks at who is down or reached from one side only, at data that differs, at clocks, versions, merge policies, certificates and disks.",
    "Exit code 1: something needs a person.",
  ],
  args: { json: { type: "boolean", description: "Prints what was found as JSON." }, ...CLIENT_FLAGS },
  examples: [
    ["concord doctor", "all nodes that the one on 8001 knows"],
    ["concord doctor --node=https://n1.example.org:8001 --tls-ca=certs/ca.crt --token-file=tokens", "a cluster elsewhere"],
  ],
  async run({ json, ...asking }, { stdout }) {
    const answer = await withClient(asking, (client) => client.request("GET", "/v1/cluster?history=true"));
    const cluster = JSON.parse(answer.text) as Cluster;
    const ca = await readCa(asking);
    const probed = cluster.nodes.map(async (node, i) => {
      // By the name that the person used, which reaches it from here.
      const url = i === 0 ? asking.node : node.address;
      return [node.address, await tryDoors(url, ca)] as const;
    });
    const examination = { cluster, doors: new Map(await Promise.all(probed)) };
    const findings = findingsOf(examination);
    if (json)
      stdout.write(`${JSON.stringify({ verdict: verdictOf(cluster), nodes: rowsOf(examination), looks: findings }, undefined, 2)}\n`);
    else stdout.write(render(examination, findings, stdout));
    return findings.some(({ isBad }) => isBad) ? EXIT.needsPerson : EXIT.done;
  },
});

async function tryDoors(node: string, ca: string | undefined): Promise<Doors> {
  const client = createClient({ node, ca, timeoutMs: PROBE_MS });
  const path = `/v1/kv/concord-doctor-${randomUUID()}`;
  const tried = async (method: string): Promise<Door> => {
    try {
      // It is not there, which only those are told who may ask.
      await client.request(method, path);
      return "open";
    } catch (error) {
      return /refused/.test(error instanceof Error ? error.message : "") && !/connection refused/.test(String(error))
        ? "closed"
        : "not reached";
    }
  };
  try {
    return { reads: await tried("GET"), writes: await tried("DELETE") };
  } finally {
    client.close();
  }
}

/** What is worth a look, the worst first. */
export function findingsOf({ cluster, doors }: Examination): Finding[] {
  const nodes = cluster.nodes as readonly Examined[];
  const findings = [...findingsIn(cluster), ...disagreements(nodes), ...oneSided(nodes), ...openDoors(nodes, doors)];
  return [...findings.filter(({ isBad }) => isBad), ...findings.filter(({ isBad }) => !isBad)];
}

/** What all nodes should have in common. */
function disagreements(nodes: readonly Examined[]): Finding[] {
  const told = nodes.filter(({ status }) => status !== undefined);
  const of = (what: string, say: (node: Examined) => string, text: string): Finding[] => {
    const kinds = [...new Set(told.map(say))];
    if (kinds.length < 2) return [];
    const parts = kinds.map((kind) => `${listed(told.filter((node) => say(node) === kind).map(nameOf))}: ${kind}`);
    return [{ what, isBad: false, text: `${parts.join("; ")}. ${text}` }];
  };
  return [
    ...of("The nodes have different versions", ({ status }) => status?.version ?? "unknown", "During an upgrade that is as it should be."),
    ...of(
      "The nodes were told different merge policies",
      ({ status }) => (status?.merge ?? []).map(({ prefix, policy }) => `${prefix}=${policy}`).join(",") || "none",
      "The same writes may show other values on them: give all nodes the same --merge.",
    ),
  ];
}

function oneSided(nodes: readonly Examined[]): Finding[] {
  return nodes.flatMap((node) =>
    (node.status?.peers ?? []).flatMap(({ name, address, status, connects }) => {
      if (connects !== "this-node" || status === "dead") return [];
      const peer = name === "" ? address : name;
      const text = `Data gets through all the same, as it is ${peer} that is asked. Mend the firewall, or the --address of ${nameOf(node)}.`;
      return [{ what: `${peer} cannot reach ${nameOf(node)}`, isBad: false, text }];
    }),
  );
}

function openDoors(nodes: readonly Examined[], doors: Examination["doors"]): Finding[] {
  const open = nodes.filter(({ address }) => doors.get(address)?.writes === "open" && !isOwnMachine(address));
  if (open.length === 0) return [];
  const text = "Whoever reaches them as this machine does may change everything. Start them with --token-file, or without --insecure.";
  return [{ what: `Anybody may write at ${listed(open.map(nameOf))}`, isBad: true, text }];
}

function isOwnMachine(address: string): boolean {
  return /^https?:\/\/(?:localhost|127\.[\d.]+|\[::1\])(?:[:/]|$)/.test(address);
}

export interface Row extends Doors {
  readonly name: string;
  readonly address: string;
  readonly state: string;
  /** The day on which it ends. */
  readonly certificateUntil: string | undefined;
  readonly diskFreeBytes: number | undefined;
  /** Equal where the data is. */
  readonly hash: string | undefined;
}

function rowsOf({ cluster, doors }: Examination): Row[] {
  return (cluster.nodes as readonly Examined[]).map((node) => {
    const { address, state, status } = node;
    const until = status?.access?.certificateUntil?.slice(0, "2027-01-31".length);
    const tried = doors.get(address) ?? { reads: "not reached", writes: "not reached" };
    return {
      name: nameOf(node),
      address,
      state,
      ...tried,
      certificateUntil: until,
      diskFreeBytes: status?.disk?.freeBytes,
      hash: status?.hash,
    };
  });
}

function render(examination: Examination, findings: readonly Finding[], output: Output): string {
  const paint = createPaint(output);
  const width = widthOf(output);
  const heading = ["NODE", "ADDRESS", "STATE", "READING", "WRITING", "CERTIFICATE UNTIL", "DISK FREE"];
  const rows = rowsOf(examination).map(({ name, address, state, reads, writes, certificateUntil, diskFreeBytes }) => [
    ...[printable(name), printable(address), state, reads, writes, certificateUntil ?? "-"],
    diskFreeBytes === undefined ? "-" : bytesText(diskFreeBytes),
  ]);
  const [first = "", ...others] = table([heading, ...rows]);
  const lines = [...wrap(printable(verdictOf(examination.cluster)), width), "", paint("bold", first), ...others];
  lines.push("", ...wrap("Reading and writing were tried without a token, from this machine.", width), "");
  if (findings.length === 0) lines.push(paint("green", "Nothing needs a look."));
  for (const { what, text, isBad } of findings) {
    const mark = isBad ? "! " : "- ";
    const [head = "", ...rest] = wrap(`${mark}${printable(what)}`, width);
    lines.push(paint(isBad ? "red" : "yellow", head), ...[...rest, ...wrap(printable(text), width - 2)].map((line) => `  ${line}`));
  }
  return `${lines.join("\n")}\n`;
}

/** Waits until the nodes of a local cluster serve, and says what is still missing. */
import { get, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { createClient, type NodeReport } from "../../../lib/client/sdk/client.ts";
import { EXIT, Failure } from "../../cli/exit.ts";
import type { NodePlan } from "./plan.ts";

/** Without any progress. This allows for many nodes on a slow machine. */
const PATIENCE_MS = 60_000;
/** An election may take this many times `--failover`. */
const FAILOVERS = 3;
const POLL_MS = 100;
const ANSWER_WITHIN_MS = 10_000;
/** A normal start passes each stage within this time, so only then are the details worth a line. */
const EXPLAIN_EVERY_MS = 5_000;
/** How long to wait for the initial repair of data from an earlier run. A larger repair continues in the background. */
const SYNC_WITHIN_MS = 5_000;

type Address = Pick<NodePlan, "name" | "port">;

interface Seen {
  readonly name: string;
  /** Undefined if the node does not answer. */
  readonly status: NodeReport | undefined;
  readonly whyNotReady: string | undefined;
}

type Answered = Seen & { readonly status: NodeReport };

/** Returns why the node has not passed a stage. */
type Check = (node: Answered, all: readonly Seen[]) => string | undefined;

/** In the order in which a cluster passes them. The checks read the status, because a folder keeps its mode without the flag. */
const STAGES: readonly (readonly [what: string, check: Check])[] = [
  ["the nodes to connect", whyApart],
  ["the voters to meet", ({ status: { primary } }) => (primary?.voters?.isInEffect === false ? primary.voters.pending?.why : undefined)],
  ["the election of a primary", whyNoPrimary],
  ["the partitions of the ring", whyNoPartitions],
  ["etcd", whyNoAgreement],
  ["the nodes to be ready", ({ status, whyNotReady }) => (status.ready ? undefined : (whyNotReady ?? "it is not ready"))],
];

export interface StartupOptions {
  readonly print: (line: string) => void;
  /** Ends the wait, which then rejects. */
  readonly signal: AbortSignal;
  readonly patienceMs?: number;
}

/** Resolves with the first node's status once every node accepts writes. Rejects with a Failure if they make no progress. */
export async function waitUntilServing(nodes: readonly Address[], options: StartupOptions): Promise<NodeReport> {
  const progress = createProgress(options);
  let servingSinceMs: number | undefined;
  for (; ; await pause(POLL_MS)) {
    const all = await Promise.all(nodes.map(ask));
    options.signal.throwIfAborted();
    const missing = missingIn(all);
    if (missing !== undefined) {
      progress(missing, all);
      continue;
    }
    servingSinceMs ??= performance.now();
    if (all.every(({ status }) => isSettled(status!)) || performance.now() - servingSinceMs > SYNC_WITHIN_MS) return all[0]!.status!;
  }
}

async function ask({ name, port }: Address): Promise<Seen> {
  const node = `http://127.0.0.1:${port}`;
  const client = createClient({ node, timeoutMs: ANSWER_WITHIN_MS });
  const status = await client.status().catch(() => undefined);
  client.close();
  return { name, status, whyNotReady: status?.ready === false ? await askWhyNotReady(node).catch(() => undefined) : undefined };
}

/** Without fetch, which is slow to load. */
async function askWhyNotReady(node: string): Promise<string | undefined> {
  const request = get(`${node}/readyz`, { agent: false, signal: AbortSignal.timeout(ANSWER_WITHIN_MS) });
  const response = await new Promise<IncomingMessage>((resolve, reject) => request.on("response", resolve).on("error", reject));
  return ((await json(response)) as { readonly error?: string }).error;
}

interface Missing {
  readonly what: string;
  readonly why: string;
}

/** The first stage that some node has not passed. */
function missingIn(all: readonly Seen[]): Missing | undefined {
  for (const [what, check] of STAGES)
    for (const { status, ...node } of all) {
      const why = status === undefined ? "it does not answer" : check({ ...node, status }, all);
      if (why !== undefined) return { what, why: `${node.name}: ${why}` };
    }
  return undefined;
}

/** Members from an earlier run with more nodes do not count. */
function whyApart({ name, status }: Answered, all: readonly Seen[]): string | undefined {
  const alive = [name, ...status.peers.filter((peer) => peer.status === "alive").map((peer) => peer.name)];
  const unseen = all.map((other) => other.name).filter((other) => !alive.includes(other));
  return unseen.length === 0 ? undefined : `it does not see ${unseen.join(", ")}`;
}

function whyNoPrimary({ status: { primary } }: Answered, all: readonly Seen[]): string | undefined {
  if (primary === undefined) return undefined;
  if (primary.whyCutOff !== undefined) return primary.whyCutOff;
  if (primary.waitsFor !== undefined) return `it waits for ${primary.waitsFor}, the last primary`;
  const leaders = all.filter(({ status }) => status?.primary?.role === "primary");
  if (leaders.length > 1) return `${leaders.map(({ name }) => name).join(" and ")} are each the primary`;
  return leaders.length === 1 && primary.primary?.name === leaders[0]!.name ? undefined : "it knows no primary that serves";
}

function whyNoPartitions({ status: { partitions } }: Answered): string | undefined {
  if (partitions === undefined) return undefined;
  if (partitions.version === 0) return "it has no layout table";
  const { unavailable, total } = partitions;
  return unavailable.length === 0 ? undefined : `${unavailable.length} of ${total} partitions have no complete copy in reach`;
}

function whyNoAgreement({ status: { agreement, agreedPrefixes = [] } }: Answered): string | undefined {
  if (agreement?.hasMajority === false) return agreement.why ?? "etcd has no leader";
  const pending = agreedPrefixes.find(({ state }) => state !== "active");
  return pending && `the keys under ${JSON.stringify(pending.prefix)} are not agreed yet`;
}

/** The nodes hold the same data, and on a ring all partitions are on their holders. */
function isSettled({ peers, partitions, moves }: NodeReport): boolean {
  const isInSync = peers.every(({ status, inSync }) => status !== "alive" || inSync === true);
  return isInSync && (partitions === undefined || (partitions.short.length === 0 && moves?.length === 0));
}

/** The returned function prints each stage once, and each reason that lasts. It throws a Failure when nothing has changed for too long. */
function createProgress({ print, patienceMs = PATIENCE_MS }: StartupOptions): (missing: Missing, all: readonly Seen[]) => void {
  const printed = new Set<string>();
  const states = new Set<string>();
  let printedMs = 0;
  let advancedMs = 0;
  const printOnce = (line: string): void => {
    if (printed.has(line)) return;
    printed.add(line);
    printedMs = performance.now();
    print(line);
  };
  return ({ what, why }, all) => {
    const nowMs = performance.now();
    printOnce(`waiting for ${what} …`);
    if (nowMs - printedMs >= EXPLAIN_EVERY_MS) printOnce(`still waiting for ${what} (${why})`);
    // A node that copies much data advances only in its keys. Reasons may repeat, or contain a time, so they do not count.
    const state = `${what} ${all.map(({ status }) => status?.keysHere).join()}`;
    if (!states.has(state)) advancedMs = nowMs;
    states.add(state);
    if (nowMs - advancedMs > patienceMs + FAILOVERS * (all[0]!.status?.primary?.failoverMs ?? 0))
      throw new Failure(EXIT.refused, `the cluster does not serve: gave up waiting for ${what} (${why})`);
  };
}

/** The feed over all sources of a prefix. A page holds the changes of each part, and the position in each. */
import type { FeedChange, FeedOutcome, FeedPosition, FeedRefusal, FeedRequest, FeedSource } from "../interface/feed.ts";
import { isInEtcd } from "../interface/remote.ts";
import type { Keyspace } from "./keyspace.ts";

export interface Checkpoint {
  readonly layout: string;
  readonly positions: readonly FeedPosition[];
}

export interface ChangesPage {
  readonly kind: "page";
  readonly changes: readonly FeedChange[];
  readonly checkpoint: Checkpoint;
  readonly more: boolean;
  /** Why some parts are left out. They keep their position. */
  readonly unavailable: string | undefined;
}

export interface ChangesRequest extends Omit<FeedRequest, "since"> {
  readonly since: Checkpoint | undefined;
}

export const AGREED_LAYOUT = "agreed";

/** A reader that must list anew anyway need not wait for a part that is behind. */
const GRAVEST_FIRST: readonly FeedRefusal["kind"][] = ["unsupported", "forgotten", "foreign", "behind", "unavailable"];

/** Rejects with `malformed` if the checkpoint is none, and with `unavailable` if it is unknown where the keys are. */
export async function readChanges(keyspace: Keyspace, request: ChangesRequest): Promise<ChangesPage | FeedRefusal> {
  const { since } = request;
  const sources = sourcesOf(keyspace, request.prefix);
  if (sources === undefined) return { kind: "unsupported", why: "the router of this node has no feed" };
  const layout = sources.map((source) => source.layout).join("~");
  if (since !== undefined && (since.layout !== layout || since.positions.length !== sources.reduce((sum, { parts }) => sum + parts, 0)))
    return { kind: "forgotten", why: "the checkpoint is from a cluster with other partitions or other agreed prefixes" };
  const positions = since?.positions.slice();
  const read = (source: FeedSource) => readSource(keyspace, source, { ...request, since: positions?.splice(0, source.parts) });
  const outcomes = (await Promise.all(sources.map(read))).flat();
  const pages = outcomes.filter((outcome) => outcome.kind === "page");
  const refusals = outcomes.filter((outcome) => outcome.kind !== "page");
  const [refusal] = refusals.sort((a, b) => GRAVEST_FIRST.indexOf(a.kind) - GRAVEST_FIRST.indexOf(b.kind));
  // A part that began later could miss the deletion of a key that its reader has got after saving this checkpoint.
  if (refusal !== undefined && (refusal.kind !== "unavailable" || since === undefined || pages.length === 0)) return refusal;
  return {
    kind: "page",
    changes: pages.flatMap(({ changes }) => changes),
    checkpoint: { layout, positions: outcomes.map((outcome, at) => (outcome.kind === "page" ? outcome.position : since!.positions[at]!)) },
    more: pages.some(({ more }) => more),
    unavailable: refusal?.why,
  };
}

/** A node that joins late may bring keys under an agreed prefix. Reads do not show them, so the feed must not either. */
async function readSource({ sources, storesAll }: Keyspace, source: FeedSource, request: FeedRequest): Promise<FeedOutcome[]> {
  const outcomes = await source.read(request);
  if (storesAll || source.layout === AGREED_LAYOUT) return outcomes;
  return outcomes.map((outcome) =>
    outcome.kind === "page" ? { ...outcome, changes: outcome.changes.filter(({ key }) => !isInEtcd(sources.of(key))) } : outcome,
  );
}

function sourcesOf(keyspace: Keyspace, prefix: string): FeedSource[] | undefined {
  const sources: FeedSource[] = [];
  // With a primary, every node serves the feed from its own copy.
  for (const router of keyspace.sources.routersFor(prefix).filter((one) => one.gate === undefined)) {
    if (router.feedOf === undefined) return undefined;
    const source = router.feedOf(prefix);
    if (source !== undefined) sources.push(source);
    if (source?.hasAll === true) return sources;
  }
  return [...sources, { layout: "all", parts: 1, hasAll: true, read: (request) => readOwnCopy(keyspace, request) }];
}

async function readOwnCopy({ copy, gate, firstCopy }: Keyspace, request: FeedRequest): Promise<FeedOutcome[]> {
  const why = gate.whyCutOff() ?? (firstCopy?.isIncomplete === true ? "this node is still copying the keys from its peers" : undefined);
  if (why !== undefined) return [{ kind: "unavailable", why }];
  const outcomes = await copy.changes(request);
  try {
    // A primary reveals nothing that its successor could lack.
    await gate.confirmed();
    return outcomes;
  } catch {
    return [{ kind: "unavailable", why: "this node has just lost its role as the primary" }];
  }
}

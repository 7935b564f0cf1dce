/** The feed of a ring. Each partition is read at its best server, and at the next one if that cannot continue from the reader's position. */
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError } from "../../core/errors.ts";
import type { FeedOutcome, FeedRefusal, FeedRequest, FeedSource } from "../../core/interface/feed.ts";
import { DeliveryError } from "../../net/transport/once.ts";
import type { Scope } from "./calls.ts";
import { ForwardingPeer } from "./peer.ts";
import type { RingServers } from "./ring-servers.ts";
import type { Server } from "./servers.ts";
import { mapOutcome, receivedValue } from "./values.ts";

/** If one holder of a partition may yet continue, the reader should wait for it. */
const MILDEST_FIRST: readonly FeedRefusal["kind"][] = ["behind", "unavailable", "forgotten", "foreign"];

const NOT_UPGRADED: FeedRefusal = { kind: "unsupported", why: "a ring has a feed once all its nodes run this release" };

interface Attempt {
  readonly partition: Partition;
  /** Its place in the request. */
  readonly at: number;
  readonly tried: Set<Server>;
  outcome: FeedOutcome | undefined;
}

export function ringFeedOf(servers: RingServers, scope: Scope, canForward: boolean): FeedSource {
  const { partitions, total } = scope;
  const read: FeedSource["read"] = async (request) => {
    if (!canForward && !partitions.every((partition) => servers.isLocal(partition))) return partitions.map(() => NOT_UPGRADED);
    const attempts = partitions.map((partition, at): Attempt => ({ partition, at, tried: new Set(), outcome: undefined }));
    for (;;) {
      const open = attempts.filter(({ outcome }) => outcome?.kind !== "page");
      const groups = Map.groupBy(open, ({ partition, tried }) => servers.group([partition], tried).keys().next().value);
      for (const server of groups.keys())
        if (server === undefined || (!canForward && server instanceof ForwardingPeer)) groups.delete(server);
      if (groups.size === 0) break;
      const share = { ...request, limit: Math.ceil(request.limit / groups.size), bytesMax: Math.ceil(request.bytesMax / groups.size) };
      await Promise.all(Array.from(groups, ([server, some]) => ask(server!, some, share, total)));
    }
    return attempts.map(({ partition, outcome }) => outcome ?? { kind: "unavailable", why: `partition ${partition} has no copy in reach` });
  };
  return { layout: `ring${total}`, parts: partitions.length, hasAll: true, read };
}

async function ask(server: Server, attempts: readonly Attempt[], { since, ...request }: FeedRequest, total: number): Promise<void> {
  for (const { tried } of attempts) tried.add(server);
  const scope = { partitions: attempts.map(({ partition }) => partition), total };
  try {
    const outcomes = await server.run({
      method: "changes",
      scope,
      request: { ...request, since: since && attempts.map(({ at }) => since[at]!) },
    });
    for (const [at, attempt] of attempts.entries()) attempt.outcome = betterOf(attempt.outcome, mapOutcome(outcomes[at]!, receivedValue));
  } catch (error) {
    const isHoldersFault = error instanceof DeliveryError || (error instanceof ConcordError && error.code !== "malformed");
    if (!isHoldersFault) throw error;
  }
}

function betterOf(earlier: FeedOutcome | undefined, later: FeedOutcome): FeedOutcome {
  if (earlier === undefined || earlier.kind === "page" || later.kind === "page") return later;
  return MILDEST_FIRST.indexOf(earlier.kind) <= MILDEST_FIRST.indexOf(later.kind) ? earlier : later;
}

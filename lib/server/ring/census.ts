/** Asks the members for their copies now. Pings carry the same numbers, but may be a whole ping interval old. */
import type { Peer, Replica } from "../../cluster/replica/replica.ts";
import type { Ring } from "../../cluster/ring/ring.ts";
import { Digest } from "../../core/data/digest.ts";
import { ConcordError } from "../../core/errors.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Lag } from "../forwarding/lag.ts";
import type { HttpLinks } from "../links/http-links.ts";
import type { CopyTotals, NodeCopies } from "./report.ts";

export interface CensusDeps {
  readonly name: string;
  readonly address: string;
  readonly stores: PartitionStores;
  readonly ring: Pick<Ring, "pace">;
  readonly replica: Pick<Replica, "membership" | "self">;
  readonly links: Pick<HttpLinks, "request">;
  readonly lag: Pick<Lag, "isLagging">;
}

/** The body of GET /peer/ring/copies. */
export interface CopiesBody {
  readonly id: string;
  readonly partitions: number;
  readonly copies: readonly CopyTotals[];
  readonly lacksSpace?: boolean | undefined;
  readonly isLagging?: boolean;
}

/** Kept short, because a user is waiting. */
const DEADLINE_MS = 2_000;

/** The digest of no values. */
export const NO_ROOT = new Digest().toHash();

export class Census {
  readonly #deps: CensusDeps;
  /** By address: the request in flight, and the one that follows it. */
  readonly #requests = new Map<string, { running: Promise<unknown>; next: Promise<CopiesBody | undefined> | undefined }>();

  constructor(deps: CensusDeps) {
    this.#deps = deps;
  }

  /** This node's copies, with their durable totals. */
  own(): NodeCopies & CopiesBody {
    const { name, address, stores, replica, ring, lag } = this.#deps;
    const copies = stores.held().map((partition): CopyTotals => {
      const { root, count = 0, keyCount: keys = 0, siblingCount = 0, duplicates } = stores.get(partition)?.durable ?? {};
      const state = stores.stateOf(partition)!;
      const isPending = state === "ready" && !stores.isServing(partition);
      return { partition, state: isPending ? "filling" : state, root: root?.toHash() ?? NO_ROOT, count, keys, siblingCount, duplicates };
    });
    return {
      id: replica.self.id,
      name,
      address,
      partitions: stores.partitions,
      copies,
      lacksSpace: ring.pace.lacksSpace,
      isLagging: lag.isLagging(),
    };
  }

  /** This node, then all members. Resolves once all have answered, `isEnough` holds, or the deadline has passed. */
  async take(isEnough: (nodes: readonly NodeCopies[]) => boolean = () => false): Promise<NodeCopies[]> {
    const peers = this.#deps.replica.membership.peers();
    const nodes: NodeCopies[] = [this.own(), ...peers.map((member) => nodeOf(member, undefined))];
    if (isEnough(nodes)) return nodes;
    let timer: NodeJS.Timeout | undefined;
    await new Promise<unknown>((resolve) => {
      timer = setTimeout(resolve, DEADLINE_MS);
      const asked = peers.map(async (member, at) => {
        const body = member.isUp ? await this.#ask(member.route) : undefined;
        if (body?.id === member.id && body.partitions === this.#deps.stores.partitions) nodes[1 + at] = nodeOf(member, body);
        if (isEnough(nodes)) resolve(undefined);
      });
      void Promise.all(asked).then(resolve);
    });
    clearTimeout(timer);
    return [...nodes];
  }

  /**
   * Sends one request at a time to each peer, so that a hung peer does not use up the connections that replication needs. Callers that
   * arrive meanwhile share the next request, because the running one may miss what they have just written.
   */
  #ask(route: string): Promise<CopiesBody | undefined> {
    const known = this.#requests.get(route);
    if (known !== undefined) return (known.next ??= known.running.then(() => this.#ask(route)));
    const running = this.#request(route).finally(() => this.#requests.delete(route));
    this.#requests.set(route, { running, next: undefined });
    return running;
  }

  async #request(route: string): Promise<CopiesBody | undefined> {
    try {
      const { status, body } = await this.#deps.links.request(route, { method: "GET", path: "/peer/ring/copies" });
      const parsed = status === 200 ? (JSON.parse(Buffer.from(body).toString("utf8")) as CopiesBody) : undefined;
      return parsed?.copies.every(({ root, count }) => root.length === NO_ROOT.length && count >= 0) === true ? parsed : undefined;
    } catch {
      // The node is then reported as away.
      return undefined;
    }
  }
}

function nodeOf({ id, name, currentAddress: address }: Peer, body: CopiesBody | undefined): NodeCopies {
  return {
    id,
    name: name === "" ? address : name,
    address,
    copies: body?.copies,
    lacksSpace: body?.lacksSpace,
    isLagging: body?.isLagging === true,
  };
}

/** Sends a request to a member. Rejects with the member's own explanation. */
export async function askPeer(deps: Pick<CensusDeps, "replica" | "links">, node: NodeCopies, path: string): Promise<Uint8Array> {
  const route = deps.replica.membership.peers().find(({ id }) => id === node.id)?.route ?? node.address;
  const { status, body } = await deps.links.request(route, { method: "POST", path }).catch((error: unknown) => {
    throw new ConcordError("peer-failed", `${node.name} did not answer: ${(error as Error).message}`, { cause: error });
  });
  if (status === 200) return body;
  const detail = /"error":"((?:[^"\\]|\\.){1,300})/.exec(Buffer.from(body).toString("utf8"))?.[1];
  throw new ConcordError("peer-failed", `${node.name} answered ${status}${detail === undefined ? "" : `: ${detail}`}`);
}

/** Keeps the node's Sentinel informed of the primary, the members, and the addresses at which they serve clients. */
import type { Channels } from "../../api/commands/pubsub/channels.ts";
import { instanceOf } from "../../api/redis/cluster.ts";
import { Sentinel } from "../../api/redis/sentinel/sentinel.ts";
import type { Instance, Topology } from "../../api/redis/sentinel/topology.ts";
import type { Node } from "../../cluster/node/node.ts";
import { printableId } from "../forwarding/directory.ts";
import type { NodePart } from "../parts.ts";
import type { PrimaryPart } from "./part.ts";

export interface SentinelPartDeps {
  /** It must have a primary. */
  readonly node: Pick<Node, "primary" | "replica">;
  readonly part: Pick<PrimaryPart, "routes" | "handOver">;
  readonly channels: Channels;
}

export interface SentinelPart extends NodePart {
  readonly sentinel: Sentinel;
}

export async function createSentinel({ node, part, channels }: SentinelPartDeps): Promise<SentinelPart> {
  const [primary, replica] = [node.primary!, node.replica];
  /** By printable id. A member keeps its last URL while it is down. */
  const urls = new Map<string, string>();

  const learnUrls = async (): Promise<void> => {
    const { nodes } = await part.routes(undefined);
    const members = new Set([replica.self, ...replica.membership.members()].map(({ id }) => printableId(id)));
    for (const id of urls.keys()) if (!members.has(id)) urls.delete(id);
    for (const { id, url } of nodes) urls.set(id, url);
  };

  const instances = (id: string, isUp: boolean, whyDown?: string): Instance[] => {
    const url = urls.get(printableId(id));
    return url === undefined ? [] : [{ ...instanceOf(printableId(id), url), isUp, hasExited: !isUp && whyDown === "connection refused" }];
  };

  const topologyAfter = (before: Topology | undefined): Topology => {
    const { current } = primary;
    const reached = new Set(primary.status().reached.map(({ address }) => address));
    const self = instances(replica.self.id, true)[0] ?? before!.self;
    const peers = replica.membership
      .members()
      .flatMap(({ id, address, isUp, whyDown }) => instances(id, reached.has(address), isUp ? undefined : whyDown));
    const [serving] = current === undefined ? [] : instances(current.id, true);
    // Before the first election, clients are sent here, where their requests wait for it.
    const last = before?.master ?? self;
    const master = serving ?? { ...last, isUp: [self, ...peers].some(({ id, isUp }) => isUp && id === last.id) };
    const term = serving === undefined ? (before?.term ?? 0) : current!.term;
    return { term, self, master, isChanging: serving === undefined, replicas: [self, ...peers].filter(({ id }) => id !== master.id) };
  };

  await learnUrls();
  const sentinel = new Sentinel({ ...primary.options, channels, handOver: () => part.handOver(undefined) }, topologyAfter(undefined));
  const update = (): void => sentinel.update(topologyAfter(sentinel.topology));
  const refresh = (): void => {
    // A peer may take long to tell its address, and a failover must not wait for that.
    update();
    void learnUrls().then(update);
  };
  return { sentinel, onTick: refresh, stop: primary.onChange(refresh) };
}

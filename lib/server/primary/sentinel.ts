/** Keeps the node's Sentinel informed of the primary, the members, and the addresses at which they serve clients. */
import { createChannels, type Channels } from "../../api/commands/pubsub/channels.ts";
import { instanceOf } from "../../api/redis/cluster.ts";
import type { SentinelPort } from "../../api/redis/sentinel/port.ts";
import { Sentinel, type SentinelDeps } from "../../api/redis/sentinel/sentinel.ts";
import type { Instance, Topology } from "../../api/redis/sentinel/topology.ts";
import type { Node } from "../../cluster/node/node.ts";
import { publishedField, type Publish } from "../bulletin.ts";
import { printableId } from "../forwarding/directory.ts";
import type { Listeners } from "../listeners.ts";
import type { NodePart } from "../parts.ts";
import { refusalOf } from "./gate.ts";
import type { PrimaryPart } from "./part.ts";
import type { DownCause } from "../../core/interface/problems.ts";

export interface SentinelPartDeps {
  /** It must have a primary. */
  readonly node: Pick<Node, "primary" | "replica">;
  readonly part: Pick<PrimaryPart, "routes" | "handOver">;
  readonly channels: Channels;
  readonly publish: Publish;
  readonly server: Pick<Listeners, "sentinelPort">;
}

export interface SentinelPart extends NodePart {
  readonly sentinel: Sentinel;
  readonly ownPort: SentinelPort | undefined;
}

export async function createSentinel({ node, part, channels, publish, server: { sentinelPort } }: SentinelPartDeps): Promise<SentinelPart> {
  const primary = node.primary!;
  const { replica } = node;
  /** By printable id. A member keeps its last URL while it is down. */
  const urls = new Map<string, string>();

  const learnUrls = async (): Promise<void> => {
    const { nodes } = await part.routes(undefined);
    const members = new Set([replica.self, ...replica.membership.peers()].map(({ id }) => printableId(id)));
    for (const id of urls.keys()) if (!members.has(id)) urls.delete(id);
    for (const { id, url } of nodes) urls.set(id, url);
  };

  const instances = (id: string, isUp: boolean, cause?: DownCause): Instance[] => {
    const url = urls.get(printableId(id));
    if (url === undefined) return [];
    const hasExited = !isUp && cause === "connection-refused";
    return [{ ...instanceOf(printableId(id), url), sentinelPort: sentinelPortIn(replica.reportOf({ id })), isUp, hasExited }];
  };

  const topologyAfter = (before: Topology | undefined): Topology => {
    const whyCutOff = refusalOf(primary);
    // A candidate is current too, and may still lose.
    const current = primary.route === "wait" ? undefined : primary.current;
    const reached = new Set(primary.status().reached.map(({ address }) => address));
    const self = instances(replica.self.id, true)[0] ?? before!.self;
    const peers = replica.membership
      .peers()
      .flatMap(({ id, address, isUp, problem }) => instances(id, reached.has(address), isUp ? undefined : problem?.cause));
    const [serving] = current === undefined ? [] : instances(current.id, true);
    // Before the first election, clients are sent here, where their requests wait for it.
    const last = before?.master ?? self;
    const isLastUp = whyCutOff === undefined && [self, ...peers].some(({ id, isUp }) => isUp && id === last.id);
    const master = serving ?? { ...last, isUp: isLastUp };
    const term = serving === undefined ? (before?.term ?? 0) : current!.term;
    const replicas = [self, ...peers].filter(({ id }) => id !== master.id);
    return { term, self, master, isChanging: serving === undefined, replicas, whyCutOff };
  };

  const votersInEffect = () => {
    const { voters } = primary.status();
    return voters?.isInEffect === true ? voters : undefined;
  };

  await learnUrls();
  const deps = { ...primary.options, channels, handOver: () => part.handOver(undefined), voters: votersInEffect };
  const sentinel = new Sentinel(deps, topologyAfter(undefined));
  const ownPort = sentinelPort === undefined ? undefined : openOwnPort(sentinelPort, deps, sentinel.topology);
  const update = (): void => {
    sentinel.update(topologyAfter(sentinel.topology));
    ownPort?.sentinel.update({ ...sentinel.topology, isOwnPort: true });
  };
  const refresh = (): void => {
    // A peer may take long to tell its address, and a failover must not wait for that.
    update();
    void learnUrls().then(update);
  };
  const onTick = (): void => {
    // A member with an unanswered ping is informed only by a later call.
    if (sentinelPort !== undefined) publish({ sentinelPort });
    refresh();
  };
  return { sentinel, ownPort, onTick, stop: primary.onChange(refresh) };
}

function openOwnPort(port: number, deps: SentinelDeps, topology: Topology): SentinelPort {
  const channels = createChannels(() => undefined);
  return { port, channels, sentinel: new Sentinel({ ...deps, channels }, { ...topology, isOwnPort: true }) };
}

function sentinelPortIn(report: string | undefined): number | undefined {
  const port = publishedField(report, "sentinelPort");
  return Number.isInteger(port) ? Number(port) : undefined;
}

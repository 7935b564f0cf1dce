/**
 * The commands with which Redis Cluster clients find the holder of a key. Only a partitioned node has them.
 *
 * Each slot is listed with one node, as a master without replicas: clients expect a node to have one role, but every node here is the
 * first holder of some partitions and a further holder of others. No node answers MOVED, so a client with old slots is only slower.
 */
import { createHash } from "node:crypto";
import { bytesOfName } from "../../core/data/reserved-keys.ts";
import type { RingRoutes } from "../../core/interface/ring-status.ts";
import { slotOf, SLOTS, slotsOf } from "../../core/partitions/slots.ts";
import { MANY, NO_KEYS, optionName } from "../commands/command.ts";
import { CommandError, OK, type Reply } from "../commands/reply.ts";
import { unknownCommand } from "../commands/unsupported.ts";
import type { ClusterSupport, SessionCommand } from "./session-types.ts";

interface Shard {
  readonly id: string;
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  /** The first and the last slot of each range. */
  readonly ranges: [number, number][];
}

interface Layout {
  /** This node comes first. */
  readonly shards: readonly Shard[];
  readonly slotsWithoutServer: number;
}

const VIEWS: ReadonlyMap<string, (layout: Layout) => Reply> = new Map([
  ["SLOTS", slots],
  ["SHARDS", shards],
  ["NODES", nodes],
  ["INFO", info],
  ["MYID", (layout: Layout): Reply => layout.shards[0]!.id],
]);

export const CLUSTER_COMMANDS: readonly SessionCommand[] = [
  {
    name: "CLUSTER",
    usage: "SLOTS | SHARDS | NODES | INFO | MYID | KEYSLOT key",
    count: [0, MANY],
    keys: NO_KEYS,
    about: "Describes which node to ask for each hash slot",
    run: (session, args) => session.about.cluster.run("CLUSTER", session, args),
  },
  ...["READONLY", "READWRITE", "ASKING"].map((name): SessionCommand => ({
    name,
    usage: "",
    count: [0, 0],
    keys: NO_KEYS,
    about: "Accepted for cluster clients; every node answers for every key",
    run: (session, args) => session.about.cluster.run(name, session, args),
  })),
];

/** As in Valkey, whose command line sends READONLY before it scans. */
const ON_EVERY_NODE = CLUSTER_COMMANDS.filter(({ name }) => name.startsWith("READ"));

export const STANDALONE: ClusterSupport = {
  mode: "standalone",
  commands: ON_EVERY_NODE,
  run(name) {
    if (ON_EVERY_NODE.some((command) => command.name === name)) return OK;
    throw unknownCommand(name);
  },
};

export function clusterSupportOf(ring: { routes(localAddress: string | undefined): Promise<RingRoutes> }): ClusterSupport {
  const ownKeys = () => ring.routes(undefined).then(ownKeysIn);
  return {
    mode: "cluster",
    commands: CLUSTER_COMMANDS,
    ownKeys,
    run(name, session, args) {
      // A client that sends one of these asks every master for its keys. Any other may ask only this node, and must get them all.
      if (name === "READONLY" || name === "READWRITE" || optionName(args[0]) === "NODES") session.store = { ...session.store, ownKeys };
      return name === "CLUSTER" ? cluster(() => ring.routes(session.localAddress), args) : OK;
    },
  };
}

/** The keys of the slots that are listed with this node. */
function ownKeysIn(routes: RingRoutes): (key: string) => boolean {
  const isOwn = new Uint8Array(SLOTS);
  for (const [first, last] of layoutOf(routes).shards[0]!.ranges) isOwn.fill(1, first, last + 1);
  return (key) => isOwn[slotOf(bytesOfName(key))] === 1;
}

async function cluster(routes: () => Promise<RingRoutes>, [subcommand, ...args]: readonly Buffer[]): Promise<Reply> {
  const word = optionName(subcommand);
  if (word === "KEYSLOT" && args.length === 1) return slotOf(args[0]!.toString("latin1"));
  const view = args.length === 0 ? VIEWS.get(word) : undefined;
  if (view !== undefined) return view(layoutOf(await routes()));
  const advice = "CLUSTER takes SLOTS, SHARDS, NODES, INFO, MYID and KEYSLOT key. To change the cluster, see concord help ring";
  throw new CommandError(`ERR unknown subcommand or wrong number of arguments for '${word.slice(0, 40)}': ${advice}`);
}

/** A node as Redis clients know it. `url` is its base URL for clients. */
export function instanceOf(id: string, url: string): Omit<Shard, "ranges"> {
  const { protocol, hostname, port } = new URL(url);
  const isTls = protocol === "https:";
  // Clients expect 40 hexadecimal digits.
  const name = createHash("sha256").update(id).digest("hex").slice(0, 40);
  return { id: name, host: hostname.replace(/^\[|\]$/g, ""), port: port === "" ? (isTls ? 443 : 80) : Number(port), isTls };
}

/** A partition without a server goes to this node, whose error then names the holders. A client would refuse to start with a gap. */
function layoutOf(routes: RingRoutes): Layout {
  const all = routes.nodes.map(({ id, url }): Shard => ({ ...instanceOf(id, url), ranges: [] }));
  const total = routes.partitions.length;
  for (const [partition, [best = 0]] of routes.partitions.entries()) {
    const { ranges } = all[best]!;
    const { first, last } = slotsOf(partition, total);
    if (ranges.at(-1)?.[1] === first - 1) ranges.at(-1)![1] = last;
    else ranges.push([first, last]);
  }
  return { shards: all, slotsWithoutServer: (routes.partitions.filter((servers) => servers.length === 0).length * SLOTS) / total };
}

function slots(layout: Layout): Reply {
  const rows = layout.shards.flatMap(({ id, host, port, ranges }) =>
    ranges.map(([first, last]) => ({ first, last, node: [host, port, id] })),
  );
  return rows.sort((a, b) => a.first - b.first).map(({ first, last, node }) => [first, last, node]);
}

function shards(layout: Layout): Reply {
  return layout.shards.map(({ id, host, port, isTls, ranges }) => {
    const node = {
      id,
      [isTls ? "tls-port" : "port"]: port,
      ip: host,
      endpoint: host,
      role: "master",
      "replication-offset": 0,
      health: "online",
    };
    return new Map<string, Reply>([
      ["slots", ranges.flat()],
      ["nodes", [new Map<string, Reply>(Object.entries(node))]],
    ]);
  });
}

function nodes(layout: Layout): Reply {
  const lines = layout.shards.map(({ id, host, port, ranges }, at) => {
    const state = [at === 0 ? "myself,master" : "master", "-", 0, 0, 0, "connected"];
    return `${[id, `${host}:${port}@${port}`, ...state, ...ranges.map((range) => range.join("-"))].join(" ")}\n`;
  });
  return lines.join("");
}

/** The state is always ok, because the other partitions work while one has no server. Clients stop altogether on `fail`. */
function info(layout: Layout): Reply {
  const fields = {
    state: "ok",
    slots_assigned: SLOTS,
    slots_ok: SLOTS - layout.slotsWithoutServer,
    slots_pfail: 0,
    slots_fail: layout.slotsWithoutServer,
    known_nodes: layout.shards.length,
    size: layout.shards.filter(({ ranges }) => ranges.length > 0).length,
    current_epoch: 0,
    my_epoch: 0,
  };
  return Object.entries(fields)
    .map(([name, value]) => `cluster_${name}:${value}\r\n`)
    .join("");
}

/**
 * SENTINEL, ROLE and their sections of INFO: how Redis Sentinel clients find the primary (examples/manual/sentinel.md).
 *
 * Every node calls itself a master in INFO and HELLO, because it accepts writes, and some clients refuse to write to a replica. Sentinel
 * clients use ROLE to check what a Sentinel has told them, so there a follower is a replica.
 */
import { MANY, NO_KEYS, optionName } from "../../commands/command.ts";
import { CommandError, NULL_ARRAY, OK, Status, type Reply } from "../../commands/reply.ts";
import type { ConnectionContext, Session, SessionCommand } from "../session-types.ts";
import type { Sentinel } from "./sentinel.ts";
import { addressOf, listedReplicas, otherSentinels, type Instance, type Topology } from "./topology.ts";

type Fields = Readonly<Record<string, string | number>>;

interface Subcommand {
  readonly takesName: boolean;
  readonly about: string;
  run(sentinel: Sentinel, session: Session): Reply | Promise<Reply>;
}

const ADDRESS = "GET-MASTER-ADDR-BY-NAME";

const SUBCOMMANDS: ReadonlyMap<string, Subcommand> = new Map<string, Subcommand>([
  ["CKQUORUM", { takesName: true, about: "Check that another node is up and can take over.", run: checkQuorum }],
  ["FAILOVER", { takesName: true, about: "Hand the primary's role over to another node.", run: failOver }],
  [ADDRESS, { takesName: true, about: "Return the host and port of the primary.", run: masterAddress }],
  ["MASTER", { takesName: true, about: "Describe the primary.", run: knownMaster }],
  ["MASTERS", { takesName: false, about: "Describe the primary, in a list.", run: masters }],
  ["MYID", { takesName: false, about: "Return the id of this node.", run: ({ topology }) => topology.self.id }],
  ["REPLICAS", { takesName: true, about: "Describe all nodes but the primary.", run: replicas }],
  ["SENTINELS", { takesName: true, about: "Describe all nodes but this one.", run: sentinels }],
  ["SLAVES", { takesName: true, about: "The same as REPLICAS.", run: replicas }],
  ["HELP", { takesName: false, about: "Print this help.", run: help }],
]);

/** Sentinel's other subcommands, and what takes their place. */
const UNSUPPORTED: readonly (readonly [names: readonly string[], why: string])[] = [
  [["MONITOR", "REMOVE"], "a node watches only its own cluster, under the name given by --primary=NAME"],
  [["SET", "CONFIG", "FLUSHCONFIG", "DEBUG"], "the settings are flags, such as --failover; see concord help serve"],
  [["RESET"], "to forget a node, see concord help members"],
  [["IS-MASTER-DOWN-BY-ADDR"], "nodes do not vote, and cannot be mixed with Redis Sentinels"],
  [["INFO-CACHE"], "send INFO to each node"],
  [["PENDING-SCRIPTS"], "nodes run no notification scripts; subscribe to +switch-master"],
  [["SIMULATE-FAILURE"], "stop a node, or send SENTINEL FAILOVER"],
];

export const SENTINEL_COMMANDS: readonly SessionCommand[] = [
  {
    name: "SENTINEL",
    usage: `${ADDRESS} name | MASTER name | MASTERS | REPLICAS name | SENTINELS name | FAILOVER name | CKQUORUM name | MYID | HELP`,
    count: [1, MANY],
    keys: NO_KEYS,
    about: "Tells Sentinel clients which node is the primary; needs --primary",
    run: runSentinel,
  },
  {
    name: "ROLE",
    usage: "",
    count: [0, 0],
    keys: NO_KEYS,
    about: "Returns slave on a node that follows a primary, sentinel on the Sentinel port, and otherwise master",
    run: role,
  },
];

function role(session: Session): Reply {
  const { about, localAddress } = session;
  if (about.mode === "sentinel") return ["sentinel", [about.sentinel!.name]];
  const topology = about.sentinel?.topology;
  if (topology === undefined || topology.master.id === topology.self.id)
    return ["master", 0, followersOf(session).map((follower) => [...addressOf(follower, localAddress), "0"])];
  const [host, port] = addressOf(topology.master, localAddress);
  return ["slave", host, Number(port), topology.isChanging ? "connect" : "connected", 0];
}

function runSentinel(session: Session, [first, ...args]: readonly Buffer[]): Reply | Promise<Reply> {
  const { sentinel, cluster } = session.about;
  if (cluster.mode === "cluster")
    throw new CommandError("ERR SENTINEL is not available on a ring, which has no single primary: use a Redis Cluster client, or any node");
  if (sentinel === undefined) throw new CommandError("ERR SENTINEL needs a primary: start every node with --primary");
  const word = optionName(first);
  const subcommand = SUBCOMMANDS.get(word);
  if (subcommand === undefined) throw unknownSubcommand(word);
  if (args.length !== Number(subcommand.takesName))
    throw new CommandError(`ERR wrong number of arguments for 'sentinel|${word.toLowerCase()}' command`);
  if (!subcommand.takesName || args[0]!.toString("utf8") === sentinel.name) return subcommand.run(sentinel, session);
  if (word === ADDRESS) return NULL_ARRAY;
  // Clients compare the whole text.
  throw new CommandError("ERR No such master with that name");
}

function unknownSubcommand(word: string): CommandError {
  const why = UNSUPPORTED.find(([names]) => names.includes(word))?.[1];
  if (why !== undefined) return new CommandError(`ERR SENTINEL ${word} is not supported: ${why}`);
  return new CommandError(`ERR unknown subcommand '${word.slice(0, 40)}'. Try SENTINEL HELP.`);
}

function help(): Reply {
  const lines = [...SUBCOMMANDS].flatMap(([word, { takesName, about }]) => [takesName ? `${word} <master-name>` : word, `    ${about}`]);
  return ["SENTINEL <subcommand> [<arg>]. Subcommands are:", ...lines].map((line) => new Status(line));
}

async function masterAddress(sentinel: Sentinel, { localAddress }: Session): Promise<Reply> {
  const { master, whyCutOff } = await sentinel.settled();
  return whyCutOff === undefined ? addressOf(master, localAddress) : NULL_ARRAY;
}

/** node-redis asks the next Sentinel only after an error, and not after a master that is flagged as down. */
async function knownMaster(sentinel: Sentinel, session: Session): Promise<Reply> {
  const topology = await sentinel.settled();
  if (topology.whyCutOff !== undefined) throw new CommandError(`NOQUORUM ${topology.whyCutOff}`);
  return describeMaster(topology, sentinel, session);
}

async function masters(sentinel: Sentinel, session: Session): Promise<Reply> {
  return [describeMaster(await sentinel.settled(), sentinel, session)];
}

function describeMaster(topology: Topology, sentinel: Sentinel, session: Session): Reply {
  return describe(topology.master, sentinel, session, {
    name: sentinel.name,
    flags: topology.master.isUp ? "master" : "s_down,o_down,master,disconnected",
    "role-reported": "master",
    "config-epoch": topology.term,
    "num-slaves": listedReplicas(topology).length,
    "num-other-sentinels": otherSentinels(topology).length,
    quorum: sentinel.voters()?.needed ?? 1,
  });
}

function replicas(sentinel: Sentinel, session: Session): Reply {
  const { topology } = sentinel;
  const [masterHost, masterPort] = addressOf(topology.master, session.localAddress);
  return listedReplicas(topology).map((replica) =>
    describe(replica, sentinel, session, {
      name: addressOf(replica, session.localAddress).join(":"),
      flags: flagsOf(replica, "slave"),
      "role-reported": "slave",
      "master-link-status": replica.isUp && topology.master.isUp ? "ok" : "err",
      "master-host": masterHost,
      "master-port": masterPort,
      "slave-priority": 100,
    }),
  );
}

function sentinels(sentinel: Sentinel, session: Session): Reply {
  const others = otherSentinels(sentinel.topology);
  return others.map((other) => describe(other, sentinel, session, { name: other.id, flags: flagsOf(other, "sentinel") }));
}

function flagsOf({ isUp }: Instance, kind: string): string {
  return isUp ? kind : `s_down,${kind},disconnected`;
}

/** Sentinel's fields, without the timers and counters of its links. All values are strings. */
function describe(instance: Instance, { failoverMs }: Sentinel, { localAddress }: Session, { name, flags, ...more }: Fields): Reply {
  const [ip, port] = addressOf(instance, localAddress);
  const fields = { name, ip, port, runid: instance.id, flags, "down-after-milliseconds": failoverMs, ...more };
  return new Map(Object.entries(fields).map(([field, value]) => [field, String(value)]));
}

/** Monitoring uses this command to learn whether a failover could succeed. That takes a second node, or a majority without the primary. */
function checkQuorum(sentinel: Sentinel): Reply {
  const { topology } = sentinel;
  const voters = sentinel.voters();
  const counting = voters?.members.filter(({ state }) => state === "counts");
  const usable = counting?.length ?? 1 + otherSentinels(topology).filter(({ isUp }) => isUp).length;
  if (topology.whyCutOff !== undefined) throw new CommandError(`NOQUORUM ${topology.whyCutOff}`);
  if (voters !== undefined && usable <= voters.needed)
    throw new CommandError(
      `NOQUORUM ${usable} usable Sentinels. A majority is ${voters.needed}, so none would be left without the primary`,
    );
  if (usable === 1) throw new CommandError("NOQUORUM 1 usable Sentinels. This node serves alone, and no other could take over");
  return new Status(`OK ${usable} usable Sentinels. Quorum and failover authorization can be reached`);
}

async function failOver(sentinel: Sentinel, session: Session): Promise<Reply> {
  session.checkWriter();
  const topology = await sentinel.settled();
  if (topology.whyCutOff !== undefined) throw new CommandError(`NOQUORUM ${topology.whyCutOff}`);
  if (topology.isChanging) throw new CommandError("INPROG Failover already in progress");
  if (!topology.replicas.some(({ isUp }) => isUp)) throw new CommandError("NOGOODSLAVE No suitable replica to promote");
  await sentinel.handOver();
  return OK;
}

function isPrimary({ self, master: { id }, isChanging }: Topology): boolean {
  return !isChanging && id === self.id;
}

function followersOf({ about: { sentinel } }: ConnectionContext): readonly Instance[] {
  return sentinel !== undefined && isPrimary(sentinel.topology) ? sentinel.topology.replicas.filter(({ isUp }) => isUp) : [];
}

/** There are no replication offsets, so they are all 0. */
export function replicationInfo(session: ConnectionContext): Fields {
  const { about, localAddress } = session;
  if (about.sentinel === undefined) return { role: "master", connected_slaves: about.peersUp() };
  const followers = followersOf(session).map((follower, at) => {
    const [ip, port] = addressOf(follower, localAddress);
    return [`slave${at}`, `ip=${ip},port=${port},state=online,offset=0,lag=0`] as const;
  });
  return {
    role: "master",
    connected_slaves: followers.length,
    ...Object.fromEntries(followers),
    master_repl_offset: 0,
    concord_role: isPrimary(about.sentinel.topology) ? "primary" : "follower",
  };
}

/** Only on the Sentinel port. Ray takes a server with this section for a pure Sentinel, and crashes. */
export function sentinelInfo({ about: { sentinel, mode }, localAddress }: ConnectionContext): Fields | undefined {
  if (sentinel === undefined || mode !== "sentinel") return undefined;
  const { name, topology } = sentinel;
  const state = `status=${topology.master.isUp ? "ok" : "odown"},address=${addressOf(topology.master, localAddress).join(":")}`;
  const counts = `slaves=${listedReplicas(topology).length},sentinels=${1 + otherSentinels(topology).length}`;
  return { sentinel_masters: 1, sentinel_tilt: 0, master0: `name=${name},${state},${counts}` };
}

/**
 * Commands that concern the connection or the whole node: authentication, protocol version, transactions, subscriptions and introspection.
 */
import { subscribe, runPubsub, unsubscribe } from "../commands/pubsub/commands.ts";
import type { Channels, Subscriptions } from "../commands/pubsub/channels.ts";
import { ALL_KEYS, MANY, NO_KEYS, syntaxError, parseInteger, optionName, type Command } from "../commands/command.ts";
import { parseGlob } from "../commands/glob.ts";
import type { KeyEvents } from "../commands/pubsub/key-events.ts";
import type { Transaction } from "../commands/transactions/transaction.ts";
import { OK, CommandError, Status, type Protocol, type Reply } from "../commands/reply.ts";

/** Clients use the version to decide which commands they can send. */
const REDIS_VERSION = "7.2.0";

/** The connection on which a command arrived. */
export interface Session {
  readonly id: number;
  readonly protocol: Protocol;
  name: string;
  /** Takes effect with the next reply. */
  setProtocol(protocol: Protocol): void;
  /** Throws CommandError. */
  authenticate(token: string, namesUser: boolean): void;
  /** Throws CommandError if the client still has to authenticate. */
  checkAuthenticated(): void;
  /** Throws CommandError unless the token may write. */
  checkWriter(): void;
  readonly transaction: Transaction;
  readonly subscriptions: Subscriptions;
  readonly channels: Channels;
  readonly keyEvents: KeyEvents;
  /** Closes the connection after all earlier replies. */
  end(): void;
  /** Waits until `peers` other nodes hold this connection's writes, and returns how many do. */
  waitFor(peers: number, timeoutMs: number): Promise<number>;
  readonly about: NodeInfo;
}

export interface NodeInfo {
  readonly version: string;
  readonly port: number;
  /** False when the data is in memory only. */
  readonly isDurable: boolean;
  uptimeMs(): number;
  connections(): number;
  keys(): number;
  peersUp(): number;
  /** Every command, for COMMAND. */
  readonly commands: ReadonlyMap<string, CommandInfo>;
}

export type CommandInfo = Pick<Command, "name" | "usage" | "count" | "keys" | "about"> & Partial<Pick<Command, "effect">>;

export interface SessionCommand extends Omit<Command, "effect" | "run"> {
  /** Allowed before authentication. */
  readonly allowedBeforeAuth?: boolean;
  /** Runs immediately, even between MULTI and EXEC. */
  readonly runsInsideMulti?: boolean;
  /** Allowed for a RESP2 client that has subscriptions. */
  readonly allowedWhileSubscribed?: boolean;
  run(session: Session, args: readonly Buffer[]): Reply | Promise<Reply>;
}

export const SESSION_COMMANDS: readonly SessionCommand[] = [
  {
    name: "PING",
    usage: "[message]",
    count: [0, 1],
    keys: NO_KEYS,
    about: "Returns PONG, or the message",
    allowedWhileSubscribed: true,
    run({ protocol, subscriptions }, [message]) {
      if (protocol === 2 && subscriptions.count > 0) return ["pong", message ?? ""];
      return message ?? new Status("PONG");
    },
  },
  { name: "ECHO", usage: "message", count: [1, 1], keys: NO_KEYS, about: "Returns the message", run: (_, [message]) => message! },
  {
    name: "AUTH",
    usage: "[name] token",
    count: [1, 2],
    keys: NO_KEYS,
    about: "Authenticates with one of the node's tokens; the name is ignored",
    allowedBeforeAuth: true,
    run(session, args) {
      session.authenticate(args.at(-1)!.toString("utf8"), args.length === 2);
      return OK;
    },
  },
  {
    name: "HELLO",
    usage: "[version [AUTH name token] [SETNAME name]]",
    count: [0, 6],
    keys: NO_KEYS,
    about: "Selects the protocol version, 2 or 3",
    allowedBeforeAuth: true,
    run: hello,
  },
  { name: "SELECT", usage: "0", count: [1, 1], keys: NO_KEYS, about: "Selects a database; only 0 exists", run: select },
  {
    name: "QUIT",
    usage: "",
    count: [0, MANY],
    keys: NO_KEYS,
    about: "Closes the connection",
    allowedBeforeAuth: true,
    runsInsideMulti: true,
    allowedWhileSubscribed: true,
    run(session) {
      session.end();
      return OK;
    },
  },
  transactionCommand("MULTI", "Starts a transaction", (transaction) => transaction.begin()),
  transactionCommand("EXEC", "Runs the queued commands atomically on this node", (transaction) => transaction.execute()),
  transactionCommand("DISCARD", "Discards the queued commands", (transaction) => transaction.discard()),
  transactionCommand("WATCH", "Aborts the next EXEC if one of the keys changes", (transaction, keys) => transaction.watch(keys), [1, MANY]),
  { ...transactionCommand("UNWATCH", "Stops watching all keys", (transaction) => transaction.unwatch()), runsInsideMulti: false },
  {
    name: "WAIT",
    usage: "nodes milliseconds",
    count: [2, 2],
    keys: NO_KEYS,
    about: "Waits until this many other nodes hold the connection's writes; returns how many do",
    run: (session, [nodes, ms]) => session.waitFor(parseInteger(nodes!), parseInteger(ms!)),
  },
  subscriptionCommand("SUBSCRIBE", "channel [channel ...]", "Subscribes to channels", (subscriptions, names) =>
    subscribe(subscriptions, "channel", names),
  ),
  subscriptionCommand("UNSUBSCRIBE", "[channel ...]", "Unsubscribes from these channels, or from all", (subscriptions, names) =>
    unsubscribe(subscriptions, "channel", names),
  ),
  subscriptionCommand("PSUBSCRIBE", "pattern [pattern ...]", "Subscribes to all channels whose names match", (subscriptions, names) =>
    subscribe(subscriptions, "pattern", names),
  ),
  subscriptionCommand("PUNSUBSCRIBE", "[pattern ...]", "Unsubscribes from these patterns, or from all", (subscriptions, names) =>
    unsubscribe(subscriptions, "pattern", names),
  ),
  {
    name: "PUBSUB",
    usage: "CHANNELS [pattern] | NUMSUB [channel ...] | NUMPAT",
    count: [1, MANY],
    keys: NO_KEYS,
    about: "Describes the subscriptions on this node; NUMSUB counts those on all nodes",
    run: ({ channels }, [subcommand, ...args]) => runPubsub(channels, optionName(subcommand), args),
  },
  {
    name: "CLIENT",
    usage: "ID | GETNAME | SETNAME name | SETINFO name value",
    count: [1, MANY],
    keys: NO_KEYS,
    about: "Returns the connection's id, or gets or sets its name",
    run: client,
  },
  {
    name: "COMMAND",
    usage: "[COUNT | LIST | INFO name ... | DOCS name ...]",
    count: [0, MANY],
    keys: NO_KEYS,
    about: "Describes the supported commands",
    run: command,
  },
  { name: "INFO", usage: "[section ...]", count: [0, MANY], keys: NO_KEYS, about: "Describes the node", run: info },
  {
    name: "CONFIG",
    usage: "GET pattern ... | SET notify-keyspace-events flags",
    count: [1, MANY],
    keys: NO_KEYS,
    about: "Returns settings under their Redis names, or configures keyspace notifications",
    run: config,
  },
];

function transactionCommand(
  name: string,
  about: string,
  run: (transaction: Transaction, keys: readonly Buffer[]) => Reply | Promise<Reply>,
  count: Command["count"] = [0, 0],
): SessionCommand {
  const usage = count[1] === 0 ? "" : "key [key ...]";
  const keys = count[1] === 0 ? NO_KEYS : ALL_KEYS;
  return { name, usage, count, keys, about, runsInsideMulti: true, run: ({ transaction }, args) => run(transaction, args) };
}

function subscriptionCommand(
  name: string,
  usage: string,
  about: string,
  run: (subscriptions: Subscriptions, names: readonly Buffer[]) => Reply,
): SessionCommand {
  const count = [usage.startsWith("[") ? 0 : 1, MANY] as const;
  return {
    name,
    usage,
    count,
    keys: NO_KEYS,
    about,
    allowedWhileSubscribed: true,
    run: ({ subscriptions }, names) => run(subscriptions, names),
  };
}

function hello(session: Session, [version, ...options]: readonly Buffer[]): Reply {
  const protocol = version === undefined ? session.protocol : parseInteger(version);
  if (protocol !== 2 && protocol !== 3) throw new CommandError("NOPROTO unsupported protocol version: use 2 or 3");
  let name = session.name;
  for (let at = 0; at < options.length;) {
    const word = optionName(options[at]);
    const isAuth = word === "AUTH" && at + 2 < options.length;
    if (!isAuth && (word !== "SETNAME" || at + 1 >= options.length)) throw syntaxError("HELLO takes AUTH name token, and SETNAME name");
    if (isAuth) session.authenticate(options[at + 2]!.toString("utf8"), true);
    else name = clientName(options[at + 1]!);
    at += isAuth ? 3 : 2;
  }
  session.checkAuthenticated();
  session.name = name;
  session.setProtocol(protocol);
  return new Map<string, Reply>([
    ["server", "redis"],
    ["version", REDIS_VERSION],
    ["proto", protocol],
    ["id", session.id],
    ["mode", "standalone"],
    ["role", "master"],
    ["modules", []],
  ]);
}

function select(_session: Session, [index]: readonly Buffer[]): Reply {
  if (parseInteger(index!) === 0) return OK;
  throw new CommandError("ERR DB index is out of range: only database 0 exists; use a key prefix instead");
}

function clientName(arg: Buffer): string {
  const name = arg.toString("latin1");
  if (/^[!-~]{0,255}$/.test(name)) return name;
  throw new CommandError("ERR Client names cannot contain spaces, newlines or special characters.");
}

function client(session: Session, [subcommand, ...args]: readonly Buffer[]): Reply {
  const word = optionName(subcommand);
  if (word === "ID") return session.id;
  if (word === "GETNAME") return session.name === "" ? null : session.name;
  if (word === "SETINFO" && args.length === 2) return OK;
  if (word !== "SETNAME" || args.length !== 1) {
    throw new CommandError(`ERR unknown subcommand '${word.slice(0, 40)}': CLIENT takes ID, GETNAME, SETNAME name, and SETINFO name value`);
  }
  session.name = clientName(args[0]!);
  return OK;
}

function command({ about: { commands } }: Session, [subcommand, ...names]: readonly Buffer[]): Reply {
  const word = optionName(subcommand);
  const wanted = names.length === 0 ? [...commands.values()] : names.map((name) => commands.get(optionName(name)));
  if (word === "COUNT") return commands.size;
  if (word === "LIST") return [...commands.keys()].map((name) => name.toLowerCase());
  if (word === "" || word === "INFO") return wanted.map((one) => (one === undefined ? null : describe(one)));
  if (word !== "DOCS") throw new CommandError(`ERR unknown subcommand '${word.slice(0, 40)}': COMMAND takes COUNT, LIST, INFO and DOCS`);
  return new Map(
    wanted.flatMap((one) => {
      if (one === undefined) return [];
      const summary = `${one.name} ${one.usage}: ${one.about}`;
      return [[one.name.toLowerCase(), new Map([["summary", summary]])] as const];
    }),
  );
}

/** In Redis the arity includes the command name, and a negative arity means "at least". */
function describe({ name, count: [min, max], effect, keys }: CommandInfo): Reply {
  const flags = effect === undefined ? ["fast"] : effect === "read" ? ["readonly"] : ["write"];
  return [name.toLowerCase(), min === max ? min + 1 : -min - 1, flags.map((flag) => new Status(flag)), ...keys];
}

function info({ about }: Session): Reply {
  const keys = about.keys();
  return [
    "# Server",
    `redis_version:${REDIS_VERSION}`,
    `concord_version:${about.version}`,
    "redis_mode:standalone",
    `tcp_port:${about.port}`,
    `uptime_in_seconds:${Math.floor(about.uptimeMs() / 1000)}`,
    "",
    "# Clients",
    `connected_clients:${about.connections()}`,
    "",
    "# Memory",
    "maxmemory:0",
    "maxmemory_policy:noeviction",
    "",
    "# Persistence",
    "loading:0",
    `aof_enabled:${Number(about.isDurable)}`,
    "",
    "# Replication",
    "role:master",
    `connected_slaves:${about.peersUp()}`,
    "",
    "# Keyspace",
    ...(keys === 0 ? [] : [`db0:keys=${keys}`]),
    "",
  ].join("\r\n");
}

const KEY_EVENTS = "notify-keyspace-events";

function config(session: Session, [subcommand, ...args]: readonly Buffer[]): Reply {
  if (optionName(subcommand) === "SET") return configure(session, args);
  if (optionName(subcommand) !== "GET" || args.length === 0)
    throw new CommandError(`ERR CONFIG takes GET and names, and SET ${KEY_EVENTS}`);
  const { isDurable } = session.about;
  const settings: readonly (readonly [string, string])[] = [
    ["save", ""],
    ["appendonly", isDurable ? "yes" : "no"],
    ["appendfsync", isDurable ? "always" : "no"],
    ["databases", "1"],
    ["maxmemory", "0"],
    ["maxmemory-policy", "noeviction"],
    ["timeout", "0"],
    [KEY_EVENTS, session.keyEvents.flags],
  ];
  const globs = args.map((pattern) => parseGlob(pattern.toString("utf8").toLowerCase()));
  return new Map(settings.filter(([name]) => globs.some((glob) => glob.matches(name))));
}

function configure(session: Session, [name, flags, ...more]: readonly Buffer[]): Reply {
  session.checkWriter();
  if (name?.toString("latin1").toLowerCase() !== KEY_EVENTS || flags === undefined || more.length > 0)
    throw new CommandError(`ERR CONFIG SET takes ${KEY_EVENTS}: other settings are flags; see concord help serve`);
  session.keyEvents.flags = flags.toString("latin1");
  return OK;
}

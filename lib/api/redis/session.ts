/** Commands that concern the connection, or the node as a whole: who asks, which version of the protocol is spoken, and what clients want to know first. */
import { subscribe, tellOfChannels, unsubscribe } from "../commands/channels-commands.ts";
import type { Channels, Subscriptions } from "./channels.ts";
import { ALL_KEYS, MANY, NO_KEYS, syntaxError, wholeNumber, wordOf, type Command } from "../commands/command.ts";
import { parseGlob } from "../commands/glob.ts";
import type { KeyEvents } from "./key-events.ts";
import type { Transaction } from "../commands/transactions/transaction.ts";
import { OK, Refused, Status, type Protocol, type Reply } from "../commands/reply.ts";

/** Clients choose by it what they may send: the commands here are those of this release. */
const REDIS_VERSION = "7.2.0";

/** The connection that a command has come by. */
export interface Session {
  readonly id: number;
  readonly protocol: Protocol;
  name: string;
  /** From the next answer on. */
  speak(protocol: Protocol): void;
  /** Throws Refused. */
  authenticate(token: string, namesUser: boolean): void;
  /** Throws Refused when a token is still to be shown. */
  checkKnown(): void;
  /** Throws Refused unless the token may write. */
  checkWriter(): void;
  readonly transaction: Transaction;
  readonly subscriptions: Subscriptions;
  readonly channels: Channels;
  readonly keyEvents: KeyEvents;
  /** When all that came before is answered. */
  end(): void;
  /** On how many other nodes the writes of this connection are, as soon as there are so many. */
  waitFor(peers: number, timeoutMs: number): Promise<number>;
  readonly about: AboutNode;
}

export interface AboutNode {
  readonly version: string;
  readonly port: number;
  /** False when the data is in memory only. */
  readonly isDurable: boolean;
  uptimeMs(): number;
  connections(): number;
  keys(): number;
  peersUp(): number;
  /** All that there are, for COMMAND. */
  readonly commands: ReadonlyMap<string, AboutCommand>;
}

export type AboutCommand = Pick<Command, "name" | "takes" | "count" | "keys" | "about"> & Partial<Pick<Command, "effect">>;

export interface SessionCommand extends Omit<Command, "effect" | "run"> {
  /** Answered before a token was shown. */
  readonly isFirst?: boolean;
  /** Answered at once also between MULTI and EXEC. */
  readonly isOfTransactions?: boolean;
  /** Answered to a client of RESP2 that listens to channels. */
  readonly isOfListeners?: boolean;
  run(session: Session, given: readonly Buffer[]): Reply | Promise<Reply>;
}

export const SESSION_COMMANDS: readonly SessionCommand[] = [
  {
    name: "PING",
    takes: "[message]",
    count: [0, 1],
    keys: NO_KEYS,
    about: "Answers PONG, or the message",
    isOfListeners: true,
    run({ protocol, subscriptions }, [message]) {
      if (protocol === 2 && subscriptions.count > 0) return ["pong", message ?? ""];
      return message ?? new Status("PONG");
    },
  },
  { name: "ECHO", takes: "message", count: [1, 1], keys: NO_KEYS, about: "Answers the message", run: (_, [message]) => message! },
  {
    name: "AUTH",
    takes: "[name] token",
    count: [1, 2],
    keys: NO_KEYS,
    about: "Shows one of the node's tokens; the name does not matter",
    isFirst: true,
    run(session, given) {
      session.authenticate(given.at(-1)!.toString("utf8"), given.length === 2);
      return OK;
    },
  },
  {
    name: "HELLO",
    takes: "[version [AUTH name token] [SETNAME name]]",
    count: [0, 6],
    keys: NO_KEYS,
    about: "Chooses the version of the protocol, 2 or 3",
    isFirst: true,
    run: hello,
  },
  { name: "SELECT", takes: "0", count: [1, 1], keys: NO_KEYS, about: "There is one database", run: select },
  {
    name: "QUIT",
    takes: "",
    count: [0, MANY],
    keys: NO_KEYS,
    about: "Ends the connection",
    isFirst: true,
    isOfTransactions: true,
    isOfListeners: true,
    run(session) {
      session.end();
      return OK;
    },
  },
  transacting("MULTI", "Begins to gather commands", (transaction) => transaction.begin()),
  transacting("EXEC", "Carries out together what was gathered", (transaction) => transaction.execute()),
  transacting("DISCARD", "Forgets what was gathered", (transaction) => transaction.discard()),
  transacting("WATCH", "Lets EXEC do nothing if one of the keys has changed", (transaction, keys) => transaction.watch(keys), [1, MANY]),
  { ...transacting("UNWATCH", "Forgets which keys are watched", (transaction) => transaction.unwatch()), isOfTransactions: false },
  {
    name: "WAIT",
    takes: "nodes milliseconds",
    count: [2, 2],
    keys: NO_KEYS,
    about: "Waits until so many other nodes hold what this connection has written, and counts them",
    run: (session, [nodes, ms]) => session.waitFor(wholeNumber(nodes!), wholeNumber(ms!)),
  },
  listening("SUBSCRIBE", "channel [channel ...]", "Listens to channels", (subscriptions, names) =>
    subscribe(subscriptions, "channel", names),
  ),
  listening("UNSUBSCRIBE", "[channel ...]", "Listens to these no more, or to none", (subscriptions, names) =>
    unsubscribe(subscriptions, "channel", names),
  ),
  listening("PSUBSCRIBE", "pattern [pattern ...]", "Listens to all channels whose names match", (subscriptions, names) =>
    subscribe(subscriptions, "pattern", names),
  ),
  listening("PUNSUBSCRIBE", "[pattern ...]", "Forgets these patterns, or all", (subscriptions, names) =>
    unsubscribe(subscriptions, "pattern", names),
  ),
  {
    name: "PUBSUB",
    takes: "CHANNELS [pattern] | NUMSUB [channel ...] | NUMPAT",
    count: [1, MANY],
    keys: NO_KEYS,
    about: "Tells who listens at this node",
    run: ({ channels }, [what, ...given]) => tellOfChannels(channels, wordOf(what), given),
  },
  {
    name: "CLIENT",
    takes: "ID | GETNAME | SETNAME name | SETINFO name value",
    count: [1, MANY],
    keys: NO_KEYS,
    about: "Tells or sets what the connection is called",
    run: client,
  },
  {
    name: "COMMAND",
    takes: "[COUNT | LIST | INFO name ... | DOCS name ...]",
    count: [0, MANY],
    keys: NO_KEYS,
    about: "Tells which commands there are",
    run: command,
  },
  { name: "INFO", takes: "[section ...]", count: [0, MANY], keys: NO_KEYS, about: "Tells of the node", run: info },
  {
    name: "CONFIG",
    takes: "GET pattern ... | SET notify-keyspace-events flags",
    count: [1, MANY],
    keys: NO_KEYS,
    about: "Tells settings by the names of Redis, and sets which events of keys are told",
    run: config,
  },
];

function transacting(
  name: string,
  about: string,
  run: (transaction: Transaction, keys: readonly Buffer[]) => Reply | Promise<Reply>,
  count: Command["count"] = [0, 0],
): SessionCommand {
  const takes = count[1] === 0 ? "" : "key [key ...]";
  const keys = count[1] === 0 ? NO_KEYS : ALL_KEYS;
  return { name, takes, count, keys, about, isOfTransactions: true, run: ({ transaction }, given) => run(transaction, given) };
}

function listening(
  name: string,
  takes: string,
  about: string,
  run: (subscriptions: Subscriptions, names: readonly Buffer[]) => Reply,
): SessionCommand {
  const count = [takes.startsWith("[") ? 0 : 1, MANY] as const;
  return { name, takes, count, keys: NO_KEYS, about, isOfListeners: true, run: ({ subscriptions }, names) => run(subscriptions, names) };
}

function hello(session: Session, [version, ...options]: readonly Buffer[]): Reply {
  const protocol = version === undefined ? session.protocol : wholeNumber(version);
  if (protocol !== 2 && protocol !== 3) throw new Refused("NOPROTO unsupported protocol version: 2 and 3 are spoken here");
  let name = session.name;
  for (let at = 0; at < options.length;) {
    const word = wordOf(options[at]);
    const isAuth = word === "AUTH" && at + 2 < options.length;
    if (!isAuth && (word !== "SETNAME" || at + 1 >= options.length)) throw syntaxError("HELLO takes AUTH name token, and SETNAME name");
    if (isAuth) session.authenticate(options[at + 2]!.toString("utf8"), true);
    else name = clientName(options[at + 1]!);
    at += isAuth ? 3 : 2;
  }
  session.checkKnown();
  session.name = name;
  session.speak(protocol);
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
  if (wholeNumber(index!) === 0) return OK;
  throw new Refused("ERR DB index is out of range: there is one database here, 0; use a prefix, or another node");
}

function clientName(given: Buffer): string {
  const name = given.toString("latin1");
  if (/^[!-~]{0,255}$/.test(name)) return name;
  throw new Refused("ERR Client names cannot contain spaces, newlines or special characters.");
}

function client(session: Session, [what, ...given]: readonly Buffer[]): Reply {
  const word = wordOf(what);
  if (word === "ID") return session.id;
  if (word === "GETNAME") return session.name === "" ? null : session.name;
  if (word === "SETINFO" && given.length === 2) return OK;
  if (word !== "SETNAME" || given.length !== 1) {
    throw new Refused(`ERR unknown subcommand '${word.slice(0, 40)}': CLIENT takes ID, GETNAME, SETNAME name, and SETINFO name value`);
  }
  session.name = clientName(given[0]!);
  return OK;
}

function command({ about: { commands } }: Session, [what, ...names]: readonly Buffer[]): Reply {
  const word = wordOf(what);
  const wanted = names.length === 0 ? [...commands.values()] : names.map((name) => commands.get(wordOf(name)));
  if (word === "COUNT") return commands.size;
  if (word === "LIST") return [...commands.keys()].map((name) => name.toLowerCase());
  if (word === "" || word === "INFO") return wanted.map((one) => (one === undefined ? null : describe(one)));
  if (word !== "DOCS") throw new Refused(`ERR unknown subcommand '${word.slice(0, 40)}': COMMAND takes COUNT, LIST, INFO and DOCS`);
  return new Map(
    wanted.flatMap((one) => {
      if (one === undefined) return [];
      const summary = `${one.name} ${one.takes}: ${one.about}`;
      return [[one.name.toLowerCase(), new Map([["summary", summary]])] as const];
    }),
  );
}

/** As Redis has it: the count includes the name, and a negative one means "or more". */
function describe({ name, count: [least, most], effect, keys }: AboutCommand): Reply {
  const flags = effect === undefined ? ["fast"] : effect === "read" ? ["readonly"] : ["write"];
  return [name.toLowerCase(), least === most ? least + 1 : -least - 1, flags.map((flag) => new Status(flag)), ...keys];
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

function config(session: Session, [what, ...given]: readonly Buffer[]): Reply {
  if (wordOf(what) === "SET") return configure(session, given);
  if (wordOf(what) !== "GET" || given.length === 0) throw new Refused(`ERR CONFIG takes GET and names, and SET ${KEY_EVENTS}`);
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
  const globs = given.map((pattern) => parseGlob(pattern.toString("utf8").toLowerCase()));
  return new Map(settings.filter(([name]) => globs.some((glob) => glob.matches(name))));
}

function configure(session: Session, [name, flags, ...more]: readonly Buffer[]): Reply {
  session.checkWriter();
  if (name?.toString("latin1").toLowerCase() !== KEY_EVENTS || flags === undefined || more.length > 0)
    throw new Refused(`ERR CONFIG SET takes ${KEY_EVENTS}: other settings are flags of concord serve, which concord help serve lists`);
  session.keyEvents.flags = flags.toString("latin1");
  return OK;
}

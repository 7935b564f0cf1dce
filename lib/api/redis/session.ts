/**
 * Commands that concern the connection or the whole node: authentication, protocol version, transactions, subscriptions and introspection.
 */
import { subscribe, runPubsub, unsubscribe } from "../commands/pubsub/commands.ts";
import type { Subscriptions } from "../commands/pubsub/channels.ts";
import { ALL_KEYS, MANY, NO_KEYS, syntaxError, parseInteger, optionName, type Command } from "../commands/command.ts";
import { REDIS_VERSION } from "../commands/redis-version.ts";
import { OK, CommandError, Status, type Reply } from "../commands/reply.ts";
import { CLUSTER_COMMANDS } from "./cluster.ts";
import { INFO_COMMANDS } from "./info.ts";
import { CLIENT, clientName } from "./introspection/client.ts";
import { COMMAND } from "./introspection/command.ts";
import { SENTINEL_COMMANDS } from "./sentinel/commands.ts";
import type { Session, SessionCommand } from "./session-types.ts";
import { WAIT_COMMANDS } from "./wait.ts";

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
  {
    name: "SELECT",
    usage: "database",
    count: [1, 1],
    keys: NO_KEYS,
    about: "Selects one of the databases 0 to 15",
    run(session, [database]) {
      session.select(database!);
      return OK;
    },
  },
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
  transactionCommand("MULTI", "Starts a transaction", ({ transaction }) => transaction.begin()),
  transactionCommand("EXEC", "Runs the queued commands atomically on this node", (session) => session.execute()),
  transactionCommand("DISCARD", "Discards the queued commands", ({ transaction }) => transaction.discard()),
  transactionCommand("WATCH", "Aborts the next EXEC if one of the keys changes", ({ transaction }, keys) => transaction.watch(keys), [
    1,
    MANY,
  ]),
  { ...transactionCommand("UNWATCH", "Stops watching all keys", ({ transaction }) => transaction.unwatch()), runsInsideMulti: false },
  ...WAIT_COMMANDS,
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
  subscriptionCommand("SSUBSCRIBE", "channel [channel ...]", "Subscribes to shard channels", (subscriptions, names) =>
    subscribe(subscriptions, "shard", names),
  ),
  subscriptionCommand("SUNSUBSCRIBE", "[channel ...]", "Unsubscribes from these shard channels, or from all", (subscriptions, names) =>
    unsubscribe(subscriptions, "shard", names),
  ),
  {
    name: "PUBSUB",
    usage: "CHANNELS [pattern] | NUMSUB [channel ...] | NUMPAT | SHARDCHANNELS [pattern] | SHARDNUMSUB [channel ...]",
    count: [1, MANY],
    keys: NO_KEYS,
    about: "Describes the subscriptions on this node; NUMSUB counts those on all nodes",
    run: ({ store }, [subcommand, ...args]) => runPubsub(store.channels, optionName(subcommand), args),
  },
  CLIENT,
  COMMAND,
  ...INFO_COMMANDS,
  ...SENTINEL_COMMANDS,
  ...CLUSTER_COMMANDS,
];

function transactionCommand(name: string, about: string, run: SessionCommand["run"], count: Command["count"] = [0, 0]): SessionCommand {
  const usage = count[1] === 0 ? "" : "key [key ...]";
  const keys = count[1] === 0 ? NO_KEYS : ALL_KEYS;
  return { name, usage, count, keys, about, runsInsideMulti: true, run };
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
    ["mode", session.about.mode],
    ...(session.about.mode === "sentinel" ? [] : [["role", "master"] as const]),
    ["modules", []],
  ]);
}

/** CLIENT: describes, names and closes the connections of this node. */
import { MANY, NO_KEYS, optionName, parseInteger, syntaxError } from "../../commands/command.ts";
import { CommandError, OK, type Reply } from "../../commands/reply.ts";
import { takeTurns } from "../../../runtime/turns.ts";
import type { Session, SessionCommand } from "../session-types.ts";
import { unknownSubcommand } from "../../commands/unsupported.ts";

type Filter = (client: Session) => boolean;

const WITHOUT_TRACKING = "turn the client's cache off: remove clientSideCache in node-redis, or set DisableCache in rueidis";

export const CLIENT: SessionCommand = {
  name: "CLIENT",
  usage: "ID | GETNAME | SETNAME name | SETINFO name value | REPLY value | INFO | LIST | KILL filter value ...",
  count: [1, MANY],
  keys: NO_KEYS,
  about: "Describes this connection or all, sets its name, or closes connections",
  run,
};

function run(session: Session, [subcommand, ...args]: readonly Buffer[]): Reply | Promise<Reply> {
  const word = optionName(subcommand);
  if (word === "ID") return session.id;
  if (word === "GETNAME") return session.name === "" ? null : session.name;
  if (word === "INFO" && args.length === 0) return lineAbout(session);
  if (word === "LIST") return session.about.clients().filter(listFilter(args)).map(lineAbout).join("");
  if (word === "KILL" && args.length > 0) return kill(session, args);
  if (word === "SETINFO" && args.length === 2) return OK;
  if (word === "TRACKING" || word === "CACHING")
    throw new CommandError(`ERR CLIENT ${word} is not supported: ${WITHOUT_TRACKING}`, "unsupported", `CLIENT ${word}`);
  if (word === "REPLY") return setReplies(session, args);
  if (word !== "SETNAME" || args.length !== 1) {
    const advice = "CLIENT takes ID, INFO, LIST, KILL filter value, GETNAME, SETNAME name, REPLY mode, and SETINFO name value";
    throw unknownSubcommand("CLIENT", word, advice);
  }
  session.name = clientName(args[0]!);
  return OK;
}

function setReplies(session: Session, args: readonly Buffer[]): Reply {
  const mode = optionName(args[0]);
  if (args.length > 1 || (mode !== "ON" && mode !== "OFF" && mode !== "SKIP")) throw syntaxError("CLIENT REPLY takes ON, OFF or SKIP");
  session.setReplies(mode);
  return OK;
}

/** Throws CommandError. */
export function clientName(arg: Buffer): string {
  const name = arg.toString("latin1");
  if (/^[!-~]{0,255}$/.test(name)) return name;
  throw new CommandError("ERR Client names cannot contain spaces, newlines or special characters.");
}

/** redis-py needs every one of the numeric fields. */
function lineAbout({ id, address, name, store, subscriptions, transaction, protocol, activity }: Session): string {
  const secondsSince = (ms: number): number => Math.floor((performance.now() - ms) / 1000);
  const flags = (subscriptions.count > 0 ? "P" : "") + (transaction.isOpen ? "x" : "") + (activity.isBlocked ? "b" : "");
  const fields = {
    ...{ id, addr: address, name, db: store.database },
    ...{
      sub: subscriptions.names("channel").length,
      psub: subscriptions.names("pattern").length,
      ssub: subscriptions.countLike("shard"),
      resp: protocol,
    },
    ...{ laddr: activity.localEndpoint, age: secondsSince(activity.openedMs), idle: secondsSince(activity.commandMs) },
    ...{ flags: flags || "N", multi: transaction.queued ?? -1, cmd: activity.command?.toLowerCase() ?? "NULL", user: "default" },
    ...{ qbuf: activity.inputBytes, "qbuf-free": 0, "argv-mem": 0, obl: 0, oll: 0, omem: activity.outputBytes },
    "tot-mem": activity.inputBytes + activity.outputBytes,
  };
  const words = Object.entries(fields).map(([field, value]) => `${field}=${value}`);
  return `${words.join(" ")}\n`;
}

function listFilter([option, ...values]: readonly Buffer[]): Filter {
  const word = optionName(option);
  if (option === undefined) return () => true;
  if (word === "TYPE" && values.length === 1) return typeFilter(values[0]!);
  if (word !== "ID" || values.length === 0) throw syntaxError("CLIENT LIST takes TYPE type, or ID and ids");
  const ids = new Set(values.map(parseInteger));
  return ({ id }) => ids.has(id);
}

/** Peers do not use this protocol, so no client is a master or a replica. */
function typeFilter(arg: Buffer): Filter {
  const type = optionName(arg);
  if (!["NORMAL", "PUBSUB", "MASTER", "REPLICA", "SLAVE"].includes(type))
    throw new CommandError(`ERR Unknown client type '${arg.toString("latin1", 0, 40)}'`);
  return ({ subscriptions }) => type === (subscriptions.count > 0 ? "PUBSUB" : "NORMAL");
}

/** With only an address, as in Redis before 2.8, the reply is OK instead of a count. */
async function kill(session: Session, args: readonly Buffer[]): Promise<Reply> {
  session.checkWriter();
  const filters = args.length === 1 ? [killFilter("ADDR", args[0]!)] : killFilters(session, args);
  const victims = session.about.clients().filter((client) => filters.every((filter) => filter(client)));
  for (const victim of victims) {
    if (victim === session) victim.end();
    else victim.disconnect(`${session.address} has sent CLIENT KILL`);
    await takeTurns();
  }
  if (args.length > 1) return victims.length;
  if (victims.length === 0) throw new CommandError("ERR No such client");
  return OK;
}

function killFilters(session: Session, args: readonly Buffer[]): Filter[] {
  if (args.length % 2 === 1) throw killSyntaxError();
  const filters = new Map<string, Filter>();
  let skipsCaller = "YES";
  for (let at = 0; at < args.length; at += 2) {
    const word = optionName(args[at]);
    const value = args[at + 1]!;
    if (word === "SKIPME") skipsCaller = optionName(value);
    else filters.set(word, killFilter(word, value));
  }
  if (skipsCaller !== "YES" && skipsCaller !== "NO") throw killSyntaxError();
  return [...filters.values(), (client) => client !== session || skipsCaller === "NO"];
}

function killFilter(word: string, value: Buffer): Filter {
  const text = value.toString("latin1");
  switch (word) {
    case "TYPE":
      return typeFilter(value);
    case "ADDR":
      return ({ address }) => address === text;
    case "LADDR":
      return ({ activity }) => activity.localEndpoint === text;
    case "USER":
      if (text !== "default") throw new CommandError(`ERR No such user '${text.slice(0, 40)}': every client is the user default`);
      return () => true;
    case "ID": {
      const wanted = parseInteger(value);
      if (wanted < 1) throw new CommandError("ERR client-id should be greater than 0");
      return ({ id }) => id === wanted;
    }
    default:
      throw killSyntaxError();
  }
}

function killSyntaxError(): CommandError {
  return syntaxError("CLIENT KILL takes ID, TYPE, ADDR, LADDR and USER with a value each, and SKIPME YES or NO");
}

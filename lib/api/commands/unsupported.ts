/** Redis commands that Concord does not support, with the reason and an alternative for each group. */
import { CommandError } from "./reply.ts";

const PLACES = "geo commands are left out: keep geohashes as scores in a sorted set";
const SWAP = "a database is a key prefix: use MOVE for each key";
const FUNCTIONS = "functions are left out: send the script with EVAL";
const ACLS = "ACLs are left out: give clients tokens with --token-file";
const DUMPS = "Redis's serialisation format is left out: use concord export and concord import";

const REASONS: readonly (readonly [names: RegExp, why: string])[] = [
  [/^GEO[A-Z_]+$/, PLACES],
  [/^SWAPDB$/, SWAP],
  [/^(?:FUNCTION|FCALL(?:_RO)?)$/, FUNCTIONS],
  [/^ACL$/, ACLS],
  [/^(?:DUMP|RESTORE|MIGRATE)$/, DUMPS],
  [/^MONITOR$/, "use concord watch, or INFO commandstats"],
  [/^RESET$/, "open a new connection instead"],
];

/** Redis's commands and subcommands that a node lacks without a reason of its own. Other unknown names are mistakes, which Redis refuses too. */
const LACKED_COMMANDS = /^(?:LCS|HGETEX|HGETDEL|B?G?SAVE|LASTSAVE|BGREWRITEAOF|MODULE|REPLICAOF|SLAVEOF)$/;
const LACKED_SUBCOMMANDS =
  /^(?:FREQ|IDLETIME|UNBLOCK|(?:UN)?PAUSE|TRACKINGINFO|GETREDIR|NO-EVICT|NO-TOUCH|STATS|MALLOC-STATS|PURGE|DOCTOR|GRAPH)$/;

/** The error for a command that is not in the table. */
export function unknownCommand(name: string): CommandError {
  const why = REASONS.find(([names]) => names.test(name))?.[1];
  const shown = name.slice(0, 40);
  if (why !== undefined) return new CommandError(`ERR ${shown} is not supported: ${why}`, "unsupported");
  const limit = LACKED_COMMANDS.test(name) ? "unsupported" : undefined;
  return new CommandError(`ERR unknown command '${shown}': COMMAND lists the supported commands`, limit);
}

export function unknownSubcommand(command: string, word: string, advice: string): CommandError {
  const message = `ERR unknown subcommand '${word.slice(0, 40)}': ${advice}`;
  return LACKED_SUBCOMMANDS.test(word) ? new CommandError(message, "unsupported", `${command} ${word}`) : new CommandError(message);
}

export const SUBSCRIBED_MODE_HINT =
  "a subscribed client can only send (P|S)SUBSCRIBE, (P|S)UNSUBSCRIBE, PING and QUIT, unless it uses RESP3 (HELLO 3)";

export const ONLY_SENTINEL_HINT = "this port is only a Sentinel; use the address from SENTINEL GET-MASTER-ADDR-BY-NAME";

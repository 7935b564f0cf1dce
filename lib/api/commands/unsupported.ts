/** Redis commands that Concord does not support, with the reason and an alternative for each group. */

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

/** The error for a command that is not in the table. */
export function unknownCommandMessage(name: string): string {
  const why = REASONS.find(([names]) => names.test(name))?.[1];
  const shown = name.slice(0, 40);
  return why === undefined
    ? `ERR unknown command '${shown}': COMMAND lists the supported commands`
    : `ERR ${shown} is not supported: ${why}`;
}

export const SUBSCRIBED_MODE_HINT =
  "a subscribed client can only send (P|S)SUBSCRIBE, (P|S)UNSUBSCRIBE, PING and QUIT, unless it uses RESP3 (HELLO 3)";

export const ONLY_SENTINEL_HINT = "this port is only a Sentinel; use the address from SENTINEL GET-MASTER-ADDR-BY-NAME";

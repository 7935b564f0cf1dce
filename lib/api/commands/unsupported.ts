/** Redis commands that Concord does not support, with the reason and an alternative for each group. */

const PLACES = "there is no index of places: keep geohashes as scores in a sorted set";
const SWAP = "a database is a key prefix: use MOVE for each key";
const GROUPS = "there are no consumer groups: follow a stream with XREAD, or share work with BLMOVE";
const SHARDS = "channels are not sharded: use the command without the S";
const FUNCTIONS = "functions are not stored: send the script with EVAL";
const BITS = "bitmaps have no merge rule: use a set";

const REASONS: readonly (readonly [names: RegExp, why: string])[] = [
  [/^GEO[A-Z_]+$/, PLACES],
  [/^SWAPDB$/, SWAP],
  [/^X(?:GROUP|READGROUP|ACK|CLAIM|AUTOCLAIM|PENDING)$/, GROUPS],
  [/^S(?:SUBSCRIBE|UNSUBSCRIBE|PUBLISH)$/, SHARDS],
  [/^(?:FUNCTION|FCALL(?:_RO)?)$/, FUNCTIONS],
  [/^(?:[SG]ETBIT|BIT[A-Z_]+|PF[A-Z]+)$/, BITS],
];

/** The error for a command that is not in the table. */
export function unknownCommandMessage(name: string): string {
  const why = REASONS.find(([names]) => names.test(name))?.[1];
  const shown = name.slice(0, 40);
  return why === undefined
    ? `ERR unknown command '${shown}': COMMAND lists the supported commands`
    : `ERR ${shown} is not supported: ${why}`;
}

/** Commands of Redis that are not answered here, each group with the reason and with what to do instead. */

const LISTS = "a list has no merge that keeps the order of both sides: use a set, or a key for each element with SCAN";
const SORTED_SETS = "sorted sets are not merged here: write the rank into the key, and list keys in order with GET /v1/kv";
const STREAMS = "streams are not kept here: write a key for each event, and follow them with GET /v1/watch";
const SHARDS = "channels are not spread over shards here: use the command without the S";
const FUNCTIONS = "functions are not kept here: send the script with EVAL";
const BITS = "bits are not merged here: use a set";

const WHY: readonly (readonly [names: RegExp, why: string])[] = [
  [/^(?:[LR]PUSHX?|[LR]POP|B[LR]POP|B?LMOVE|B?RPOPLPUSH|B?LMPOP|L(?:RANGE|LEN|INDEX|INSERT|POS|REM|SET|TRIM)|SORT(?:_RO)?)$/, LISTS],
  [/^(?:Z[A-Z]+|BZ[A-Z]+|GEO[A-Z_]+)$/, SORTED_SETS],
  [/^X[A-Z]+$/, STREAMS],
  [/^S(?:SUBSCRIBE|UNSUBSCRIBE|PUBLISH)$/, SHARDS],
  [/^(?:FUNCTION|FCALL(?:_RO)?)$/, FUNCTIONS],
  [/^(?:[SG]ETBIT|BIT[A-Z_]+|PF[A-Z]+)$/, BITS],
];

/** The error for a command that is not in the table. */
export function whyUnknown(name: string): string {
  const why = WHY.find(([names]) => names.test(name))?.[1];
  const shown = name.slice(0, 40);
  return why === undefined
    ? `ERR unknown command '${shown}': COMMAND lists those that there are`
    : `ERR ${shown} is not answered here: ${why}`;
}

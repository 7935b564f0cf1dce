/** The command table that Redis, gRPC and the console share. */
import type { Command } from "./command.ts";
import { BIT_FIELD_COMMANDS } from "./binary/bit-fields.ts";
import { BIT_COMMANDS } from "./binary/bits.ts";
import { HYPERLOGLOG_COMMANDS } from "./binary/hyperloglogs.ts";
import { PUBLISH, SPUBLISH } from "./pubsub/commands.ts";
import { KEY_COMMANDS } from "./keys.ts";
import { NUMBER_COMMANDS } from "./numbers.ts";
import { COMBINATION_COMMANDS } from "./collections/combinations.ts";
import { FIELD_EXPIRY_COMMANDS } from "./collections/field-expiry.ts";
import { CLAIM_COMMANDS } from "./collections/groups/claims.ts";
import { GROUP_READ_COMMANDS } from "./collections/groups/deliveries.ts";
import { INFO_COMMANDS } from "./collections/groups/info.ts";
import { XGROUP } from "./collections/groups/xgroup.ts";
import { HASH_COMMANDS } from "./collections/hashes.ts";
import { LIST_COMMANDS } from "./collections/lists.ts";
import { POP_COMMANDS } from "./collections/pops.ts";
import { RANGE_COMMANDS } from "./collections/ranges.ts";
import { SET_COMMANDS } from "./collections/sets.ts";
import { SORT_COMMANDS } from "./collections/sort.ts";
import { SORTED_SET_COMMANDS } from "./collections/sorted-sets.ts";
import { STREAM_READ_COMMANDS } from "./collections/stream-reads.ts";
import { STREAM_COMMANDS } from "./collections/streams.ts";
import { scriptCommands } from "./scripting/commands.ts";
import { MULTI_KEY_COMMANDS } from "./multi-key.ts";
import { STRING_COMMANDS } from "./strings.ts";

/** All commands, keyed by upper-case name. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map(
  [
    ...STRING_COMMANDS,
    ...NUMBER_COMMANDS,
    ...BIT_COMMANDS,
    ...BIT_FIELD_COMMANDS,
    ...HYPERLOGLOG_COMMANDS,
    ...KEY_COMMANDS,
    ...HASH_COMMANDS,
    ...FIELD_EXPIRY_COMMANDS,
    ...SET_COMMANDS,
    ...SORTED_SET_COMMANDS,
    ...RANGE_COMMANDS,
    ...COMBINATION_COMMANDS,
    ...LIST_COMMANDS,
    ...POP_COMMANDS,
    ...STREAM_COMMANDS,
    ...STREAM_READ_COMMANDS,
    XGROUP,
    ...GROUP_READ_COMMANDS,
    ...CLAIM_COMMANDS,
    ...INFO_COMMANDS,
    ...SORT_COMMANDS,
    ...MULTI_KEY_COMMANDS,
    PUBLISH,
    SPUBLISH,
    ...scriptCommands(() => COMMANDS),
  ].map((command) => [command.name, command]),
);

/** The command table that Redis, gRPC and the console share. */
import type { Command } from "./command.ts";
import { PUBLISH } from "./pubsub/commands.ts";
import { FIELD_EXPIRY_COMMANDS } from "./field-expiry.ts";
import { KEY_COMMANDS } from "./keys.ts";
import { NUMBER_COMMANDS } from "./numbers.ts";
import { HASH_COMMANDS, SET_COMMANDS } from "./collections.ts";
import { scriptCommands } from "./scripting/commands.ts";
import { MULTI_KEY_COMMANDS } from "./multi-key.ts";
import { STRING_COMMANDS } from "./strings.ts";

/** All commands, keyed by upper-case name. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map(
  [
    ...STRING_COMMANDS,
    ...NUMBER_COMMANDS,
    ...KEY_COMMANDS,
    ...HASH_COMMANDS,
    ...FIELD_EXPIRY_COMMANDS,
    ...SET_COMMANDS,
    ...MULTI_KEY_COMMANDS,
    PUBLISH,
    ...scriptCommands(() => COMMANDS),
  ].map((command) => [command.name, command]),
);

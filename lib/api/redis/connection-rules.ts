/** The commands that a connection treats specially, its limits, and its constant errors. */
import { CommandError } from "../commands/reply.ts";
import type { ReaderLimits } from "./reader.ts";
import type { SessionCommand } from "./session-types.ts";
import { SESSION_COMMANDS } from "./session.ts";

export const SESSION_TABLE: ReadonlyMap<string, SessionCommand> = new Map(SESSION_COMMANDS.map((command) => [command.name, command]));

/** Session commands that MULTI queues. */
export const QUEUED_SESSION_COMMANDS = new Set(["PING", "ECHO", "UNWATCH", "SELECT"]);

/** Commands of the shared table that touch no key. */
export const WITHOUT_DATABASE = new Set(["PUBLISH", "SPUBLISH", "SCRIPT", "SCRIPT_RO", "TIME"]);

/** Client libraries begin a connection with one of these, and scripts do not. */
export const HANDSHAKE_WORDS: ReadonlySet<string> = new Set(["HELLO", "CLIENT", "INFO", "ROLE"]);

/** These words start lines of an HTTP request. A web page could send one with Redis commands in its body. */
export const HTTP_WORDS = new Set(["POST", "HOST:"]);

/** Before authentication: just enough for AUTH or HELLO. */
export const UNAUTHENTICATED_LIMITS: ReaderLimits = { argumentsMax: 10, bytesMax: 16 * 1024 };

/** Pending replies per connection. */
export const SLOTS_MAX = 1_000;

/** Pipelined writes are applied in one step. With this many arguments in them, the next one waits. */
export const PIPELINED_ARGUMENTS_MAX = 10_000;

/** A node without a majority keeps a new subscriber for this long. Clients reconnect at once, and some crash if SUBSCRIBE fails. */
export const CUT_OFF_SUBSCRIBER_MS = 1_000;

export const INTERNAL = new CommandError("ERR internal error; see the node's log");

/** A constant, because building its stack is a fifth of what a closed connection costs. */
export const GONE = new DOMException("the client has gone", "AbortError");

export const NO_DATABASE = new CommandError(
  "ERR no database is selected, because the last SELECT failed: send SELECT with a number from 0 to 15",
  "database",
);

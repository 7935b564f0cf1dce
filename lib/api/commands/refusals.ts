/**
 * Counts the refusals that Redis would not give. Applications have no code for those, and often drop the error together with the data.
 *
 * An error is recognised by its text, because that is all that arrives from another node or from a script.
 */
import type { Log } from "../../core/ports.ts";
import { CommandError, type Reply } from "./reply.ts";
import { HOUR_MS } from "../../core/durations.ts";

/** Redis's commands and subcommands that a node does not know. Other unknown names are mistakes, which Redis refuses too. */
const LACKED =
  "LCS|HGETEX|HGETDEL|B?G?SAVE|LASTSAVE|BGREWRITEAOF|MODULE|REPLICAOF|SLAVEOF|FREQ|IDLETIME|UNBLOCK|(?:UN)?PAUSE|TRACKINGINFO|GETREDIR|" +
  "NO-EVICT|NO-TOUCH|STATS|MALLOC-STATS|PURGE|DOCTOR|GRAPH";

/** Each limit's name in the metrics, its errors, and the advice. The first match counts. */
const LIMITS: readonly (readonly [limit: string, errors: RegExp, advice: string])[] = [
  [
    "value-size",
    /the limit on this node is|--max-value|a name and its value can have|the key's values (?:would take|and the new)/,
    "a value was too large. Raise --max-value on every node, or split the value",
  ],
  [
    "key-length",
    /the key is empty|(?:the key|as text) has \d+ bytes|cannot hold a .* over \d+ bytes/,
    "a key was empty or too long. A key has up to 1,024 bytes, and that of a list, sorted set or stream 600. Hash longer names",
  ],
  [
    "key-policy",
    /the merge policy of this key|this key cannot hold a/,
    "--merge or --agree allows no such value there. Use another prefix",
  ],
  [
    "reply-size",
    /one request can read or return|keys match: use SCAN|members may repeat/,
    "a command read over 250,000 members or 64 MiB, or KEYS over 100,000 keys. Use scans or smaller ranges",
  ],
  [
    "write-size",
    /can change at most|transaction (?:is|are) limited|a command is limited|cannot be renamed|can watch \d+|later ones were discarded/,
    "a command, pipeline or transaction was too large. Send it in parts",
  ],
  ["number-range", /2\^63 - 1|would overflow: the sum/, "a number was beyond 2^53 - 1. Count in larger units"],
  ["cursor", /invalid cursor: it/, "a scan's cursor was unknown. Keep a scan on one node, and start again with 0 after this error"],
  ["script", /script (?:is|are) limited|the script(?:'s writes| ran for| needs)/, "a script ran too long or held too much. Split its work"],
  ["busy", /^BUSY /, "the node was overloaded, or the keys kept changing. Have the client retry after BUSY"],
  ["cross-slot", /^CROSSSLOT /, "its keys are not stored together. Give them one {tag}, and keep agreed keys apart from others"],
  ["list-position", /were inserted at this place/, "LINSERT was repeated too often at one place. Copy the list to renumber it"],
  [
    "name-length",
    /(?:channel|pattern|client|lexical bound) (?:is|are) limited|can subscribe to at most|takes too long to match|a consumer can have at most/,
    "a channel, pattern, group, consumer or lexical bound was too long, or a client had too many subscriptions. Use shorter or fewer",
  ],
  ["database", /no database is selected/, "the client's SELECT had failed. Use a database from 0 to 15"],
  [
    "in-transaction",
    /(?:DBSIZE|FLUSH\w+|PUBSUB|CLUSTER|COMMAND) is not allowed in a script|is not allowed in a transaction/,
    "a script or MULTI cannot run all commands. Send that one by itself",
  ],
  [
    "unsupported",
    new RegExp(String.raw`(?<!SENTINEL \w+) is not supported: |CONFIG SET takes|in RESP2 only|unknown (?:sub)?command '(?:${LACKED})'`),
    "Concord lacks this command or setting. Turn off the feature that sends it",
  ],
];

export interface LimitRefusals {
  readonly limit: string;
  readonly advice: string;
  /** Since the start. */
  count: number;
  /** The last one, in cluster time. */
  last?: { readonly command: string; readonly atMs: number };
}

const LOG_EVERY_MS = 60_000;

/** A script can return an error of any length. */
const EXAMINED_CHARS = 400;

export class Refusals {
  readonly byLimit: readonly LimitRefusals[] = LIMITS.map(([limit, , advice]) => ({ limit, advice, count: 0 }));
  readonly #nowMs: () => number;
  readonly #log: Log | undefined;
  #loggedMs = -Infinity;

  constructor(nowMs: () => number, log: Log | undefined) {
    this.#nowMs = nowMs;
    this.#log = log;
  }

  ofLastHour(): LimitRefusals[] {
    return this.byLimit.filter(({ last }) => last !== undefined && this.#nowMs() - last.atMs < HOUR_MS);
  }

  /** Takes any reply. Neither keys nor values reach the log or the status. */
  note(command: string, reply: Reply): void {
    if (command === "EXEC" && Array.isArray(reply)) for (const one of reply as readonly Reply[]) this.note(command, one);
    if (!(reply instanceof CommandError)) return;
    const text = reply.message.slice(0, EXAMINED_CHARS);
    const refusals = this.byLimit[LIMITS.findIndex(([, errors]) => errors.test(text))];
    if (refusals === undefined) return;
    refusals.count++;
    refusals.last = { command: /^\w{1,40}$/.test(command) ? wholeName(command, text) : "a command", atMs: this.#nowMs() };
    if (performance.now() - this.#loggedMs < LOG_EVERY_MS) return;
    this.#loggedMs = performance.now();
    this.#log?.write("warn", `refused ${refusals.last.command}, which Redis would accept: ${refusals.advice}`);
  }
}

/** Adds the part of the command that was refused. The error repeats only words that Redis knows, and never a key or a value. */
function wholeName(command: string, error: string): string {
  if (error.includes("in RESP2 only")) return `${command} with redis.setresp(3)`;
  const [, named, unknown] =
    new RegExp(`^ERR (?:${command} ([A-Z]+) (?:is not supported|takes)|unknown subcommand '(${LACKED})')`).exec(error) ?? [];
  return [command, named ?? unknown].filter(Boolean).join(" ");
}

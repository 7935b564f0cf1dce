/** Counts the refusals that Redis would not give. Applications have no code for those, and often drop the error together with the data. */
import type { LimitReport } from "../../core/interface/node-report.ts";
import type { Log } from "../../core/ports.ts";
import { CommandError, type Reply } from "./reply.ts";
import { HOUR_MS } from "../../core/durations.ts";
import type { Limit } from "../../core/errors.ts";

const ADVICE: Readonly<Record<Limit, string>> = {
  "value-size": "a value was too large. Raise --max-value on every node, or split the value",
  "key-length": "a key was empty or too long. A key has up to 1,024 bytes, and that of a list, sorted set or stream 600. Hash longer names",
  "key-policy": "--merge or --agree allows no such value there. Use another prefix",
  "reply-size": "a command read over 250,000 members or 64 MiB, or KEYS over 100,000 keys. Use scans or smaller ranges",
  "write-size": "a command, pipeline or transaction was too large. Send it in parts",
  "number-range": "a number was beyond 2^53 - 1. Count in larger units",
  cursor: "a scan's cursor was unknown. Keep a scan on one node, and start again with 0 after this error",
  script: "a script ran too long or held too much. Split its work",
  busy: "the node was overloaded, or the keys kept changing. Have the client retry after BUSY",
  "cross-slot": "its keys are not stored together. Give them one {tag}, and keep agreed keys apart from others",
  "list-position": "LINSERT was repeated too often at one place. Copy the list to renumber it",
  "name-length":
    "a channel, pattern, group, consumer or lexical bound was too long, or a client had too many subscriptions. Use shorter or fewer",
  database: "the client's SELECT had failed. Use a database from 0 to 15",
  "in-transaction": "a script or MULTI cannot run all commands. Send that one by itself",
  unsupported: "Concord lacks this command or setting. Turn off the feature that sends it",
};

export interface LimitRefusals {
  readonly limit: string;
  readonly advice: string;
  /** Since the start. */
  count: number;
  /** The last one, in cluster time. */
  last?: { readonly command: string; readonly atMs: number };
}

const LOG_EVERY_MS = 60_000;

export class Refusals {
  readonly byLimit: readonly LimitRefusals[] = Object.entries(ADVICE).map(([limit, advice]) => ({ limit, advice, count: 0 }));
  readonly #nowMs: () => number;
  readonly #log: Log | undefined;
  #loggedMs = -Infinity;

  constructor(nowMs: () => number, log: Log | undefined) {
    this.#nowMs = nowMs;
    this.#log = log;
  }

  ofLastHour(): LimitReport[] {
    const fromMs = this.#nowMs() - HOUR_MS;
    return this.byLimit.flatMap(({ last, ...refusals }) => (last !== undefined && last.atMs > fromMs ? [{ ...refusals, last }] : []));
  }

  /** Takes any reply. Neither keys nor values reach the log or the status. */
  note(command: string, reply: Reply): void {
    if (command === "EXEC" && Array.isArray(reply)) for (const one of reply as readonly Reply[]) this.note(command, one);
    if (!(reply instanceof CommandError)) return;
    const refusals = this.byLimit.find(({ limit }) => limit === reply.limit);
    if (refusals === undefined) return;
    refusals.count++;
    refusals.last = { command: reply.part ?? (/^\w{1,40}$/.test(command) ? command : "a command"), atMs: this.#nowMs() };
    if (performance.now() - this.#loggedMs < LOG_EVERY_MS) return;
    this.#loggedMs = performance.now();
    this.#log?.write("warn", `refused ${refusals.last.command}, which Redis would accept: ${refusals.advice}`);
  }
}

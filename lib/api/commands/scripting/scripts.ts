/** A node's scripting state: the script cache and the two Lua threads. */
import { hash } from "node:crypto";
import { keptCopyOf } from "../../../core/data/bytes.ts";
import type { KeyAccess } from "../../../core/transactions/draft.ts";
import { CommandError } from "../reply.ts";
import type { Values } from "../values.ts";
import { LuaThread, TIME_MS_MAX, type Budget } from "./lua-thread.ts";
import { MESSAGE_BYTES_MAX } from "./messages.ts";

export interface Script {
  readonly sha1: string;
  readonly code: string;
  /** As the client sent it, for forwarding. */
  readonly text: Buffer;
  /** What the `#!lua` line declares; undefined without one. */
  readonly writes: boolean | undefined;
  /** Its last run was short, so scripts on other keys may wait for it. */
  isQuick: boolean;
}

export const HELD_BYTES_MAX = 32 * 1024 * 1024;

/** Beyond either, the oldest scripts are evicted. Clients send a script again after NOSCRIPT. */
const CACHE_SCRIPTS_MAX = 1_000;
const CACHE_BYTES_MAX = 32 * 1024 * 1024;

/** Only `no-writes` has a meaning here. */
const FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

export class Scripts {
  /** Separate, so that a read-only token can neither delay the scripts of writers nor share Lua state with them. */
  readonly threads = { ro: new LuaThread(), rw: new LuaThread() } as const;
  readonly #kv: KeyAccess;
  readonly #timeMs: number;
  readonly #cache = new Map<string, Script>();
  /** By SHA and thread. Many clients send a new script at once, for example after a restart. */
  readonly #compiling = new Map<string, Promise<Script>>();
  readonly #budgets = new WeakMap<Values, Budget>();
  #cacheBytes = 0;

  constructor(kv: KeyAccess, timeMs = TIME_MS_MAX) {
    this.#kv = kv;
    this.#timeMs = timeMs;
  }

  /** `values` are the node's own, or those of a transaction, whose scripts share one budget. */
  budgetFor(values: Values): Budget {
    const budget = this.#budgets.get(values) ?? { timeMs: this.#timeMs, earnedMs: 0, bytes: HELD_BYTES_MAX };
    if (values.kv !== this.#kv) this.#budgets.set(values, budget);
    return budget;
  }

  find(sha1: Buffer): Script | undefined {
    return this.#cache.get(sha1.toString("latin1").toLowerCase());
  }

  findByText(bytes: Buffer): Script | undefined {
    return this.#cache.get(hash("sha1", bytes));
  }

  /** Rejects with CommandError if the script does not compile. */
  async load(bytes: Buffer, thread: LuaThread, budget: Budget): Promise<Script> {
    const sha1 = hash("sha1", bytes);
    const known = this.#cache.get(sha1);
    if (known !== undefined) return known;
    const name = `${sha1} ${thread === this.threads.ro}`;
    const earlier = this.#compiling.get(name);
    // Another client's attempt may fail for reasons of its own, such as its time limit.
    if (earlier !== undefined) return earlier.catch(() => this.#compile(sha1, bytes, thread, budget));
    const compiling = this.#compile(sha1, bytes, thread, budget).finally(() => this.#compiling.delete(name));
    this.#compiling.set(name, compiling);
    return compiling;
  }

  async #compile(sha1: string, bytes: Buffer, thread: LuaThread, budget: Budget): Promise<Script> {
    if (bytes.length > MESSAGE_BYTES_MAX) throw new CommandError(`ERR a script is limited to ${MESSAGE_BYTES_MAX} bytes`, "script");
    const { source, writes } = readShebang(bytes.toString("latin1"));
    const code = (await thread.run(["compile"], source, budget)) as string | { readonly err: string };
    if (typeof code !== "string") throw new CommandError(code.err);
    const script = { sha1, code, text: keptCopyOf(bytes), writes, isQuick: false };
    if (!this.#cache.has(sha1)) this.#add(script);
    return script;
  }

  flush(): void {
    this.#cache.clear();
    this.#cacheBytes = 0;
  }

  /** Stops the script that has run longest. Returns false if none is running. */
  kill(): boolean {
    const { ro, rw } = this.threads;
    const thread = (ro.busySinceMs ?? Infinity) < (rw.busySinceMs ?? Infinity) ? ro : rw;
    if (thread.busySinceMs === undefined) return false;
    thread.kill();
    return true;
  }

  #add(script: Script): void {
    this.#cache.set(script.sha1, script);
    this.#cacheBytes += script.code.length;
    for (const { sha1, code } of this.#cache.values()) {
      if (this.#cache.size <= CACHE_SCRIPTS_MAX && this.#cacheBytes <= CACHE_BYTES_MAX) return;
      this.#cache.delete(sha1);
      this.#cacheBytes -= code.length;
    }
  }
}

/** Splits off a first line such as `#!lua flags=no-writes`. The line break stays, so line numbers do not change. */
function readShebang(text: string): { readonly source: string; readonly writes: boolean | undefined } {
  if (!text.startsWith("#!")) return { source: text, writes: undefined };
  const end = text.indexOf("\n");
  if (end < 0 || end > 1_000) throw new CommandError("ERR Invalid script shebang");
  const [engine, ...options] = text.slice(0, end).trim().split(/\s+/);
  if (engine !== "#!lua") throw new CommandError(`ERR Unexpected engine in script shebang: ${engine}`);
  const flags = options.flatMap((option) => {
    if (!option.startsWith("flags=")) throw new CommandError(`ERR Unknown lua shebang option: ${option}`);
    return option === "flags=" ? [] : option.slice("flags=".length).split(",");
  });
  const unknown = flags.find((flag) => !FLAGS.includes(flag));
  if (unknown !== undefined) throw new CommandError(`ERR Unexpected flag in script shebang: ${unknown}`);
  return { source: text.slice(end), writes: !flags.includes("no-writes") };
}

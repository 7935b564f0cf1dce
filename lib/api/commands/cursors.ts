/** SCAN cursors. Clients expect numbers, but the store resumes after a key, so the most recent cursors are mapped to keys. */
import { isInEtcd } from "../../core/interface/remote.ts";
import type { Keyspace } from "../../core/routing/keyspace.ts";
import { CommandError } from "./reply.ts";

/** Each limit applies to the last cursors, and again to the older ones that were never used. */
const CURSORS_MAX = 10_000;

/** The name of a member can be as large as a value. */
const CHARS_MAX = 32 * 1024 * 1024;

/** Keeps cursors within 14 digits. Some clients hold them as doubles, and Lua and PHP print no more digits of those. */
const HIGH_MAX = 2 ** 14;

/** The low 32 bits stay between 0 and this. Some programs keep only those, in a signed integer. Others turn any long cursor into this. */
const INT_MAX = 2 ** 31 - 1;

interface Position {
  readonly after: string;
  isUsed: boolean;
}

/** Drops the oldest positions to stay within the limits. */
class Positions {
  readonly byCursor = new Map<string, Position>();
  #chars = 0;

  add(cursor: string, position: Position, onDropped?: (cursor: string, position: Position) => void): void {
    this.delete(cursor);
    this.#chars += position.after.length;
    for (const [oldest, dropped] of this.byCursor) {
      if (this.byCursor.size < CURSORS_MAX && this.#chars <= CHARS_MAX) break;
      this.delete(oldest);
      onDropped?.(oldest, dropped);
    }
    this.byCursor.set(cursor, position);
  }

  delete(cursor: string): void {
    this.#chars -= this.byCursor.get(cursor)?.after.length ?? 0;
    this.byCursor.delete(cursor);
  }
}

export class Cursors {
  readonly #recent = new Positions();
  /** A slow scan keeps its place here, however many pages other scans read meanwhile. */
  readonly #unused = new Positions();
  /** Numbers start at random, so that a cursor from another node or an earlier start is not mistaken for one of these. */
  readonly #high = 2 ** 32 * Math.floor(Math.random() * HIGH_MAX);
  #low = Math.floor(Math.random() * INT_MAX);

  /** Returns a cursor that means "after this key", or "0" at the end of the scan. */
  issue(after: string | undefined): string {
    if (after === undefined) return "0";
    this.#low = (this.#low % (INT_MAX - 1)) + 1;
    const cursor = String(this.#high + this.#low);
    this.adopt(cursor, after);
    return cursor;
  }

  /** Remembers a cursor of another node, so that a scan goes on when the primary changes. */
  adopt(cursor: string, after: string, isUsed = false): void {
    this.#unused.delete(cursor);
    this.#recent.add(cursor, { after, isUsed }, (oldest, position) => position.isUsed || this.#unused.add(oldest, position));
  }

  /** Undefined for an unknown cursor. */
  find(cursor: string): string | undefined {
    return (this.#recent.byCursor.get(cursor) ?? this.#unused.byCursor.get(cursor))?.after;
  }

  /** Like `find`, for a cursor that a client has sent. It stays valid for a retry. */
  use(cursor: string): string | undefined {
    const after = this.find(cursor);
    if (after !== undefined) this.adopt(cursor, after, true);
    return after;
  }

  /** Returns the key to resume after; undefined to begin. `key`: that of a collection. Throws CommandError. */
  resolve(arg: Buffer, keyspace: Keyspace, key?: Buffer): string | undefined {
    const cursor = arg.toString("latin1");
    if (!/^\d{1,20}$/.test(cursor)) throw new CommandError("ERR invalid cursor");
    if (Number(cursor) === INT_MAX) throw new CommandError("ERR invalid cursor: the client has cut it to 32 bits; keep it as text");
    const after = this.use(cursor) ?? (Number(cursor) < INT_MAX ? this.use(String(this.#high + Number(cursor))) : undefined);
    // A scan may repeat keys, so it can start again. But a pool of connections to several nodes would do that for ever.
    if (after !== undefined || cursor === "0" || scansAtOneNode(keyspace, key)) return after;
    throw new CommandError(
      "ERR invalid cursor: it has expired, or came from another node or before a restart; start again with 0",
      "cursor",
    );
  }
}

function scansAtOneNode({ isOneServer, sources, kv }: Keyspace, key: Buffer | undefined): boolean {
  const isAgreed = key !== undefined && isInEtcd(sources.of(String(key)));
  return (isOneServer && !isAgreed) || kv.status().peers.length === 0;
}

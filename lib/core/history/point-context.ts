/**
 * Stores the context that a torn copy had at its point (history.ts). It is part of the point's row, unless the primary's store was rebuilt
 * and has many gaps. Then it has rows of its own, of which a batch writes only those that have changed.
 */
import { readContext, writeContext, type ByteReader, type ByteWriter } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { CONTEXT, POINT, prefixEnd } from "../data/layout.ts";
import { ConcordError } from "../errors.ts";
import { ContextRows, loadContext } from "../rows/context-rows.ts";
import type { Overlay } from "../rows/overlay.ts";
import { hasRows, readPastDamage } from "../rows/walk.ts";

/** About 8 kB more in each batch. */
const IN_ROW_EXCEPTIONS_MAX = 4_096;

const ROWS = POINT + CONTEXT;

export class PointContext {
  readonly #overlay: Overlay;
  /** What its own rows hold. `unknown`: an earlier process has left some. */
  #stored: { readonly context: Context; readonly rows: ContextRows } | "unknown" | "none";

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
    this.#stored = hasRows(overlay, ROWS) ? "unknown" : "none";
  }

  static fitsInRow({ exceptionCount }: Context): boolean {
    return exceptionCount <= IN_ROW_EXCEPTIONS_MAX;
  }

  /** `row`: the end of the point's row. The context must not change afterwards. */
  write(row: ByteWriter, context: Context): void {
    if (PointContext.fitsInRow(context)) return writeContext(row, context);
    if (this.#stored === "unknown") this.clear();
    const before = typeof this.#stored === "string" ? undefined : this.#stored;
    if (before?.context === context) return;
    const rows = before?.rows ?? new ContextRows(undefined, POINT);
    const writers = new Set([...context.incarnations(), ...(before?.context.incarnations() ?? [])]);
    rows.write(context, writers, (key, value) => this.#overlay.set(key, value));
    this.#stored = { context, rows };
  }

  /** Undefined if its rows are damaged or incomplete. `isRight` compares the context with its point. */
  read(row: ByteReader, isRight: (context: Context) => boolean): Context | undefined {
    if (row.left > 0) return readContext(row);
    try {
      const context = loadContext(this.#overlay, POINT);
      return isRight(context) ? context : undefined;
    } catch (error) {
      if (error instanceof ConcordError) return undefined;
      throw error;
    }
  }

  clear(): void {
    if (this.#stored === "none") return;
    for (let from: string | undefined = ROWS; from !== undefined;) {
      const { rows, damaged, next } = readPastDamage(this.#overlay, from, prefixEnd(ROWS), 1_024);
      for (const { key } of rows) this.#overlay.set(key, undefined);
      if (damaged !== undefined) this.#overlay.set(damaged, undefined);
      from = next;
    }
    this.#stored = "none";
  }
}

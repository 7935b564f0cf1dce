/**
 * Records and replays the calls to a ledger, for testing the checker. `TORTURE_RECORD=FILE npm run torture -- history 10` writes a
 * recording.
 *
 * Keys with a single write are omitted, because their loss is trivial to detect.
 */
import { brotliCompressSync, brotliDecompressSync } from "node:zlib";
import { Ledger, type LedgerOutcome, type Write } from "./ledger.ts";

type Contents = readonly (readonly [key: string, values: readonly string[]])[];

type LedgerEvent =
  | readonly ["now", at: number]
  | readonly ["begin", node: number, key: string, value: string | null, saw: readonly string[] | "what is there"]
  /** `begun` is the index of the write's "begin" event. */
  | readonly ["end", begun: number, outcome: Exclude<LedgerOutcome, "under way">]
  | readonly ["died", node: number]
  | readonly ["read", node: number, key: string, shown: readonly string[], begun: number]
  | readonly ["settle", contents: Contents];

export class RecordingLedger extends Ledger {
  readonly #events: LedgerEvent[] = [];
  readonly #begun = new Map<Write, number>();

  override now(): number {
    const at = super.now();
    this.#events.push(["now", at]);
    return at;
  }

  override begin(...[node, key, value, saw]: Parameters<Ledger["begin"]>): Write {
    const write = super.begin(node, key, value, saw);
    this.#begun.set(write, this.#events.push(["begin", node, key, value ?? null, saw]) - 1);
    return write;
  }

  override end(...[write, outcome]: Parameters<Ledger["end"]>): void {
    super.end(write, outcome);
    this.#events.push(["end", this.#begun.get(write)!, outcome]);
  }

  override died(node: number): void {
    super.died(node);
    this.#events.push(["died", node]);
  }

  override read(...[node, key, shown, begun]: Parameters<Ledger["read"]>): void {
    super.read(node, key, shown, begun);
    this.#events.push(["read", node, key, shown, begun]);
  }

  override settle(contents: ReadonlyMap<string, readonly string[]>): void {
    super.settle(contents);
    this.#events.push(["settle", [...contents]]);
  }

  packed(): Buffer {
    const writes = new Map<string, number>();
    for (const [kind, , key] of this.#events) if (kind === "begin") writes.set(key, (writes.get(key) ?? 0) + 1);
    const isKept = (key: string): boolean => writes.get(key)! > 1;
    const events = this.#events.map((event) => {
      if (event[0] === "begin" || event[0] === "read") return isKept(event[2]) ? event : null;
      if (event[0] === "end")
        return isKept((this.#events[event[1]] as Extract<LedgerEvent, readonly ["begin", ...unknown[]]>)[2]) ? event : null;
      return event[0] === "settle" ? ["settle", event[1].filter(([key]) => isKept(key))] : event;
    });
    return brotliCompressSync(JSON.stringify(events));
  }
}

/** Replays a recording into a new ledger. */
export function replay(packed: Uint8Array): { readonly ledger: Ledger; readonly contents: ReadonlyMap<string, readonly string[]> } {
  const events = JSON.parse(brotliDecompressSync(packed).toString()) as (LedgerEvent | null)[];
  const ledger = new Ledger();
  const times = new Map<number, number>();
  const writes = new Map<number, Write>();
  let contents: ReadonlyMap<string, readonly string[]> = new Map();
  for (const [i, event] of events.entries()) {
    if (event === null) continue;
    if (event[0] === "now") times.set(event[1], ledger.now());
    else if (event[0] === "begin") writes.set(i, ledger.begin(event[1], event[2], event[3] ?? undefined, event[4]));
    else if (event[0] === "end") ledger.end(writes.get(event[1])!, event[2]);
    else if (event[0] === "died") ledger.died(event[1]);
    else if (event[0] === "read") ledger.read(event[1], event[2], event[3], times.get(event[4])!);
    else ledger.settle((contents = new Map(event[1])));
  }
  return { ledger, contents };
}

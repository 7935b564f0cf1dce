/**
 * Counts which faults, operations and code paths occurred. A simulation that never partitions the network passes without proving anything
 * about partitions, so a long run fails if any name below was never counted.
 */

/** A fault is counted when it takes effect, not when it is planned. */
const FAULTS = [
  ...["loss", "duplicate", "reorder", "delay", "stale-sketch", "cut-one-way", "cut-asymmetric", "split", "unreachable", "stream-reset"],
  ...["crash-lost", "crash-kept", "fast-restart", "restart-empty", "restart-copy", "restart-lost-entries"],
  ...["disk-failed", "disk-full", "slow-disk", "pause", "clock-hour", "clock-back", "forged", "different-peers"],
  ...["restart-flipped-bits", "flip-bits", "one-side", "restart-twin", "late-start", "spelled-peers"],
  ...["restart-clock", "time-lost", "time-learned", "discovered", "forgotten", "left", "moved"],
  ...["leave-for-good", "leave-and-return", "leave-simultaneous", "leave-given-up"],
] as const;

const OPERATIONS = [
  ...["put", "put-token-here", "put-token-elsewhere", "put-token-old", "rewrite", "put-expiring", "batch", "same-moment"],
  ...["spared-by-token", "spared-by-etag"],
  ...["delete", "delete-token", "delete-nothing", "two-copies", "too-few-copies", "refused-storage", "read-expired"],
  ...["demand-met", "demand-refused", "touch", "touch-nothing", "read-two", "read-two-refused", "read-two-repaired"],
  ...["lived", "ended"],
  ...["increment", "add", "add-token-old", "counters-added-up", "sets-complete"],
] as const;

const PATHS = [
  ...[
    "sibling-created",
    "siblings-merged",
    "delta-joined",
    "sketch-joined",
    "dots-joined",
    "context-paged",
    "sketch-unasked",
    "sketch-failed",
    "full-joined",
    "repair-many-pages",
    "repair-interrupted",
    "repair-behind",
  ],
  ...["dropped", "new-incarnation", "incarnation-rotated", "push-dropped", "push-in-order", "gap-repaired", "swept"],
  ...["clock-far-ahead", "rebuilt", "peer-down", "peer-learned", "deletion-forgotten", "lost-for-good", "store-checked"],
  ...["visited", "told-visitor", "may-stop-yes", "may-stop-no", "ready-after-filling"],
  ...["healed-at-open", "scrubbed", "damage-touched", "set-apart", "read-refused", "refused-damaged", "all-refilled"],
] as const;

const MOVES = [
  ...["founded", "filled", "closed", "reassigned", "mark-voided", "dropped-copy", "dropped-unfilled", "restart-dropping"],
  ...["demoted", "declared-lost", "retire", "set-copies", "crash-in-move", "elsewhere", "split-batch"],
] as const;

const ROLES = [
  ...["election", "takeover", "handover", "merge", "alone", "two-primaries", "unknown-outcome", "no-primary", "second-copy-checked"],
  ...["kill-of-primary", "lose-disk-of-primary", "pause-of-primary", "stall-of-primary", "fill-disk-of-primary", "stop-of-primary"],
  ...["kill-of-follower", "lose-disk-of-follower", "pause-of-follower", "stall-of-follower", "fill-disk-of-follower", "stop-of-follower"],
  ...["leave-of-primary", "leave-of-follower", "hand-over-of-primary", "cut-off-of-follower"],
] as const;

const VOTES = [
  ...["isolate-of-primary", "isolate-of-follower", "firewall-of-primary", "firewall-of-follower", "lose-disk-of-primary", "handover"],
  ...["primary-resigned", "voter-admitted", "voter-suspended", "voters-changed", "voters-replaced", "converted", "machine-replaced"],
  ...["unknown-outcome", "cut-off", "majority-served"],
] as const;

const REWINDS = ["killed-in-catch-up", "writes-discarded", "undone"] as const;

const STORAGE = [
  "break-record-of-primary",
  "break-record-of-follower",
  "restart-broken-record",
  "doubt",
  "released",
  "backup-refused",
  "entry-refused",
  "outlasted-term",
] as const;

/** What kind of cluster a run simulates. */
export type Mode = "full-copy" | "ring" | "primary" | "voters";

export type Covered =
  | (typeof REWINDS)[number]
  | (typeof STORAGE)[number]
  | "writer-continued"
  | "extended-kept"
  | "lapsed-gone"
  | "zone-outage"
  | "zone-outage-survived"
  | (typeof ROLES)[number]
  | (typeof VOTES)[number]
  | (typeof MOVES)[number]
  | (typeof FAULTS)[number]
  | (typeof OPERATIONS)[number]
  | (typeof PATHS)[number];

const GROUPS: Readonly<Record<string, readonly Covered[]>> = { faults: FAULTS, operations: OPERATIONS, paths: PATHS };

/** A ring must cover its moves and the operator's changes. The runs without a ring cover the rest. */
const RING_GROUPS: typeof GROUPS = {
  changes: ["leave-for-good", "leave-and-return", "leave-given-up", "forgotten", "restart-empty", "crash-lost", "crash-kept"],
  moves: MOVES,
};

const REQUIRED: Readonly<Record<Mode, typeof GROUPS>> = {
  "full-copy": GROUPS,
  ring: RING_GROUPS,
  primary: { roles: ROLES },
  voters: { votes: VOTES, rewinds: REWINDS, storage: STORAGE },
};

export class Coverage {
  readonly #counts = new Map<Covered, number>();

  count(name: Covered, times = 1): void {
    this.#counts.set(name, this.of(name) + times);
  }

  of(name: Covered): number {
    return this.#counts.get(name) ?? 0;
  }

  add({ counts }: Pick<Coverage, "counts">): void {
    for (const [name, times] of counts) this.count(name, times);
  }

  get counts(): [Covered, number][] {
    return [...this.#counts];
  }

  missing(mode: Mode = "full-copy"): Covered[] {
    return Object.values(REQUIRED[mode])
      .flat()
      .filter((name) => this.of(name) === 0);
  }

  /** One line for each group. */
  lines(mode: Mode = "full-copy"): string[] {
    return Object.entries({ ...GROUPS, ...(mode === "ring" && { moves: MOVES }), ...(mode !== "ring" && REQUIRED[mode]) }).map(
      ([group, names]) => `${group}: ${names.map((name) => `${name} ${this.of(name)}`).join(", ")}`,
    );
  }
}

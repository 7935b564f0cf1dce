/** What the sections of the cluster benchmark are given. */
import type { RedisProgram } from "./systems.ts";

export const ROW_NAMES = ["get", "set", "wait", "single", "incr", "hset", "w2"] as const;
export type RowName = (typeof ROW_NAMES)[number];

export interface Setup {
  /** The arguments for Node.js that run Concord's compiled command line. */
  readonly program: readonly string[];
  readonly redis: RedisProgram;
  /** An empty folder for the servers' data. */
  readonly folder: string;
  readonly rows: readonly RowName[];
  readonly rounds: number;
  /** The keys of the table and of the sustained load. */
  readonly keys: number;
  /** The numbers of keys at which memory and disk are measured, ascending. */
  readonly sizes: readonly number[];
  /** The duration of the sustained load. */
  readonly seconds: number;
}

/** Samples a process's memory, file descriptors and data file size. */
import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import type { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";

export interface Sample {
  /** Anonymous memory: the heap and the buffers, without the mapped file. */
  readonly memoryBytes: number;
  /** These two are measured after a full collection. */
  readonly heapBytes: number;
  readonly bufferBytes: number;
  readonly descriptors: number;
  readonly fileBytes: number;
}

export type Measure = keyof Sample;

/** The wrapper command for a node that is sampled. */
export const SAMPLED = ["env", "NODE_OPTIONS=--expose-gc --import=./test/torture/collected-memory.mjs"];

/** Reads /proc, so it requires Linux. */
export async function sampleOf(node: NodeProcess): Promise<Sample> {
  const { pid, lines, options } = node;
  const [status, { length: descriptors }, { size: fileBytes }] = await Promise.all([
    readFile(`/proc/${pid}/status`, "utf8"),
    readdir(`/proc/${pid}/fd`),
    stat(join(options.folder!, "data.mdb")),
  ]);
  const memoryBytes = 1024 * Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1]);
  process.kill(pid, "SIGUSR2");
  const line = await waitFor("a collection", () => lines.find((one) => one.startsWith("collected ")), { nodes: [node] });
  lines.splice(lines.indexOf(line), 1);
  const [, heapBytes = NaN, bufferBytes = NaN] = line.split(" ").map(Number);
  return { memoryBytes, heapBytes, bufferBytes, descriptors, fileBytes };
}

/** The maximum in each of `count` equal periods. */
export function peaksOf(samples: readonly Sample[], measure: Measure, count: number): number[] {
  const length = samples.length / count;
  const periods = Array.from({ length: count }, (_, at) => samples.slice(Math.floor(at * length), Math.ceil((at + 1) * length)));
  return periods.map((period) => Math.max(...period.map((sample) => sample[measure])));
}

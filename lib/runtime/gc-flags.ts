/**
 * Makes V8 collect less often beside large values. By default it runs a full collection, of about 45 ms, for each 64 MB of new buffers,
 * which was over half of the cost of a large write. Only a node that owns its process calls this.
 */
import { setFlagsFromString } from "node:v8";
import { MEMORY_BYTES } from "./memory.ts";

/** These flags are no stable interface. Measure a new version (`npm run bench -- patterns --match=SET`) before you add it. */
const MEASURED_VERSIONS = ["14.6"];

/** Each flag trades memory for time, so it applies from some size of the heap on. That is about half of the container. */
const FLAGS = [
  // Buffers count towards the limit of the heap, in place of their own 64 MB. It costs 20 to 70 MB.
  { flag: "--external-memory-accounted-in-global-limit", fromBytes: 500_000_000 },
  // More garbage may collect between two collections. They cost up to 150 MB more.
  { flag: "--external-memory-max-growing-factor=3", fromBytes: 1_000_000_000 },
  { flag: "--heap-growing-percent=200", fromBytes: 1_000_000_000 },
];

export interface GcSetting {
  readonly v8Version: string;
  readonly memoryBytes: number;
  /** The options of Node.js. It refuses these flags in NODE_OPTIONS. */
  readonly given: readonly string[];
}

export function gcFlagsFor({ v8Version, memoryBytes, given }: GcSetting): string[] {
  if (!MEASURED_VERSIONS.some((version) => v8Version.startsWith(`${version}.`))) return [];
  const taken = new Set(given.map(nameOf));
  return FLAGS.filter(({ flag, fromBytes }) => memoryBytes >= fromBytes && !taken.has(nameOf(flag))).map(({ flag }) => flag);
}

export function setGcFlags(): void {
  const setting = { v8Version: process.versions.v8, memoryBytes: MEMORY_BYTES, given: process.execArgv };
  for (const flag of gcFlagsFor(setting)) setFlagsFromString(flag);
}

/** V8 takes `--no-a-b` and `--a_b=1` for the flag `a-b`. */
function nameOf(flag: string): string {
  return flag.replaceAll("_", "-").replace(/^--?(no-?)?|=.*$/g, "");
}

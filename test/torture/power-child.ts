/**
 * Starts a node on each disk image and reports its contents as a line of JSON. This is a separate process because an image may crash it.
 */
import { createInterface } from "node:readline";
import { ConcordError } from "../../lib/core/errors.ts";
import { startNode } from "../../lib/server/serve.ts";

export interface ImageTask {
  readonly folder: string;
  readonly keys: readonly string[];
}

export interface ImageReport {
  /** The startup error, if any. */
  readonly refused: string | undefined;
  /** Logged warnings and errors. */
  readonly warnings: readonly string[];
  /** In the order of the task's keys; null for a missing key. */
  readonly values: readonly (string | null)[];
}

for await (const line of createInterface({ input: process.stdin })) {
  process.stdout.write(`${JSON.stringify(await check(JSON.parse(line) as ImageTask))}\n`);
}
process.exit(0);

async function check({ folder, keys }: ImageTask): Promise<ImageReport> {
  const warnings: string[] = [];
  const log = { write: (level: string, text: string) => void (/warn|error/.test(level) && warnings.push(text)) };
  try {
    const node = await startNode({ port: 0, name: "node", folder, peers: [], log, createTicker: () => ({ stop: () => undefined }) });
    const values = keys.map((key) => {
      const value = node.kv.get(key);
      return value === undefined ? null : (JSON.parse(Buffer.from(value.value).toString("utf8")) as string);
    });
    await node.stop();
    return { refused: undefined, warnings, values };
  } catch (error) {
    if (!(error instanceof ConcordError)) throw error;
    return { refused: `${error.code}: ${error.message}`, warnings, values: [] };
  }
}

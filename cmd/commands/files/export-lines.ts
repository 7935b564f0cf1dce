/**
 * The lines of GET /v1/export from the first to the last, whatever the nodes do meanwhile: when one stops, the export goes on behind the last whole line, there when it is
 * back, or at another one. So it does when whoever takes the lines has rested, as a pager does, for so long that the node has closed the connection.
 */
import type { Client } from "../../../lib/client/sdk/client.ts";
import { ClientError } from "../../../lib/client/sdk/error.ts";
import { EXIT, Failure } from "../../cli/exit.ts";

export interface LineOptions {
  readonly prefix: string;
  /** Why it waits for a node. */
  readonly onWait: (why: string) => void;
}

export interface ExportedLines {
  /** Whole ones, with their ends. */
  readonly bytes: Buffer;
  readonly count: number;
}

const NEW_LINE = 0x0a;

/** A node that is started again is back in a few seconds. */
const PATIENCE_MS = 30_000;
const PAUSE_MS = 500;

export async function* exportedLines(client: Client, { prefix, onWait }: LineOptions): AsyncGenerator<ExportedLines> {
  const path = `/v1/export?prefix=${encodeURIComponent(prefix)}`;
  let last: string | undefined;
  let brokenMs: number | undefined;
  for (;;) {
    let hasCome = false;
    try {
      const after = last === undefined ? "" : `&after=${Buffer.from(last, "utf8").toString("base64url")}`;
      for await (const lines of wholeLines(client.stream(path + after))) {
        last = keyOfLast(lines.bytes);
        hasCome = true;
        yield lines;
      }
      return;
    } catch (error) {
      const cause = error instanceof Error ? error.cause : undefined;
      if (cause instanceof ClientError && cause.code === "no-such-route")
        throw new Failure(EXIT.refused, `${client.node} gives no exports: it is of an older release`);
      const isRefusal = cause instanceof ClientError && cause.status !== undefined && cause.status < 500;
      if (isRefusal || last === undefined) throw error;
      brokenMs = hasCome ? undefined : (brokenMs ?? performance.now());
      // A connection that broke and no more: nobody has to hear of it.
      if (brokenMs === undefined) continue;
      if (performance.now() - brokenMs > PATIENCE_MS) throw error;
      onWait(error instanceof Error ? error.message : String(error));
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }
}

async function* wholeLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<ExportedLines> {
  let begun: Uint8Array[] = [];
  for await (const chunk of chunks) {
    const end = chunk.lastIndexOf(NEW_LINE) + 1;
    if (end === 0) {
      begun.push(chunk);
      continue;
    }
    const bytes = Buffer.concat([...begun, chunk.subarray(0, end)]);
    begun = end === chunk.length ? [] : [chunk.subarray(end)];
    let count = 0;
    for (let at = bytes.indexOf(NEW_LINE); at >= 0; at = bytes.indexOf(NEW_LINE, at + 1)) count++;
    yield { bytes, count };
  }
}

function keyOfLast(lines: Buffer): string {
  const from = lines.lastIndexOf(NEW_LINE, lines.length - 2) + 1;
  const [, quoted = '""'] = /^\{"key":("(?:[^"\\]|\\.)*")/.exec(lines.toString("utf8", from)) ?? [];
  return JSON.parse(quoted) as string;
}

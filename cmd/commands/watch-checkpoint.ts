/** `concord watch --checkpoint`: the events of a watch that resumes from a file, in the form of a plain watch's. */
import { readFileSync } from "node:fs";
import type { Client, WatchEvent } from "../../lib/client/sdk/client.ts";
import type { KeyEvent, TextOrBytes, WatchState } from "../../lib/client/sdk/connect.ts";
import { ClientError } from "../../lib/client/sdk/error.ts";
import { textOfType } from "../../lib/core/json/text.ts";
import { replaceFile } from "../../lib/storage/atomic-file.ts";
import { usageFailure } from "../cli/exit.ts";

export interface PrintedEvent {
  readonly kind: WatchEvent["kind"] | "caught-up";
  readonly id?: string | undefined;
  /** Its data as JSON. */
  readonly text: string;
}

/** A checkpoint is saved only when the caller has taken the events before it. Throws Failure. */
export async function* resumed(
  client: Client,
  prefix: string,
  file: string,
  onBreak: (why: ClientError) => void,
): AsyncGenerator<PrintedEvent> {
  const onState = (state: WatchState): void => {
    if (state === "reconnecting") onBreak(new ClientError("unreachable", "the connection was lost"));
  };
  const since = withFile(file, () => readCheckpoint(file));
  try {
    for await (const event of client.store.watch<TextOrBytes>({ prefix, initial: true, since, onState })) {
      if (event.kind === "checkpoint") withFile(file, () => replaceFile(file, `${event.checkpoint}\n`, { flush: true }));
      else yield { kind: event.kind, text: dataOf(event) };
    }
  } catch (error) {
    if (!(error instanceof ClientError && error.field === "since")) throw error;
    throw usageFailure(`${file}: ${error.detail}. Use the --prefix and --database of its last run, or delete the file to start again`);
  }
}

function readCheckpoint(file: string): string | undefined {
  try {
    return readFileSync(file, "utf8").trim() || undefined;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

function withFile<T>(file: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw usageFailure(`--checkpoint=${file} cannot be used (${(error as Error).message}); name a file in a folder that you may write`);
  }
}

function dataOf(event: KeyEvent<TextOrBytes>): string {
  if (event.kind !== "put") return JSON.stringify("key" in event ? { key: event.key, token: event.token } : {});
  const { key, token, type, value, contentType, siblings } = event;
  const about = { key, token, type, siblings: siblings > 1 ? siblings : undefined, bytes: Buffer.byteLength(value) };
  if (typeof value === "string") return `${JSON.stringify(about).slice(0, -1)},"value":${value}}`;
  const text = textOfType(contentType, value);
  const content = text === undefined ? { value: Buffer.from(value).toString("base64"), encoding: "base64" } : { value: text };
  return JSON.stringify({ ...about, ...content, contentType });
}

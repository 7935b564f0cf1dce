/**
 * Runs typed command lines, and formats replies as redis-cli does: `(integer) 1`, `"text"`, `1) "a"`.
 *
 * The formatter works on the encoded reply, so the output is the same for a node in this process and for a remote one.
 */
import { isUtf8 } from "node:buffer";
import { THIS_PROCESS } from "../../core/interface/requester.ts";
import { COMMANDS } from "./commands.ts";
import { splitWords } from "./split-words.ts";
import { encodeReplies, CommandError, toCommandError } from "./reply.ts";
import type { CommandRunner } from "./runner.ts";

/** The names of all commands, in lower case and sorted. */
export const COMMAND_NAMES: readonly string[] = [...COMMANDS.keys()].map((name) => name.toLowerCase()).sort();

/** Splits a line into words, which may be quoted. Returns undefined if a quote is not closed. */
export function wordsOf(line: string): readonly Buffer[] | undefined {
  return splitWords(Buffer.from(line, "utf8").toString("latin1"));
}

/** Runs a command line and resolves with the formatted reply. */
export async function runCommandLine(runner: Pick<CommandRunner, "run">, line: string): Promise<string> {
  const [name, ...args] = wordsOf(line) ?? [];
  if (name === undefined) return formatReply(new CommandError("ERR unbalanced quotes"));
  try {
    return formatReply(await runner.run(name.toString("utf8"), args, THIS_PROCESS));
  } catch (error) {
    const commandError = toCommandError(error);
    if (commandError === undefined) throw error;
    return formatReply(commandError);
  }
}

function formatReply(reply: Parameters<typeof encodeReplies>[0][number]): string {
  return formatEncodedReply(encodeReplies([reply], 2))!.text;
}

export interface FormattedReply {
  readonly text: string;
  /** The offset of the next reply. */
  readonly end: number;
}

/** Formats the RESP2 reply at offset `at`. Returns undefined if the reply is incomplete. */
export function formatEncodedReply(bytes: Buffer, at = 0): FormattedReply | undefined {
  const lineEnd = bytes.indexOf("\r\n", at, "latin1");
  if (lineEnd < 0) return undefined;
  const sign = String.fromCharCode(bytes[at]!);
  const rest = bytes.toString("utf8", at + 1, lineEnd);
  const end = lineEnd + 2;
  if (sign === "+") return { text: rest, end };
  if (sign === "-") return { text: `Error: ${rest.replace(/^ERR /, "")}`, end };
  if (sign === ":") return { text: `(integer) ${rest}`, end };
  const length = Number(rest);
  if (length < 0) return { text: "(nil)", end };
  if (sign === "*") return formatList(bytes, end, length);
  const after = end + length;
  return after + 2 > bytes.length ? undefined : { text: quoted(bytes.subarray(end, after)), end: after + 2 };
}

function formatList(bytes: Buffer, start: number, length: number): FormattedReply | undefined {
  const lines: string[] = [];
  let end = start;
  for (let i = 1; i <= length; i++) {
    const one = formatEncodedReply(bytes, end);
    if (one === undefined) return undefined;
    const head = `${String(i).padStart(String(length).length)}) `;
    lines.push(head + one.text.replaceAll("\n", `\n${" ".repeat(head.length)}`));
    end = one.end;
  }
  return { text: length === 0 ? "(empty array)" : lines.join("\n"), end };
}

/** Quotes a value so that it can be typed back in. Bytes that are not UTF-8 appear as `\xff`. */
function quoted(bytes: Buffer): string {
  if (isUtf8(bytes)) return JSON.stringify(bytes.toString("utf8"));
  const text = JSON.stringify(bytes.toString("latin1"));
  return text.replace(/\\u00([0-9a-f]{2})|[\x7f-\xff]/g, (one, hex?: string) => `\\x${hex ?? one.charCodeAt(0).toString(16)}`);
}

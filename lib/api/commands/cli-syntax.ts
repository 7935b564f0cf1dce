/**
 * Commands as people type them, and answers as redis-cli shows them: `(integer) 1`, `"text"`, `1) "a"`.
 *
 * What is shown is made of the bytes of an answer, so that it is the same whether the node is in this process or elsewhere.
 */
import { isUtf8 } from "node:buffer";
import { COMMANDS } from "./commands.ts";
import { splitWords } from "../redis/reader.ts";
import { encodeReplies, Refused, refusedBy } from "./reply.ts";
import type { CommandRunner } from "./runner.ts";

/** In small letters. */
export const TYPED_NAMES: readonly string[] = [...COMMANDS.keys()].map((name) => name.toLowerCase()).sort();

/** The words of a line, which may be in quotes; undefined when a quote stays open. */
export function wordsOf(line: string): readonly Buffer[] | undefined {
  return splitWords(Buffer.from(line, "utf8").toString("latin1"));
}

/** Runs a line, and resolves with what is to be shown. */
export async function runTyped(runner: Pick<CommandRunner, "run">, line: string): Promise<string> {
  const [name, ...given] = wordsOf(line) ?? [];
  if (name === undefined) return shown(new Refused("ERR a quote stays open"));
  try {
    return shown(await runner.run(name.toString("utf8"), given));
  } catch (error) {
    const refused = refusedBy(error);
    if (refused === undefined) throw error;
    return shown(refused);
  }
}

function shown(reply: Parameters<typeof encodeReplies>[0][number]): string {
  return showAnswer(encodeReplies([reply], 2))!.text;
}

export interface ShownAnswer {
  readonly text: string;
  /** Where the next answer begins. */
  readonly end: number;
}

/** Undefined while a part of the answer is missing. `bytes`: as RESP2 writes them. */
export function showAnswer(bytes: Buffer, at = 0): ShownAnswer | undefined {
  const lineEnd = bytes.indexOf("\r\n", at, "latin1");
  if (lineEnd < 0) return undefined;
  const [sign, rest] = [String.fromCharCode(bytes[at]!), bytes.toString("utf8", at + 1, lineEnd)];
  const end = lineEnd + 2;
  if (sign === "+") return { text: rest, end };
  if (sign === "-") return { text: `Error: ${rest.replace(/^ERR /, "")}`, end };
  if (sign === ":") return { text: `(integer) ${rest}`, end };
  const length = Number(rest);
  if (length < 0) return { text: "(nil)", end };
  if (sign === "*") return showList(bytes, end, length);
  const after = end + length;
  return after + 2 > bytes.length ? undefined : { text: quoted(bytes.subarray(end, after)), end: after + 2 };
}

function showList(bytes: Buffer, start: number, length: number): ShownAnswer | undefined {
  const lines: string[] = [];
  let end = start;
  for (let i = 1; i <= length; i++) {
    const one = showAnswer(bytes, end);
    if (one === undefined) return undefined;
    const head = `${String(i).padStart(String(length).length)}) `;
    lines.push(head + one.text.replaceAll("\n", `\n${" ".repeat(head.length)}`));
    end = one.end;
  }
  return { text: length === 0 ? "(empty array)" : lines.join("\n"), end };
}

/** A string that can be typed again: bytes that are no text as `\xff`. */
function quoted(bytes: Buffer): string {
  if (isUtf8(bytes)) return JSON.stringify(bytes.toString("utf8"));
  const text = JSON.stringify(bytes.toString("latin1"));
  return text.replace(/\\u00([0-9a-f]{2})|[\x7f-\xff]/g, (one, hex?: string) => `\\x${hex ?? one.charCodeAt(0).toString(16)}`);
}

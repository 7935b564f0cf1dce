/**
 * Pairs of key and value in JSON: one a line, an array of them, or a page of a list; or arrays of two, as `Object.entries` makes them. And the members of one
 * object, whose names are the keys.
 */
import { elementsOf } from "../../core/json/json-parts.ts";
import { parsePair, validateJson } from "../../core/json/json.ts";
import type { Found, Text } from "./found.ts";
import { JsonSplitter, type Part } from "./json-splitter.ts";
import { linesOf } from "./lines.ts";

/** As an export writes it, and most programs do. */
const BEGIN = /^\{"key":("(?:[^"\\]|\\.)*"),/;

/** A pair on one line is not gone through: the node does so. */
export function foundInLine(text: string, line: number): Found {
  const [begin, quoted = '""'] = BEGIN.exec(text) ?? [];
  if (begin === undefined) return foundInPair(text, line);
  const key = quoted.includes("\\") ? keyIn(quoted) : quoted.slice(1, -1);
  return key === undefined ? foundInPair(text, line) : { line, key, rest: text.slice(begin.length) };
}

function keyIn(quoted: string): string | undefined {
  try {
    return JSON.parse(quoted) as string;
  } catch {
    return undefined;
  }
}

/** A pair as people and programs write them, in several lines and in any order. */
function foundInPair(text: string, line: number): Found {
  const others: string[] = [];
  const parsed = parsePair(text, { onMember: (_, name, member) => others.push(`,${JSON.stringify(name)}:${member}`) });
  if (parsed.ok) return { line, key: parsed.key, rest: `"value":${parsed.valueText}${others.join("")}}` };
  return foundInTwo(text, line) ?? { line, why: parsed.problem };
}

/** `["key", value]`. */
function foundInTwo(text: string, line: number): Found | undefined {
  const checked = text.startsWith("[") ? validateJson(text) : undefined;
  const [key = "", value, ...more] = checked?.ok === true ? (elementsOf(checked.text) ?? []) : [];
  if (!key.startsWith('"') || value === undefined || more.length > 0) return undefined;
  return { line, key: JSON.parse(key) as string, rest: `"value":${value}}` };
}

export async function* readPairLines(text: Text): AsyncGenerator<readonly Found[]> {
  for await (const { from, lines } of linesOf(text)) {
    yield lines.flatMap((one, i) => (one.trim() === "" ? [] : [foundInLine(i === 0 && from === 1 ? one.replace(/^\ufeff/, "") : one, from + i)])); // prettier-ignore
  }
}

/** `opened`: the paths of arrays and objects that are gone into (json-splitter.ts). */
export async function* readParts(
  text: Text,
  opened: ReadonlySet<string>,
  read: (part: Part) => readonly Found[],
): AsyncGenerator<readonly Found[]> {
  const splitter = new JsonSplitter((path) => opened.has(path));
  for await (const piece of text) yield splitter.push(piece).flatMap(read);
  yield splitter.end().flatMap(read);
}

/** `path`: of the array in which they are. */
export function readPairParts(text: Text, path: string | undefined): AsyncGenerator<readonly Found[]> {
  const opened = new Set(path === undefined ? [] : path === "" ? [""] : ["", path]);
  return readParts(text, opened, (part) => (path !== undefined && part.within !== path ? [] : [foundInPair(part.text, part.line)]));
}

/** Each member of the one object is a pair. */
export function readMembers(text: Text): AsyncGenerator<readonly Found[]> {
  return readParts(text, new Set([""]), ({ name: key = "", text: value, line }) => {
    const checked = validateJson(value);
    return [checked.ok ? { line, key, rest: `"value":${checked.text}}` } : { line, key, why: checked.problem }];
  });
}

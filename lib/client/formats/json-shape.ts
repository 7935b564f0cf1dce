/**
 * Finds the outline of a JSON file, from which its format is detected. It reads as far as it has to instead of using a fixed-size sample,
 * so a large file has the same outline as a small one. Syntax errors are left for the reader to report.
 */
import { JsonSplitter, splitRecords, type Members, type Part, type ShouldSplit } from "./json-splitter.ts";
import { isBlank, linesOf } from "./lines.ts";
import { FormatError, type Text } from "./records.ts";
import { tryParse } from "./values.ts";

export interface JsonShape {
  /** `sequence`: several top-level values, as in JSON Lines. */
  readonly kind: "array" | "object" | "sequence";
  /** The members of the first object. A list is cut down to its first element. */
  readonly members: Members;
  /** The text of an array's first element. */
  readonly firstElement: string | undefined;
  /** The first line is a complete object, as in JSON Lines. */
  readonly isOneLine: boolean;
}

/** More members than any wrapper has. */
const MEMBERS_MAX = 1_000;

/** Undefined if the text is not JSON. `sample`: the start of the text. */
export async function shapeOf(text: () => Text, sample: string): Promise<JsonShape | undefined> {
  if (/^\s*\{/.test(sample)) return { ...(await shapeOfObject(text())), firstElement: undefined, isOneLine: await isOneLine(text()) };
  // `[section]` starts an INI file.
  if (!/^\s*\[\s*(?:$|[[{"\]\d-]|true|false|null)/.test(sample)) return undefined;
  let firstElement: string | undefined;
  await scan(text(), splitRecords, (part) => {
    firstElement = part.text;
    return true;
  });
  return { kind: "array", members: looseMembersOf(firstElement ?? ""), firstElement, isOneLine: false };
}

async function shapeOfObject(text: Text): Promise<Pick<JsonShape, "kind" | "members">> {
  const members = new Map<string, string>();
  const set = (name: string, json: string): void => {
    if (members.size < MEMBERS_MAX) members.set(name, json);
  };
  let objects = 0;
  let hasMore = false;
  const shouldSplit: ShouldSplit = ({ depth, isArray, name }) => {
    if (depth === 0) return ++objects === 1;
    if (isArray && depth === 1) set(name!, "[]");
    return isArray && depth === 1;
  };
  await scan(text, shouldSplit, ({ parent, name, text: json }) => {
    if (parent === undefined) hasMore = true;
    else if (name !== undefined) set(name, json);
    else if (members.get(parent.name!) === "[]") set(parent.name!, `[${json}]`);
    return hasMore;
  });
  return { kind: hasMore || objects > 1 ? "sequence" : "object", members };
}

async function isOneLine(text: Text): Promise<boolean> {
  try {
    for await (const { lines } of linesOf(text)) {
      const first = lines.find((line) => !isBlank(line));
      // Only the brackets count: a first line with an invalid value is still a line.
      if (first !== undefined) return splitText(first, () => false).length > 0;
    }
  } catch (error) {
    // A minified file may be one line of any length.
    if (!(error instanceof FormatError)) throw error;
  }
  return false;
}

/** Whether any record in the file has all of these members. */
export async function someRecordHas(text: Text, ...names: readonly string[]): Promise<boolean> {
  let isFound = false;
  await scan(text, splitRecords, ({ text: json }) => {
    isFound = names.every((name) => json.includes(`"${name}"`) && looseMembersOf(json).has(name));
    return isFound;
  });
  return isFound;
}

/** Passes parts to `visit` until it returns true, the text ends, or the JSON is invalid. */
async function scan(text: Text, shouldSplit: ShouldSplit, visit: (part: Part) => boolean): Promise<void> {
  let isDone = false;
  const splitter = new JsonSplitter(
    (container) => !isDone && shouldSplit(container),
    (part) => {
      isDone ||= visit(part);
    },
  );
  try {
    for await (const chunk of text) {
      splitter.push(chunk);
      if (isDone) return;
    }
    splitter.end();
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
  }
}

/** The parts up to the first syntax error. */
function splitText(json: string, shouldSplit: ShouldSplit): Part[] {
  const parts: Part[] = [];
  try {
    new JsonSplitter(shouldSplit, (part) => parts.push(part)).push(json);
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
  }
  return parts;
}

/** Tolerates invalid values, so that one bad record does not change the detected format. */
function looseMembersOf(json: string): Members {
  const parts = splitText(json, ({ depth }) => depth === 0);
  return new Map(parts.flatMap(({ name, text }) => (name === undefined ? [] : [[name, text] as const])));
}

export function has(members: Members, ...names: readonly string[]): boolean {
  return names.every((name) => members.has(name));
}

export function hasOnly(members: Members, names: readonly string[]): boolean {
  return [...members.keys()].every((name) => names.includes(name));
}

export function hasString(members: Members, name: string): boolean {
  return typeof tryParse(members.get(name)) === "string";
}

/** Whether a member is a list that is empty or starts with an object that has the member `name`. */
export function isListOf(members: Members, list: string, name: string): boolean {
  const json = members.get(list) ?? "";
  return json === "[]" || (json.startsWith("[") && looseMembersOf(json.slice(1, -1)).has(name));
}

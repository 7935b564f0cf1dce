/** What the beginning of a file shows: which JSON it is, if it is any, and which members its first object has. */
import { JsonSplitter, WHOLE, type Part } from "./json-splitter.ts";
import { FormProblem } from "./found.ts";

export interface Head {
  /** Without the mark that may stand before it. */
  readonly text: string;
  /** There is nothing behind it. */
  readonly isWhole: boolean;
  readonly json: JsonShape | undefined;
}

export interface JsonShape {
  /** `values`: one after the other. */
  readonly kind: "array" | "object" | "values";
  /** Of the object, or of the first one in an array or of several values. */
  readonly members: ReadonlyMap<string, unknown>;
  /** The first element or value itself, where it has come to its end. */
  readonly first: unknown;
  /** Each value stands on a line of its own. */
  readonly isLines: boolean;
}

export function createHead(given: string, isWhole: boolean): Head {
  const text = given.replace(/^\ufeff/, "");
  return { text, isWhole, json: shapeOf(text, isWhole) };
}

function shapeOf(text: string, isWhole: boolean): JsonShape | undefined {
  // A name in brackets begins a file of settings.
  const begin = /^\s*(?:(\{)|(\[)\s*(?:$|[[{"\]\d-]|true|false|null))/.exec(text)?.slice(1).find((found) => found !== undefined); // prettier-ignore
  if (begin === undefined) return undefined;
  const values = look(text, () => false);
  const [value] = values.parts;
  const isLines = value !== undefined && isJson(text.trimStart().split("\n", 1)[0]!);
  const isAlone = values.parts.length === 1 && values.unfinished === undefined && isWhole;
  if (begin === "{" && value !== undefined && !isAlone) return { kind: "values", ...firstOf(value.text), isLines };
  const inside = look(text, (path) => path === "");
  if (begin === "{") return { kind: "object", members: membersIn(inside), first: undefined, isLines };
  const element = inside.parts[0]?.text ?? inside.unfinished?.text ?? "";
  return { kind: "array", ...firstOf(element), isLines: false };
}

interface Looked {
  readonly parts: readonly Part[];
  readonly unfinished: Omit<Part, "line"> | undefined;
}

/** As far as it can be read: what is wrong with it is told when it is read in earnest. */
function look(text: string, isOpened: (path: string) => boolean): Looked {
  const splitter = new JsonSplitter(isOpened);
  try {
    return { parts: splitter.push(text), unfinished: splitter.unfinished };
  } catch (error) {
    if (error instanceof FormProblem) return { parts: [], unfinished: undefined };
    throw error;
  }
}

function firstOf(text: string): Pick<JsonShape, "members" | "first"> {
  return { first: valueOf(text), members: membersIn(look(text, (path) => path === "")) };
}

function membersIn({ parts, unfinished }: Looked): ReadonlyMap<string, unknown> {
  const all = unfinished === undefined ? parts : [...parts, unfinished];
  return new Map(all.flatMap(({ within, name, text }) => (within === WHOLE || name === undefined ? [] : [[name, valueOf(text)]])));
}

function isJson(text: string): boolean {
  return valueOf(text) !== undefined;
}

function valueOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

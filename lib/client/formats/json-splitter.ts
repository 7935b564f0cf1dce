/**
 * Splits streamed JSON into parts: array elements, object members, or consecutive top-level values. Memory is bounded by the largest part,
 * and each part keeps its exact text and line number. The splitter checks the structure around the parts; the caller validates each part.
 */
import { membersOf } from "../../core/json/json-parts.ts";
import { validateJson } from "../../core/json/json.ts";
import { FormatError, RECORD_CHARS_MAX, recordTooLong, type Parsed, type Text } from "./records.ts";
import { tryParse } from "./values.ts";

/** An array or an object. */
export interface Container {
  readonly isArray: boolean;
  /** 0 at the top level. */
  readonly depth: number;
  /** Set when it is a member of an object. */
  readonly name: string | undefined;
}

export interface Part {
  /** Undefined for a top-level value. */
  readonly parent: Container | undefined;
  /** Set for a member of an object. */
  readonly name: string | undefined;
  readonly text: string;
  /** Where it starts, from 1. */
  readonly line: number;
}

/** Whether to split a container further. Otherwise it becomes one part. */
export type ShouldSplit = (container: Container) => boolean;

const NEW_LINE = 0x0a;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const SPACE = /\s/;
const LITERAL_END = /[\s,\]}:]/;

export class JsonSplitter {
  readonly #shouldSplit: ShouldSplit;
  readonly #onPart: (part: Part) => void;
  readonly #stack: Container[] = [];
  #expected: "name" | "colon" | "value" | "comma" = "value";
  #name: string | undefined;
  #line = 1;
  /** The text of the current part from earlier chunks; undefined between parts. */
  #pending: string | undefined;
  #pendingLine = 0;
  #depth = 0;
  #inString = false;
  #isEscaped = false;
  /** A number or a word, which only the next character ends. */
  #isLiteral = false;

  constructor(shouldSplit: ShouldSplit, onPart: (part: Part) => void) {
    this.#shouldSplit = shouldSplit;
    this.#onPart = onPart;
  }

  /** Throws FormatError. */
  push(text: string): void {
    for (let at = 0; at < text.length;) at = this.#pending === undefined ? this.#readStructure(text, at) : this.#readPart(text, at);
  }

  /** Throws FormatError if the JSON is truncated. */
  end(): void {
    if (this.#pending !== undefined && this.#isLiteral) this.#finishPart("");
    if (this.#pending === undefined && this.#stack.length === 0) return;
    const start = this.#pending === undefined ? "" : `; the unfinished value starts on line ${this.#pendingLine}`;
    throw new FormatError(`the file ends in the middle of its JSON, on line ${this.#line}${start}`);
  }

  #readStructure(text: string, at: number): number {
    const char = text[at]!;
    const parent = this.#stack.at(-1);
    if (SPACE.test(char)) this.#line += char === "\n" ? 1 : 0;
    else if (parent !== undefined && (char === "]" || char === "}")) this.#close(parent, char);
    else if (this.#expected === "comma" && char === ",") this.#expected = parent!.isArray ? "value" : "name";
    else if (this.#expected === "colon" && char === ":") this.#expected = "value";
    else if (this.#expected === "name" ? char === '"' : this.#expected === "value" && !",:}]".includes(char)) return this.#open(text, at);
    else throw this.#unexpected(char);
    return at + 1;
  }

  #open(text: string, at: number): number {
    const char = text[at]!;
    if (char === "{" || char === "[") {
      const container = { isArray: char === "[", depth: this.#stack.length, name: this.#memberName() };
      if (this.#shouldSplit(container)) {
        this.#stack.push(container);
        this.#expected = container.isArray ? "value" : "name";
        return at + 1;
      }
    }
    this.#pending = "";
    this.#pendingLine = this.#line;
    this.#depth = 0;
    this.#isLiteral = !'"{['.includes(char);
    return this.#readPart(text, at);
  }

  /** A trailing comma loses nothing and is tolerated. A name without a value is not. */
  #close(parent: Container, char: string): void {
    const lacksValue = !parent.isArray && (this.#expected === "colon" || this.#expected === "value");
    if (parent.isArray !== (char === "]") || lacksValue) throw this.#unexpected(char);
    this.#stack.pop();
    this.#expected = this.#stack.length === 0 ? "value" : "comma";
  }

  #readPart(text: string, from: number): number {
    const end = this.#findEnd(text, from);
    if (this.#pending!.length + (end ?? text.length) - from > RECORD_CHARS_MAX) throw recordTooLong(this.#pendingLine);
    if (end === undefined) this.#pending += text.slice(from);
    else this.#finishPart(text.slice(from, end));
    return end ?? text.length;
  }

  /** Undefined if the part continues in the next chunk. */
  #findEnd(text: string, from: number): number | undefined {
    for (let at = from; at < text.length; at++) {
      if (this.#isLiteral) {
        if (LITERAL_END.test(text[at]!)) return at;
        continue;
      }
      const code = text.charCodeAt(at);
      if (code === NEW_LINE) this.#line++;
      if (this.#isEscaped) this.#isEscaped = false;
      else if (code === QUOTE) {
        this.#inString = !this.#inString;
        if (!this.#inString && this.#depth === 0) return at + 1;
      } else if (this.#inString) this.#isEscaped = code === BACKSLASH;
      else if (code === OPEN_OBJECT || code === OPEN_ARRAY) this.#depth++;
      else if ((code === CLOSE_OBJECT || code === CLOSE_ARRAY) && --this.#depth === 0) return at + 1;
    }
    return undefined;
  }

  #finishPart(rest: string): void {
    const text = this.#pending + rest;
    this.#pending = undefined;
    if (this.#expected === "name") {
      this.#name = tryParse(text) as string | undefined;
      if (this.#name === undefined)
        throw new FormatError(`invalid JSON on line ${this.#pendingLine}: bad member name ${text.slice(0, 60)}`);
      this.#expected = "colon";
      return;
    }
    const parent = this.#stack.at(-1);
    this.#expected = parent === undefined ? "value" : "comma";
    this.#onPart({ parent, name: this.#memberName(), text, line: this.#pendingLine });
  }

  #memberName(): string | undefined {
    return this.#stack.at(-1)?.isArray === false ? this.#name : undefined;
  }

  #unexpected(char: string): FormatError {
    return new FormatError(`invalid JSON on line ${this.#line}: unexpected ${JSON.stringify(char)}`);
  }
}

/** Parses each part with `read`, which returns undefined for a part that holds no record. */
export async function* readParts(
  text: Text,
  shouldSplit: ShouldSplit,
  read: (part: Part) => Parsed | undefined,
): AsyncGenerator<readonly Parsed[]> {
  const batch: Parsed[] = [];
  const splitter = new JsonSplitter(shouldSplit, (part) => {
    const parsed = read(part);
    if (parsed !== undefined) batch.push(parsed);
  });
  for await (const chunk of text) {
    splitter.push(chunk);
    yield batch.splice(0);
  }
  splitter.end();
  yield batch;
}

/** The parts are records, whether they are in an array or follow each other. */
export const splitRecords: ShouldSplit = ({ depth, isArray }) => depth === 0 && isArray;

/** Splits a wrapper such as `{"count":2,"kvs":[…]}` into the records in its lists and its other members. */
export function splitWrapper(...lists: readonly string[]): ShouldSplit {
  return ({ depth, isArray, name }) => depth === 0 || (depth === 1 && isArray && name !== undefined && lists.includes(name));
}

/** The members of an object, as JSON text. */
export type Members = ReadonlyMap<string, string>;

/** Rejects a part that is not a valid JSON object. */
export function readObject({ text, line }: Part, read: (members: Members) => Parsed | undefined): Parsed | undefined {
  const checked = validateJson(text);
  if (!checked.ok) return { line, why: checked.problem };
  const members = membersOf(checked.text);
  return members === undefined ? { line, why: "expected an object" } : read(members);
}

/** Rejects a wrapper's member unless it is known to hold no data. */
export function checkMetadata({ name, line }: Part, known: readonly string[]): Parsed | undefined {
  return known.includes(name!) ? undefined : { line, why: `unexpected member ${JSON.stringify(name!.slice(0, 60))} outside the records` };
}

/**
 * Cuts JSON into its parts while it arrives: the elements of an array, the members of an object, or values that follow one another. So a file of any size takes
 * the memory of its largest part, and each part keeps its text and knows its line.
 *
 * Which arrays and objects are opened and which are parts themselves is said by their paths: "" is the whole, ".kvs" the member kvs of it, and "[]" stands for
 * an element. What a part holds is checked by whoever takes it.
 */
import { FormProblem } from "./found.ts";

export interface Part {
  /** Of the array or object that it is in. */
  readonly within: string;
  /** Of a member of an object. */
  readonly name: string | undefined;
  readonly text: string;
  /** Where it begins, from 1. */
  readonly line: number;
}

/** Of a part that is in nothing: the whole, or one of several values that follow one another. */
export const WHOLE = "-";

/** A value that a node takes, with the most escapes, and what no part is. */
const PART_CHARS_MAX = 64 * 1024 * 1024;

interface Frame {
  readonly path: string;
  readonly isObject: boolean;
}

type Wanted = "name" | "colon" | "value" | "comma";

const SPACE = /\s/;

export class JsonSplitter {
  readonly #isOpened: (path: string) => boolean;
  readonly #frames: Frame[] = [];
  #wanted: Wanted = "value";
  #name: string | undefined;
  #line = 1;
  /** The part that has begun, as far as it came before this piece of text. */
  #begun = "";
  #begunLine = 0;
  #depth = 0;
  #inString = false;
  #isEscaped = false;
  /** A number or a word, which nothing but what follows it ends. */
  #isBare = false;
  #isOpen = false;

  constructor(isOpened: (path: string) => boolean) {
    this.#isOpened = isOpened;
  }

  /** The parts that end in this piece of the text. Throws FormProblem. */
  push(text: string): Part[] {
    const parts: Part[] = [];
    let at = 0;
    while (at < text.length) at = this.#isOpen ? this.#takeMore(text, at, parts) : this.#begin(text, at, parts);
    return parts;
  }

  /** The part that is under way: of what it is, and what came of it. */
  get unfinished(): Omit<Part, "line"> | undefined {
    if (!this.#isOpen || this.#wanted === "name") return undefined;
    const frame = this.#frames.at(-1);
    return { within: frame?.path ?? WHOLE, name: frame?.isObject === true ? this.#name : undefined, text: this.#begun };
  }

  /** What ends with the text. Throws FormProblem when something is missing. */
  end(): Part[] {
    const parts: Part[] = [];
    if (this.#isOpen && this.#isBare) this.#finish("", parts);
    if (!this.#isOpen && this.#frames.length === 0) return parts;
    throw new FormProblem(`the file ends in the middle of its JSON, at line ${this.#line}`);
  }

  /** Outside of a part: between them, or at the beginning of one. */
  #begin(text: string, at: number, parts: Part[]): number {
    const char = text[at]!;
    if (SPACE.test(char) || char === "\ufeff") {
      if (char === "\n") this.#line++;
      return at + 1;
    }
    const frame = this.#frames.at(-1);
    if (frame !== undefined && (char === "]" || char === "}")) return this.#close(frame, char, at);
    if (this.#wanted === "comma" && char === "," && frame !== undefined) this.#wanted = frame.isObject ? "name" : "value";
    else if (this.#wanted === "colon" && char === ":") this.#wanted = "value";
    else if (this.#wanted === "name" ? char === '"' : this.#wanted === "value" && !/[,:}\]]/.test(char)) return this.#open(text, at, parts);
    else throw this.#unexpected(char);
    return at + 1;
  }

  #open(text: string, at: number, parts: Part[]): number {
    const char = text[at]!;
    const path = this.#pathOfValue();
    if (this.#wanted === "value" && (char === "{" || char === "[") && this.#isOpened(path)) {
      this.#frames.push({ path, isObject: char === "{" });
      this.#wanted = char === "{" ? "name" : "value";
      return at + 1;
    }
    this.#isOpen = true;
    this.#begun = "";
    this.#begunLine = this.#line;
    this.#depth = 0;
    this.#isBare = !/["{[]/.test(char);
    return this.#takeMore(text, at, parts);
  }

  /** Inside of a part: to its end, or to that of the text. */
  #takeMore(text: string, from: number, parts: Part[]): number {
    for (let at = from; at < text.length; at++) {
      const code = text.charCodeAt(at);
      if (code === NEW_LINE) this.#line++;
      if (this.#inString) {
        if (this.#isEscaped) this.#isEscaped = false;
        else if (code === BACKSLASH) this.#isEscaped = true;
        else if (code === QUOTE) {
          this.#inString = false;
          if (this.#depth === 0) return this.#finish(text.slice(from, at + 1), parts, at + 1);
        }
      } else if (this.#isBare) {
        if (!BARE_END.test(text[at]!)) continue;
        if (code === NEW_LINE) this.#line--;
        return this.#finish(text.slice(from, at), parts, at);
      } else if (code === QUOTE) this.#inString = true;
      else if (code === OPEN_OBJECT || code === OPEN_ARRAY) this.#depth++;
      else if ((code === CLOSE_OBJECT || code === CLOSE_ARRAY) && --this.#depth === 0)
        return this.#finish(text.slice(from, at + 1), parts, at + 1);
    }
    this.#begun += text.slice(from);
    if (this.#begun.length > PART_CHARS_MAX)
      throw new FormProblem(`what begins at line ${this.#begunLine} does not end: is there a quote or a bracket missing?`);
    return text.length;
  }

  #finish(rest: string, parts: Part[], end = 0): number {
    const text = this.#begun + rest;
    this.#isOpen = false;
    this.#begun = "";
    const frame = this.#frames.at(-1);
    if (this.#wanted === "name") {
      this.#name = nameIn(text);
      this.#wanted = "colon";
      return end;
    }
    parts.push({ within: frame?.path ?? WHOLE, name: frame?.isObject === true ? this.#name : undefined, text, line: this.#begunLine });
    this.#wanted = frame === undefined ? "value" : "comma";
    return end;
  }

  #close(frame: Frame, char: string, at: number): number {
    if (frame.isObject !== (char === "}") || this.#wanted === "colon") throw this.#unexpected(char);
    this.#frames.pop();
    this.#wanted = this.#frames.length === 0 ? "value" : "comma";
    return at + 1;
  }

  #pathOfValue(): string {
    const frame = this.#frames.at(-1);
    if (frame === undefined) return "";
    return frame.isObject ? `${frame.path}.${this.#name}` : `${frame.path}[]`;
  }

  #unexpected(char: string): FormProblem {
    return new FormProblem(`line ${this.#line} is not the JSON that it was so far: unexpected ${JSON.stringify(char)}`);
  }
}

const [NEW_LINE, QUOTE, BACKSLASH, OPEN_OBJECT, CLOSE_OBJECT, OPEN_ARRAY, CLOSE_ARRAY] = [0x0a, 0x22, 0x5c, 0x7b, 0x7d, 0x5b, 0x5d];
const BARE_END = /[\s,\]}:]/;

function nameIn(quoted: string): string {
  try {
    return JSON.parse(quoted) as string;
  } catch {
    return quoted.slice(1, -1);
  }
}

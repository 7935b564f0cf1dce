/**
 * Forms for people and spreadsheets: they hold keys with their values and not all that there is beside those. What had no place is counted by its kind, so that nobody
 * takes such a file for a whole one.
 */
import { parsePair } from "../../core/json/json.ts";
import { writeCell } from "./csv/rows.ts";

/** A line of an export, in parts. */
interface Entry {
  readonly key: string;
  /** JSON text. */
  readonly value: string;
  /** Of a text that is no JSON. */
  readonly contentType: string | undefined;
}

interface Writing {
  readonly prefix: string;
  /** No entry was written before. */
  isFirst: boolean;
  leaveOut(what: string, key: string): void;
}

export interface PeopleForm {
  readonly about: string;
  readonly begin: string;
  readonly end: string;
  /** Undefined when the form cannot have it, which it has said then. */
  write(entry: Entry, writing: Writing): string | undefined;
}

export const PEOPLE_FORMS: Readonly<Record<string, PeopleForm>> = {
  json: {
    about: "one JSON object, whose members are the keys",
    begin: "{\n",
    end: "\n}\n",
    write({ key, value, contentType }, writing) {
      if (contentType !== undefined) writing.leaveOut("media types", key);
      return `${writing.isFirst ? "" : ",\n"}${JSON.stringify(key)}: ${value}`;
    },
  },
  csv: {
    about: "a table with the columns key, value and type",
    // The mark by which spreadsheets see that it is UTF-8.
    begin: "\ufeffkey,value,type\r\n",
    end: "",
    write({ key, value, contentType }) {
      const isText = value.startsWith('"');
      const cell = writeCell(isText ? (JSON.parse(value) as string) : value, !isText);
      return `${writeCell(key)},${cell},${writeCell(contentType ?? (isText ? "text" : "json"))}\r\n`;
    },
  },
  env: {
    about: "variables, NAME=value; their names are what follows the --prefix",
    begin: "",
    end: "",
    write({ key, value, contentType }, writing) {
      const name = key.slice(writing.prefix.length);
      if (!/^[A-Za-z_]\w*$/.test(name)) {
        writing.leaveOut("keys that cannot be names of variables", key);
        return undefined;
      }
      if (contentType !== undefined) writing.leaveOut("media types", key);
      return `${name}=${variableOf(value)}\n`;
    },
  },
};

/** In quotes where a shell or a reader would take something out, or put something in. */
function variableOf(json: string): string {
  const text = json.startsWith('"') ? (JSON.parse(json) as string) : json;
  if (/^[\w./:@%+,-]*$/.test(text)) return text;
  if (!/['\n\r]/.test(text)) return `'${text}'`;
  return `"${text
    .replace(/["\\$`]/g, "\\$&")
    .replaceAll("\n", "\\n")
    .replaceAll("\r", "\\r")}"`;
}

/** What had no place: how often, and one of the keys. */
export type LeftOut = ReadonlyMap<string, { readonly times: number; readonly key: string }>;

export class PeopleWriter {
  readonly #form: PeopleForm;
  readonly #writing: Writing;
  readonly #leftOut = new Map<string, { times: number; readonly key: string }>();
  #keys = 0;

  constructor(form: PeopleForm, prefix: string) {
    this.#form = form;
    const leaveOut = (what: string, key: string): void => {
      const known = this.#leftOut.get(what) ?? { times: 0, key };
      known.times++;
      this.#leftOut.set(what, known);
    };
    this.#writing = { prefix, isFirst: true, leaveOut };
  }

  get keys(): number {
    return this.#keys;
  }

  get leftOut(): LeftOut {
    return this.#leftOut;
  }

  begin(): string {
    return this.#form.begin;
  }

  /** `line`: of GET /v1/export. */
  write(line: string): string {
    const members = new Map<string, string>();
    const parsed = parsePair(line, { onMember: (_, name, text) => members.set(name, text) });
    if (!parsed.ok) return "";
    const { key } = parsed;
    const type = members.get("contentType");
    const contentType = type === undefined ? undefined : (JSON.parse(type) as string);
    const isJson = contentType === undefined || contentType === "application/json";
    if (members.has("encoding") && !isJson) {
      this.#writing.leaveOut("values that are no text", key);
      return "";
    }
    for (const [name, what] of BESIDE) if (members.has(name)) this.#writing.leaveOut(what, key);
    // JSON with white space between its parts is carried as bytes.
    const value = members.has("encoding") ? jsonIn(parsed.valueText) : parsed.valueText;
    const written = this.#form.write({ key, value, contentType: isJson ? undefined : contentType }, this.#writing);
    if (written === undefined) return "";
    this.#writing.isFirst = false;
    this.#keys++;
    return written;
  }

  end(): string {
    return this.#form.end;
  }
}

const BESIDE: readonly (readonly [member: string, what: string])[] = [
  ["ttl", "times at which keys expire"],
  ["merge", "how values merge"],
  ["siblings", "other values of keys that hold several"],
];

function jsonIn(base64: string): string {
  const parsed = parsePair(`{"key":"","value":${Buffer.from(JSON.parse(base64) as string, "base64").toString("utf8")}}`);
  return parsed.ok ? parsed.valueText : "null";
}

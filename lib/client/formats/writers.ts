/** Export formats for people and other programs. They cannot hold everything that a key holds, so each loss is counted and reported. */
import { parsePair, validateJson } from "../../core/json/json.ts";
import { writeCell } from "./csv/rows.ts";

interface Entry {
  readonly key: string;
  /** JSON text. */
  readonly value: string;
  /** Undefined for JSON values. */
  readonly contentType: string | undefined;
}

interface WriteContext {
  readonly prefix: string;
  readonly isFirst: boolean;
  readonly warn: (message: string) => void;
}

export interface LossyFormat {
  readonly begin: string;
  readonly end: string;
  /** Returns "" after warning that the format cannot hold the entry. */
  write(entry: Entry, context: WriteContext): string;
}

const NO_MEDIA_TYPES = "media types were left out";

export const LOSSY_FORMATS: Readonly<Record<string, LossyFormat>> = {
  json: {
    begin: "{\n",
    end: "\n}\n",
    write({ key, value, contentType }, { isFirst, warn }) {
      if (contentType !== undefined) warn(NO_MEDIA_TYPES);
      return `${isFirst ? "" : ",\n"}${JSON.stringify(key)}: ${value}`;
    },
  },
  csv: {
    // Spreadsheets recognise UTF-8 by the byte order mark.
    begin: "\ufeffkey,value,type\r\n",
    end: "",
    write({ key, value, contentType }) {
      const text = stringIn(value);
      const type = contentType ?? (text === undefined ? "json" : "text");
      return `${writeCell(key)},${writeCell(text ?? value, text === undefined)},${writeCell(type)}\r\n`;
    },
  },
  env: {
    begin: "",
    end: "",
    write({ key, value, contentType }, { prefix, warn }) {
      const name = key.slice(prefix.length);
      if (!/^[A-Za-z_]\w*$/.test(name)) {
        warn("keys that are not valid variable names were left out");
        return "";
      }
      if (contentType !== undefined) warn(NO_MEDIA_TYPES);
      const text = stringIn(value);
      if (text === undefined) warn("numbers and other JSON values will be read back as strings");
      return `${name}=${quoteVariable(text ?? value, warn)}\n`;
    },
  },
};

function stringIn(json: string): string | undefined {
  return json.startsWith('"') ? (JSON.parse(json) as string) : undefined;
}

/** Prefers quoting that shells and dotenv read alike. */
function quoteVariable(text: string, warn: WriteContext["warn"]): string {
  if (/^[\w./:@%+,-]*$/.test(text)) return text;
  if (/[\r\0]/.test(text)) warn("a shell will not read carriage returns and NUL characters back");
  if (!/['\r]/.test(text)) return `'${text}'`;
  const escaped = text.replace(/["\\$`]/g, "\\$&");
  if (escaped !== text) warn('dotenv will keep the backslashes that escape " \\ $ and ` for a shell');
  return `"${escaped.replaceAll("\r", "\\r")}"`;
}

/** The members of an exported line that no lossy format holds. */
const METADATA: Readonly<Record<string, string>> = {
  ttl: "expiry times were left out",
  fieldTtls: "the expiry times of fields were left out",
  merge: "merge policies were left out, so hashes, sets and counters will be read back as plain values",
  collection: "lists, sorted sets and streams will be read back as plain values",
  siblings: "conflicting values were left out",
};

export class LossyWriter {
  /** For each warning: how many keys it concerns, and the first of them. */
  readonly warnings = new Map<string, { count: number; readonly key: string }>();
  hasLeftOut = false;
  readonly #format: LossyFormat;
  readonly #prefix: string;
  #keys = 0;

  constructor(format: LossyFormat, prefix: string) {
    this.#format = format;
    this.#prefix = prefix;
  }

  get keys(): number {
    return this.#keys;
  }

  /** `line`: one line of GET /v1/export. */
  write(line: string): string {
    const members = new Map<string, string>();
    const pair = parsePair(line, { onMember: (_, name, json) => members.set(name, json) });
    const key = pair.ok ? pair.key : line.slice(0, 60);
    const warn = (message: string): void => {
      const warning = this.warnings.get(message) ?? { count: 0, key };
      warning.count++;
      this.warnings.set(message, warning);
    };
    const type = JSON.parse(members.get("contentType") ?? '"application/json"') as string;
    const contentType = type === "application/json" ? undefined : type;
    const value = pair.ok ? decodeValue(pair.valueText, members.has("encoding"), contentType) : undefined;
    if (value === undefined) {
      warn("binary values were left out");
      this.hasLeftOut = true;
      return "";
    }
    for (const [name, message] of Object.entries(METADATA)) if (members.has(name)) warn(message);
    this.hasLeftOut ||= members.has("siblings");
    const written = this.#format.write({ key, value, contentType }, { prefix: this.#prefix, isFirst: this.#keys === 0, warn });
    if (written === "") this.hasLeftOut = true;
    else this.#keys++;
    return written;
  }
}

/** A node exports JSON that contains white space as base64. Undefined for any other base64 value. */
function decodeValue(json: string, isBase64: boolean, contentType: string | undefined): string | undefined {
  if (!isBase64) return json;
  if (contentType !== undefined) return undefined;
  const checked = validateJson(Buffer.from(JSON.parse(json) as string, "base64").toString("utf8"));
  return checked.ok ? checked.text : undefined;
}

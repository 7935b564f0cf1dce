/** Reads key-value pairs in JSON (one per line, in an array, or in a page of GET /v1/kv), and objects whose member names are the keys. */
import { elementsOf } from "../../core/json/json-parts.ts";
import { parsePair, validateJson } from "../../core/json/json.ts";
import { createTranslator, OF_DUMP } from "./foreign-pairs.ts";
import { checkMetadata, readParts, splitRecords, splitWrapper } from "./json-splitter.ts";
import { isBlank, linesOf } from "./lines.ts";
import { recordOf, type Parsed, type Reader, type Report, type Text } from "./records.ts";
import { tryParse } from "./values.ts";

/** The bound keeps a huge key from overflowing the regular expression engine's stack. */
const KEY_FIRST = /^\{"key":"([^"\\\x00-\x1f]{0,1024})",/;

/** A line that starts with its key is passed on unparsed, because the node validates it anyway. */
export function parseLine(text: string, line: number): Parsed {
  const [start, key = ""] = KEY_FIRST.exec(text) ?? [];
  return start === undefined || !/"(?:value|waiting)"/.test(text)
    ? parsePairRecord(text, line)
    : { line, key, fields: text.slice(start.length) };
}

function parsePairRecord(text: string, line: number): Parsed {
  const others: string[] = [];
  const pair = parsePair(text, { onMember: (_, name, json) => others.push(`,${JSON.stringify(name)}:${json}`) });
  if (pair.ok) return { line, key: pair.key, fields: `"value":${pair.valueText}${others.join("")}}` };
  return parseTuple(text, line) ?? parseEmptyString(text, line) ?? { line, why: pair.problem };
}

/** RIOT omits the value of an empty string. Any other member might be a misspelt value. */
function parseEmptyString(text: string, line: number): Parsed | undefined {
  const { key, type, ...others } = (tryParse(text) ?? {}) as Record<string, unknown>;
  if (typeof key !== "string" || typeof type !== "string" || type.toLowerCase() !== "string") return undefined;
  if (Object.keys(others).some((name) => name !== "ttl" && !OF_DUMP.includes(name))) return undefined;
  // A live dump also has the keys that were deleted meanwhile.
  if (others["operation"] === "DELETE" || others["event"] === "del" || others["event"] === "expired") return undefined;
  return { line, key, fields: JSON.stringify({ value: "", type, ...others }).slice(1) };
}

/** `["key", value]`, as `Object.entries` makes them. */
function parseTuple(text: string, line: number): Parsed | undefined {
  const checked = text.startsWith("[") ? validateJson(text) : undefined;
  const [key = "", value, ...more] = checked?.ok === true ? (elementsOf(checked.text) ?? []) : [];
  if (!key.startsWith('"') || value === undefined || more.length > 0) return undefined;
  return recordOf(line, JSON.parse(key) as string, value);
}

export function isTuple(json: string): boolean {
  const value = tryParse(json);
  return Array.isArray(value) && value.length === 2 && typeof value[0] === "string";
}

/** A broken line costs only that line, which a JSON parser could not promise. */
export async function* readPairLines(text: Text, report: Report): AsyncGenerator<readonly Parsed[]> {
  const translate = createTranslator(report);
  for await (const { from, lines } of linesOf(text))
    yield lines.flatMap((line, i) => (isBlank(line) ? [] : (translate(parseLine(line, from + i)) ?? [])));
}

export const readPairs: Reader = (text, report) => {
  const translate = createTranslator(report);
  return readParts(text, splitRecords, (part) => translate(parsePairRecord(part.text, part.line)));
};

export const PAGE_MEMBERS = ["entries", "cursor", "folders", "waiting"];

export const readPage: Reader = (text, { incomplete }) =>
  readParts(text, splitWrapper("entries"), (part) => {
    if (part.name === undefined) return parsePairRecord(part.text, part.line);
    if (part.name === "cursor" && part.text !== "null") incomplete("it is one page of a longer list");
    if (part.name === "folders" && part.text !== "[]") incomplete("it lists folders instead of the keys in them");
    if (part.name === "waiting" && part.text !== "[]") incomplete("the node that listed it had lost some values");
    return checkMetadata(part, ["cursor", "folders", "waiting"]);
  });

export const readMembers: Reader = (text) =>
  readParts(text, splitWrapper(), ({ name: key, text: json, line }) => {
    if (key === undefined) return { line, why: "expected a member of an object" };
    const checked = validateJson(json);
    return checked.ok ? recordOf(line, key, checked.text) : { line, key, why: checked.problem };
  });

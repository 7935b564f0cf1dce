/**
 * The table of import formats, and the detection that goes through it. The help and `--format` take their names from the table. To add a
 * format, write its reader and add a row. The first row that matches wins.
 */
import { findLayout } from "./csv/layout.ts";
import { guessQuotes } from "./csv/quotes.ts";
import { newlineOf } from "./csv/rows.ts";
import { decode, encodingOf, type Bytes } from "./encoding.ts";
import { looksLikeEnv, readEnv } from "./env.ts";
import { hasOnly, hasString, isListOf, shapeOf, someRecordHas, type JsonShape } from "./json-shape.ts";
import { isBlank, LINE_END } from "./lines.ts";
import { readHeader, readNative, reformattedExport } from "./native-format.ts";
import { couchReader, ETCD_V2, isConsul, isEtcd, isEtcdV2, mayBeConsul, readConsul, readEtcd } from "./other-stores.ts";
import { isTuple, PAGE_MEMBERS, readMembers, readPage, readPairLines, readPairs } from "./pairs.ts";
import { readProperties } from "./properties.ts";
import { FormatError, quoteNames, type Parsed, type Reader, type Report, type Text } from "./records.ts";
import { describeTable, readObjects, readTable, textColumnsOf } from "./table.ts";
import { keyOfJson } from "./values.ts";

export interface FileOptions {
  /** Tells apart formats that look the same. */
  readonly fileName?: string | undefined;
  readonly format?: string | undefined;
  readonly encoding?: string | undefined;
  /** The name of a table's key column, or its number if the table has no header. */
  readonly keyColumn?: string | undefined;
  /** Keep the cells of a CSV file as strings. */
  readonly asText?: boolean | undefined;
  /** "keep" or "strip": whether the quotes in a table are text, or enclose cells. */
  readonly quotes?: string | undefined;
}

/** What detection can look at. */
interface Probe {
  /** The first SAMPLE_CHARS characters, or the first line if that is longer. */
  readonly sample: string;
  readonly isWholeFile: boolean;
  readonly json: JsonShape | undefined;
  readonly text: () => Text;
}

interface Match {
  readonly read: Reader;
  /** Added to the format's title. */
  readonly detail?: string;
  /** The file covers only keys that start with it. */
  readonly prefix?: string;
  readonly exportedFrom?: number;
}

export interface Format {
  readonly name: string;
  readonly title: string;
  /** A command that makes such a file, or how one looks. */
  readonly samples: readonly string[];
  /** Where the format has its keys. It does not match if `--key` names something else. */
  readonly keyMember?: RegExp;
  /** Undefined for another format. Throws FormatError if the file is ambiguous. */
  match(probe: Probe, options: FileOptions): Match | undefined | Promise<Match | undefined>;
}

export const FORMATS: readonly Format[] = [
  {
    name: "concord",
    title: "a Concord export",
    samples: ["concord export"],
    keyMember: /^key$/i,
    match({ sample, json }) {
      const header = readHeader(firstLine(sample));
      if (header === undefined && json?.members.get("concord") === '"export"') throw reformattedExport(json.kind === "array");
      return header && { ...header, read: readNative };
    },
  },
  {
    name: "consul",
    title: "Consul keys",
    samples: ["consul kv export"],
    keyMember: /^key$/i,
    match: ({ json }, { format }) => (json !== undefined && isConsul(json, format === "consul") ? { read: readConsul } : undefined),
  },
  {
    name: "etcd",
    title: "etcd keys",
    samples: ["etcdctl get --prefix '' -w json"],
    keyMember: /^key$/i,
    match({ json }, { format }) {
      if (json !== undefined && isEtcdV2(json)) throw new FormatError(ETCD_V2);
      return json !== undefined && isEtcd(json) ? { read: (text, report) => readEtcd(text, report, format === "etcd") } : undefined;
    },
  },
  {
    name: "pouchdb",
    title: "PouchDB or CouchDB documents",
    samples: ["pouchdb-dump URL", "GET /db/_all_docs?include_docs=true"],
    keyMember: /^_id$/,
    match({ json }) {
      const read = json && couchReader(json);
      return read && { read };
    },
  },
  { name: "pairs", title: "JSON pairs", samples: ['{"key":"a","value":1}', '[["a",1],["b",2]]'], keyMember: /^key$/i, match: matchPairs },
  {
    name: "object",
    title: "a JSON object whose members are the keys",
    samples: ['{"a":1,"b":{"c":2}}'],
    match: matchObject,
  },
  {
    name: "properties",
    title: "Java properties",
    samples: ["a file named *.properties"],
    match: (_, { format, fileName = "" }) =>
      format === "properties" || /\.properties(?:\.gz)?$/i.test(fileName) ? { read: readProperties } : undefined,
  },
  {
    name: "env",
    title: "variables, as in .env",
    samples: ["NAME=value"],
    match: ({ sample }) => (looksLikeEnv(sample) ? { read: readEnv } : undefined),
  },
  {
    name: "table",
    title: "a table",
    samples: ["key;value", '[{"id":1,"name":"Ada"}] with --key=id', "mongoexport"],
    keyMember: /^/,
    match: (probe, options) => (probe.json === undefined ? matchRows(probe, options) : matchObjects(probe.json, options.keyColumn)),
  },
];

export const FORMAT_NAMES: readonly string[] = FORMATS.map(({ name }) => name);

const PAIR_MEMBERS = ["key", "value", "contentType", "encoding", "ttl", "expiresIn", "merge", "collection", "fieldTtls", "siblings"];

async function matchPairs({ json, text, sample }: Probe, { format }: FileOptions): Promise<Match | undefined> {
  if (json === undefined) return undefined;
  const { kind, members, firstElement, isOneLine } = json;
  const isNamed = format === "pairs";
  if (kind !== "array" && isListOf(members, "entries", "key") && (isNamed || hasOnly(members, PAGE_MEMBERS))) return { read: readPage };
  if (kind === "array" && (firstElement === undefined || isTuple(firstElement))) return { read: readPairs };
  const startsWithPair = hasString(members, "key") && (members.has("value") || members.has("waiting"));
  // A settings file may have members called "key" and "value" among others.
  if (kind === "object" && !isNamed && !(startsWithPair && (isOneLine || hasOnly(members, PAIR_MEMBERS)))) return undefined;
  // A faulty first record must not turn the pairs after it into rows of a table.
  if (!startsWithPair && !isNamed && !(await someRecordHas(text(), "key", "value"))) return undefined;
  if (!isNamed && mayBeConsul(json, sample))
    throw new FormatError("the values look like base64: add --format=consul to decode them, or --format=pairs to store them as they are");
  return isOneLine ? { detail: "one per line", read: readPairLines } : { read: readPairs };
}

function matchObject({ json }: Probe, { format }: FileOptions): Match | undefined {
  if (json === undefined || json.kind === "array") return undefined;
  if (format === "object") return { read: readMembers };
  if (json.kind !== "object" || hasTypedId(json)) return undefined;
  if (!isByDatabase(json)) return { read: readMembers };
  const [name] = json.members.keys();
  throw new FormatError(
    `the keys look like Redis databases: import each with jq '."${name}"' FILE | concord import - --database=${name!.replace("db", "")}, ` +
      "or add --format=object to make each a key",
  );
}

/** As in `{"0":{"k":"v"}}`, which several tools for Redis write. */
function isByDatabase({ members }: JsonShape): boolean {
  return members.size > 0 && [...members].every(([name, json]) => /^(?:db\d+|1[0-5]|\d)$/.test(name) && json.startsWith("{"));
}

async function matchRows(
  { sample, isWholeFile, text }: Probe,
  { keyColumn, asText = false, quotes }: FileOptions,
): Promise<Match | undefined> {
  if (quotes !== undefined && quotes !== "keep" && quotes !== "strip")
    throw new FormatError(`--quotes must be keep or strip, not ${JSON.stringify(quotes)}`);
  const guess = quotes === undefined && sample.includes("\t") ? await guessQuotes(text(), newlineOf(sample)) : undefined;
  const guessFor = (separator: string) => (separator === "\t" ? guess : undefined);
  const layout = findLayout(sample, isWholeFile, keyColumn, (separator) => quotes ?? guessFor(separator) ?? "strip");
  if (layout === undefined) return undefined;
  const table = {
    ...layout,
    asText,
    typeAt: asText ? undefined : layout.typeAt,
    areQuotesGuessed: guessFor(layout.separator) !== undefined,
  };
  const textColumns = await textColumnsOf(text(), table);
  return { detail: describeTable(table), read: (rows, report) => readTable(rows, { ...table, textColumns }, report) };
}

/** Only MongoDB writes an id such as {"$oid":"…"}. */
function hasTypedId({ members }: JsonShape): boolean {
  return /^\{\s*"\$/.test(members.get("_id") ?? "");
}

function matchObjects({ members }: JsonShape, keyColumn: string | undefined): Match | undefined {
  if (members.size === 0) return undefined;
  const names = [...members.keys()];
  const wanted = keyColumn ?? "key";
  const usable = names.filter((one) => keyOfJson(members.get(one)) !== undefined);
  const named = members.has(wanted) ? wanted : names.find((one) => one.toLowerCase() === wanted.toLowerCase());
  const name = named ?? (keyColumn === undefined && usable.includes("_id") ? "_id" : undefined);
  if (name !== undefined) return { detail: `JSON objects with keys in ${JSON.stringify(name)}`, read: (text) => readObjects(text, name) };
  const found = `the first object has ${quoteNames(names)}`;
  if (keyColumn !== undefined) throw new FormatError(`--key=${keyColumn} is not a member of these objects; ${found}`);
  const advice =
    usable.length > 0
      ? `Name the member that holds the keys, such as --key=${usable[0]}`
      : "None of them is a string or a number, so add a key";
  throw new FormatError(`no member is named "key"; ${found}. ${advice}`);
}

/** File extensions that `--format` accepts, with the formats that they may hold. */
const EXTENSIONS: Readonly<Record<string, readonly string[]>> = {
  json: ["consul", "etcd", "pouchdb", "pairs", "object", "table"],
  jsonl: ["concord", "pouchdb", "pairs", "table"],
  lines: ["concord"],
  csv: ["table"],
  tsv: ["table"],
};

function candidateFormats({ format, keyColumn }: FileOptions): readonly Format[] {
  const names = format === undefined ? FORMAT_NAMES : Object.hasOwn(EXTENSIONS, format) ? EXTENSIONS[format]! : [format];
  const named = FORMATS.filter(({ name }) => names.includes(name));
  if (format === "yaml" || format === "yml") throw new FormatError(YAML);
  if (named.length === 0) throw new FormatError(`--format=${format} is unknown; the formats are ${FORMAT_NAMES.join(", ")}`);
  const usable = named.filter(({ keyMember }) => keyColumn === undefined || keyMember?.test(keyColumn) === true);
  if (usable.length === 0) throw new FormatError(`--key=${keyColumn} does not apply to --format=${format}; leave one of them out`);
  return usable;
}

export interface DetectedFile {
  readonly format: string;
  /** For the user: the format, and how it is read. */
  readonly description: string;
  /** The file covers only keys that start with it. */
  readonly prefix: string;
  /** The database of an export that covers only one, other than 0. */
  readonly exportedFrom?: number | undefined;
  /** Reads the file from its start. Throws FormatError. */
  read(report: Report): AsyncIterable<readonly Parsed[]>;
}

/** Detects the format. Throws FormatError. */
export async function detectFile(bytes: Bytes, options: FileOptions): Promise<DetectedFile> {
  const formats = candidateFormats(options);
  const encoding = await encodingOf(bytes, options.encoding);
  const probe = await createProbe(() => decode(bytes(), encoding), options);
  // Its lines may look like the rows of a table.
  if (probe.json === undefined && options.format === undefined && /\.ya?ml(?:\.gz)?$/i.test(options.fileName ?? ""))
    throw new FormatError(YAML);
  for (const format of formats) {
    const match = await format.match(probe, options);
    if (match === undefined) continue;
    const description = [format.title, match.detail, encoding === "utf-8" ? undefined : `in ${encoding}`].filter(Boolean).join(", ");
    const { prefix = "", exportedFrom } = match;
    return { format: format.name, description, prefix, exportedFrom, read: (report) => match.read(probe.text(), report) };
  }
  throw unrecognised(probe, formats, options);
}

/** Holds a CSV header and many rows. */
const SAMPLE_CHARS = 256 * 1024;

/** The largest record that a node accepts. */
const FIRST_LINE_CHARS_MAX = 16 * 1024 * 1024;

async function createProbe(text: () => Text, { format }: FileOptions): Promise<Probe> {
  let start = "";
  let firstLineEnd: number | undefined;
  // Two more characters cover a CRLF.
  const length = (): number => Math.max(SAMPLE_CHARS, Math.min((firstLineEnd ?? Infinity) + 2, FIRST_LINE_CHARS_MAX));
  for await (const chunk of text()) {
    const at = chunk.search(LINE_END);
    if (at >= 0) firstLineEnd ??= start.length + at;
    start += chunk;
    if (start.length > length()) break;
  }
  const isWholeFile = start.length <= length();
  const sample = start.slice(0, length());
  if (isWholeFile && isBlank(sample)) throw new FormatError("the file is empty");
  if (/^.?\0/s.test(sample)) throw new FormatError("the file is no text, or UTF-16 without a byte order mark: try --encoding=utf-16le");
  const fence = /^\s*(```|~~~)/.exec(sample)?.[1];
  if (fence !== undefined) throw new FormatError(`the file contains Markdown code fences; delete the lines that start with ${fence}`);
  if (/^\s*\/[/*].*[\r\n]\s*[[{]/.test(sample)) throw new FormatError("JSON has no comments; delete the comment at the start of the file");
  // The first cell of a CSV file may start with a bracket.
  return { sample, isWholeFile, text, json: format === "csv" || format === "tsv" ? undefined : await shapeOf(text, sample) };
}

function firstLine(sample: string): string {
  return sample.trimStart().split(LINE_END, 1)[0]!;
}

const YAML = "the file is YAML, which cannot be imported; convert it to JSON, such as with: yq -o=json FILE | concord import -";

/** After any comments: the start of a document, `name:` or `- name:`. */
const YAML_START = /^(?:[ \t]*(?:#.*)?\r?\n)*(?:---|(?:- )?[\w"'./-]+:)(?:\s|$)/;

function unrecognised({ sample, json }: Probe, tried: readonly Format[], { format }: FileOptions): FormatError {
  if (format === undefined && YAML_START.test(sample)) return new FormatError(YAML);
  const line = firstLine(sample);
  const start = `it starts with ${JSON.stringify(line.length > 60 ? `${line.slice(0, 60)}…` : line)}`;
  const mayBeTable = json === undefined && tried.some(({ name }) => name === "table");
  const cause = mayBeTable ? ", which is only one column; a table needs keys and values, separated by , ; | or tabs" : "";
  if (format !== undefined) return new FormatError(`the file does not match --format=${format}: ${start}${cause}`);
  return new FormatError(`unrecognised file format: ${start}${cause}. concord import --help lists the formats`);
}

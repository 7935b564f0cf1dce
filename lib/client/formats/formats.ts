/**
 * The forms that an import takes: one table, from which a file is recognised, the help and the manual are made, and `--format` takes its names. To add a form,
 * write its reader, and add a row. The first row that fits counts.
 */
import { looksLikeEnv, readEnv } from "./env.ts";
import { FormProblem, type Reader, type ReadOptions, type Text } from "./found.ts";
import type { Head, JsonShape } from "./head.ts";
import { countLines, LINE_END } from "./lines.ts";
import { readConsul, readDocuments, readEtcd, readPouchDb } from "./other-stores.ts";
import { checkOwnForm, isOwnForm, readHeader, readOwnForm } from "./native-format.ts";
import { readMembers, readPairLines, readPairParts } from "./pairs.ts";
import { findTable, readObjects, readTable } from "./table.ts";

/** How a file is read that has been recognised. */
export interface Opened {
  /** What more there is to say of it than the form's title. */
  readonly about?: string;
  readonly read: Reader;
  /** Reads it to its end as far as is needed to find out that it is whole, and tells how many keys there are in each part. Without it, `read` does. */
  readonly check?: (text: Text) => AsyncIterable<number>;
  /** Of an export: keys that begin otherwise were not asked for. */
  readonly prefix?: string;
}

export interface Form {
  readonly name: string;
  /** What it is. */
  readonly title: string;
  /** What is typed to get such a file, or how it looks. */
  readonly samples: readonly string[];
  /** Undefined for another form. Throws FormProblem when somebody has to say more. */
  open(head: Head, options: Pick<ReadOptions, "keyColumn">): Opened | undefined;
}

export const FORMS: readonly Form[] = [
  {
    name: "concord",
    title: "an export of Concord",
    samples: ["concord export"],
    open({ text }) {
      if (!isOwnForm(text)) return undefined;
      const { prefix } = readHeader(text.split(LINE_END, 1)[0]!);
      return { prefix, read: readOwnForm, check: checkOwnForm };
    },
  },
  {
    name: "consul",
    title: "keys of Consul",
    samples: ["consul kv export"],
    open({ json }) {
      const isConsul = json?.kind === "array" && (has(json, "key", "flags", "value") || has(json, "Key", "Value", "Flags"));
      return isConsul ? { read: readConsul } : undefined;
    },
  },
  {
    name: "etcd",
    title: "keys of etcd",
    samples: ["etcdctl get --prefix '' -w json"],
    open({ json }) {
      // Where there are no keys, the header is all there is.
      const isHeader = json !== undefined && /"cluster_id"/.test(JSON.stringify(json.members.get("header")) ?? "");
      return json !== undefined && json.kind !== "array" && (isHeader || has(json, "kvs", "count")) ? { read: readEtcd } : undefined;
    },
  },
  {
    name: "pouchdb",
    title: "documents of PouchDB or CouchDB",
    samples: ["pouchdb-dump URL", "GET /db/_all_docs?include_docs=true"],
    open({ json }) {
      if (json === undefined) return undefined;
      if (json.kind === "values" && has(json, "_id")) return { read: readDocuments };
      const isOfMany = has(json, "total_rows", "rows") || has(json, "db_info") || isList(json, "docs");
      return isOfMany || (json.kind === "array" && has(json, "_id")) ? { read: readPouchDb } : undefined;
    },
  },
  {
    name: "pairs",
    title: "pairs in JSON",
    samples: ['{"key":"a","value":1}', '[["a",1],["b",2]]'],
    open({ json }) {
      if (json === undefined) return undefined;
      if (isList(json, "entries") && json.kind === "object") return { read: (text) => readPairParts(text, ".entries") };
      const isPair = typeof json.members.get("key") === "string" && (json.members.has("value") || json.members.has("waiting"));
      const isTwo = Array.isArray(json.first) && json.first.length === 2 && typeof json.first[0] === "string";
      if (json.kind === "array")
        return isPair || isTwo || json.first === undefined ? { read: (text) => readPairParts(text, "") } : undefined;
      if (!isPair) return undefined;
      return json.isLines
        ? { about: "one a line", read: readPairLines, check: countLines }
        : { read: (text) => readPairParts(text, undefined) };
    },
  },
  {
    name: "object",
    title: "a JSON object whose members are the keys",
    samples: ['{"a":1,"b":{"c":2}}'],
    open: ({ json }, { keyColumn }) => (json?.kind === "object" && keyColumn === undefined ? { read: readMembers } : undefined),
  },
  {
    name: "env",
    title: "variables, as in .env",
    samples: ["NAME=value"],
    open: ({ text, json }, { keyColumn }) =>
      json === undefined && keyColumn === undefined && looksLikeEnv(text.split(LINE_END)) ? { read: readEnv } : undefined,
  },
  {
    name: "table",
    title: "a table",
    samples: ["key;value", '[{"id":1,"name":"Ada"}] with --key=id'],
    open({ text, json, isWhole }, { keyColumn }) {
      if (json !== undefined) return openObjects(json, keyColumn);
      const table = findTable(text, isWhole, keyColumn);
      if (table === undefined) return undefined;
      const { separator, names, keyAt } = table;
      const between = separator === "\t" ? "tabs" : separator;
      const column = `column ${JSON.stringify(names[keyAt])}`;
      const others = table.valueAt === undefined || table.typeAt !== undefined ? [] : names.filter((name, at) => name !== "" && at !== keyAt && at !== table.valueAt); // prettier-ignore
      const without = others.length === 0 ? "" : `, without ${others.map((name) => JSON.stringify(name)).join(", ")}`;
      return { about: `with ${between} between its cells and the keys in ${column}${without}`, read: (pieces) => readTable(pieces, table) };
    },
  },
];

function openObjects(json: JsonShape, keyColumn: string | undefined): Opened | undefined {
  if (json.members.size === 0) return undefined;
  const names = [...json.members.keys()];
  const name = names.find((one) => one.toLowerCase() === (keyColumn ?? "key").toLowerCase());
  if (name !== undefined) return { about: `of objects with the keys in ${JSON.stringify(name)}`, read: (text) => readObjects(text, json.kind === "array", name) }; // prettier-ignore
  const list = names.slice(0, 20).map((one) => JSON.stringify(one)).join(", "); // prettier-ignore
  if (keyColumn !== undefined) throw new FormProblem(`--key=${keyColumn} is no member of these objects; there are ${list}`);
  throw new FormProblem(`which member holds the keys? There are ${list}: say for example --key=${names[0]}`);
}

function has({ members }: JsonShape, ...names: readonly string[]): boolean {
  return names.every((name) => members.has(name));
}

/** Also one that goes on behind the head. */
function isList({ members }: JsonShape, name: string): boolean {
  return members.has(name) && (members.get(name) === undefined || Array.isArray(members.get(name)));
}

export const FORM_NAMES: readonly string[] = FORMS.map(({ name }) => name);

/** What files are called that may be of several forms. */
const OTHER_NAMES: Readonly<Record<string, readonly string[]>> = {
  json: ["consul", "etcd", "pouchdb", "pairs", "object", "table"],
  jsonl: ["concord", "pouchdb", "pairs", "table"],
  lines: ["concord"],
  csv: ["table"],
  tsv: ["table"],
};

/** Throws FormProblem. */
function formsNamed(name: string | undefined): readonly Form[] {
  if (name === undefined) return FORMS;
  const names = Object.hasOwn(OTHER_NAMES, name) ? OTHER_NAMES[name]! : [name];
  const forms = FORMS.filter((form) => names.includes(form.name));
  if (forms.length === 0) throw new FormProblem(`--format=${name} is not known; there are ${FORM_NAMES.join(", ")}`);
  return forms;
}

/** Throws FormProblem. `name`: of the form that somebody says it is. */
export function recognise(head: Head, name: string | undefined, options: Pick<ReadOptions, "keyColumn">): Opened & { readonly form: Form } {
  if (head.text.trim() === "") throw new FormProblem("the file is empty");
  const fence = /^\s*(```|~~~)/.exec(head.text)?.[1];
  if (fence !== undefined) throw new FormProblem(`it was copied with the marks around it: delete the lines that begin with ${fence}`);
  for (const form of formsNamed(name)) {
    const opened = form.open(head, options);
    if (opened !== undefined) return { ...opened, form };
  }
  if (name !== undefined) throw new FormProblem(`--format=${name}: the file does not look like that: ${shown(head.text)}`);
  throw new FormProblem(`nobody knows this form: ${shown(head.text)}; concord import --help lists those that are known`);
}

function shown(text: string): string {
  const line = text.trimStart().split(LINE_END, 1)[0]!;
  return `it begins with ${JSON.stringify(line.length > 60 ? `${line.slice(0, 60)}…` : line)}`;
}

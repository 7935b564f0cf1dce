/** The forms of files: each is recognised and read to the same keys, wherever the text is cut; what the writers write, the readers read. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test from "ava";
import fc from "fast-check";
import { decoded, encodingNamed, encodingOf } from "../../../lib/client/formats/encoding.ts";
import { FORMS, recognise } from "../../../lib/client/formats/formats.ts";
import { FormProblem, isItem, wireLine, type Found } from "../../../lib/client/formats/found.ts";
import { createHead } from "../../../lib/client/formats/head.ts";
import { JsonSplitter } from "../../../lib/client/formats/json-splitter.ts";
import { KeySet } from "../../../lib/client/formats/key-set.ts";
import { OwnFormWriter } from "../../../lib/client/formats/native-format.ts";
import { PEOPLE_FORMS, PeopleWriter } from "../../../lib/client/formats/writers.ts";
import { anyCharacter, holds, holdsAsync } from "../../support/property.ts";

async function* pieces<T extends string | Uint8Array>(text: T, size: number): AsyncGenerator<T> {
  for (let at = 0; at < text.length; at += size) yield text.slice(at, at + size) as T;
}

interface Read {
  readonly form: string;
  readonly about: string | undefined;
  readonly lines: readonly string[];
  readonly bad: readonly Found[];
  readonly notes: readonly string[];
}

async function read(
  text: string,
  { keyColumn, size = 1_000 }: { readonly keyColumn?: string | undefined; readonly size?: number } = {},
): Promise<Read> {
  const opened = recognise(createHead(text, true), undefined, { keyColumn });
  const found: Found[] = [];
  const notes: string[] = [];
  const onNote = (what: string, times = 1): void => void notes.push(`${what} (${times})`);
  for await (const some of opened.read(pieces(text, size), { keyColumn, onNote })) found.push(...some);
  const lines = found.filter(isItem).map(wireLine);
  return { form: opened.form.name, about: opened.about, lines, bad: found.filter((one) => !isItem(one)), notes };
}

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const plain = (key: string, value: string): string => `{"key":"${key}","value":${value}}`;
const inText = (key: string, value: string): string =>
  `{"key":"${key}","value":${JSON.stringify(value)},"contentType":"text/plain; charset=utf-8"}`;

interface Sample {
  readonly form: string;
  readonly text: string;
  readonly keyColumn?: string;
  readonly lines: readonly string[];
  readonly bad?: readonly string[];
  readonly notes?: readonly string[];
}

const ABOUT_DB = '{"version":"1.2","db_type":"leveldb","start_time":"2026-01-01T00:00:00.000Z","db_info":{"doc_count":2}}';

const samples: Readonly<Record<string, Sample>> = {
  "pairs, one a line": { form: "pairs", text: '{"key":"a\\"","value":1.0,"ttl":5}\n\n{"key":"b","value":"x"}', lines: ['{"key":"a\\"","value":1.0,"ttl":5}', plain("b", '"x"')] },
  "pairs over several lines": { form: "pairs", text: '{\n "value": [1, 2],\n "key": "a"\n}\n{ "key": "b", "value": "x" }\n', lines: [plain("a", "[1,2]"), plain("b", '"x"')] },
  "pairs in an array": { form: "pairs", text: '[{"key":"a","value":1},\n{"value":{"x":"]"},"contentType":null,"key":"b"}]', lines: [plain("a", "1"), '{"key":"b","value":{"x":"]"},"contentType":null}'] },
  "a page of a list": { form: "pairs", text: '{"entries":[{"key":"a","bytes":1,"value":1}],"cursor":"x"}', lines: ['{"key":"a","value":1,"bytes":1}'] },
  "arrays of two": { form: "pairs", text: '[["a",1],["b",{"c":[]}],["c"]]', lines: [plain("a", "1"), plain("b", '{"c":[]}')], bad: ["line 1: expected an object"] },
  "nothing in an array": { form: "pairs", text: "[]\n", lines: [] },
  "an object": { form: "object", text: '{ "a": 1.50, "b": { "c": [ ] },\n "__proto__": "x", "bad": NaN }', lines: [plain("a", "1.50"), plain("b", '{"c":[]}'), plain("__proto__", '"x"')], bad: ["line 2 bad: unexpected"] },
  consul: {
    form: "consul",
    text: `[\n\t{"key":"a","flags":42,"value":"${base64("Grüße")}"},\n\t{"key":"b","flags":0,"value":"${base64('{"x":1}')}"},\n{"key":"c/","flags":0,"value":""},{"key":"d","flags":0,"value":"${base64("12\n")}"},{"key":"e","flags":0,"value":"?"}\n]`,
    lines: [inText("a", "Grüße"), plain("b", '{"x":1}'), inText("c/", ""), '{"key":"d","value":"MTIK","contentType":"application/json","encoding":"base64"}'],
    bad: ["line 4 e: its value is not base64"],
    notes: ["flags are left out (1)"],
  },
  "consul's API": { form: "consul", text: `[{"LockIndex":0,"Key":"a","Flags":0,"Value":"${base64("/w==")}","CreateIndex":1},{"Key":"b","Flags":0,"Value":null}]`, lines: [inText("a", "/w=="), inText("b", "")] },
  etcd: {
    form: "etcd",
    text: `{"header":{"cluster_id":1,"revision":5},"kvs":[{"key":"${base64("a")}","version":1},{"key":"${base64("ü")}","value":"/wA=","lease":77},{"key":"/w==","value":""}],"count":5}\n`,
    lines: [inText("a", ""), '{"key":"ü","value":"/wA=","contentType":"application/octet-stream","encoding":"base64"}'],
    bad: ["line 1 ÿ: its key is no text"],
    notes: ["keys had a lease, whose end is not in the file: they stay for good (1)", "keys beyond the --limit of etcdctl are not in the file (2)"],
  },
  "etcd without keys": { form: "etcd", text: '{"header":{"cluster_id":1,"member_id":2}}', lines: [] },
  "a dump of PouchDB": {
    form: "pouchdb",
    text: `${ABOUT_DB}\n{"docs":[{"_id":"a","_rev":"1-x","_revisions":{"start":1,"ids":["x"]},"n":1.0},{"_id":"b","_rev":"2-y","_deleted":true}]}\n{"docs":[{"_id":"_design/x","views":{}},{"_id":"c","_attachments":{}}]}\n{"seq":3}`,
    lines: [plain("a", '{"n":1.0}'), plain("c", "{}")],
    notes: ["design documents are left out (1)", "attachments are left out (1)"],
  },
  "all documents of CouchDB": { form: "pouchdb", text: '{"total_rows":2,"offset":0,"rows":[\n{"id":"a","key":"a","value":{"rev":"1-x"},"doc":{"_id":"a","_rev":"1-x","doc":2}},\n{"id":"b","key":"b","value":{"rev":"1-x","deleted":true},"doc":null}\n]}', lines: [plain("a", '{"doc":2}')] },
  "documents in an array": { form: "pouchdb", text: '[{"_id":"a","x":1},{"x":2}]', lines: [plain("a", '{"x":1}')], bad: ["line 1: it is no document"] },
  "documents, one a line": { form: "pouchdb", text: '{"_id":"a","x":1}\n{"_id":"b","x":2}\n', lines: [plain("a", '{"x":1}'), plain("b", '{"x":2}')] },
  variables: {
    form: "env",
    text: '# about\nexport A=1\nB = two words # not this\nC="a \\"b\\"\\n$c"\nD=\'x\ny\'\nE=\n  F=#1\nnonsense\nG=`q`',
    lines: [plain("A", '"1"'), plain("B", '"two words"'), plain("C", '"a \\"b\\"\\n$c"'), plain("D", '"x\\ny"'), plain("E", '""'), plain("F", '"#1"'), plain("G", '"q"')],
    bad: ["line 9: it is no variable"],
  },
  "a table of keys and values": { form: "table", text: 'My keys\r\n\r\nKey;Value;\r\na;"1;5";\r\n b ;042;\r\nc;42;\r\n;;\r\nd;"x\r\ny";\r\n\'=e;\'-5;\r\nf\r\n', lines: [plain("a", '"1;5"'), plain("b", '"042"'), plain("c", "42"), plain("d", '"x\\r\\ny"'), plain("=e", "-5")], bad: ["line 11 f: it has no cell for the value"] },
  "a table that a spreadsheet has saved": { form: "table", text: "key,value,type\r\na,TRUE,json\r\nb,TRUE,text\r\nc,FALSE,\r\n", lines: [plain("a", "true"), plain("b", '"TRUE"'), plain("c", "false")] },
  "a table with a column of its own": { form: "table", keyColumn: "ID", text: "\ufeffid\tname\tage\n1\tAda\t36\n\tGrace\t85\n2\tZoë\t20\tx\n", lines: [plain("1", '{"name":"Ada","age":36}')], bad: ["line 3: the cell for the key is empty", "line 4 2: it has 4 cells"] },
  "a table without names": { form: "table", keyColumn: "1", text: "sep=,\na,1\nb,2\n", lines: [plain("a", "1"), plain("b", "2")] },
  "a table in JSON": { form: "table", keyColumn: "id", text: '[{"id":7,"name":"Ada"},{"id":"x","name":"Bo"},{"name":"Cy"},{"id":null}]', lines: [plain("7", '{"name":"Ada"}'), plain("x", '{"name":"Bo"}')], bad: ['line 1: it has no "id"', 'line 1: its "id" is neither'] },
}; // prettier-ignore

for (const [name, { form, text, keyColumn, lines, bad = [], notes = [] }] of Object.entries(samples)) {
  test(`${name}: recognised, and read in pieces of any size`, async (t) => {
    for (const size of [1, 7, 1_000]) {
      const got = await read(text, { keyColumn, size });
      t.is(got.form, form);
      t.deepEqual(got.lines, lines, `in pieces of ${size}`);
      t.deepEqual(got.notes, notes);
      const told = got.bad.map((one) => ("why" in one ? `line ${one.line}${one.key === undefined ? "" : ` ${one.key}`}: ${one.why}` : ""));
      t.is(told.length, bad.length, told.join("; "));
      for (const [i, why] of bad.entries()) t.true(told[i]!.startsWith(why), told[i]);
    }
    for (const end of ["\r\n", "\r"]) {
      const got = await read(text.replace(/\r?\n/g, end), { keyColumn });
      t.deepEqual([got.form, got.lines.length], [form, lines.length], `with lines that end in ${JSON.stringify(end)}`);
    }
  });
}

test("whoever has to say more is told what: which column, which form", async (t) => {
  const refusals: readonly (readonly [text: string, keyColumn: string | undefined, why: RegExp])[] = [
    ["user,mail\nada,a@x\n", undefined, /which column holds the keys\? Line 1 has "user", "mail": say for example --key=user; if that is the first pair already, --key=1/],
    ["user,mail,x\nada,a@x,1\n", "name", /--key=name is no column of this table; line 1 has "user", "mail", "x"/],
    ['[{"id":1},{"id":2}]', undefined, /which member holds the keys\? There are "id"/],
    ["key,key\na,b\n", undefined, /two columns that are called "key"/],
    ["just words\n", undefined, /nobody knows this form: it begins with "just words"/],
    ['"a"\n"b"\n', undefined, /nobody knows this form/],
    ["[section]\nname: value\n", undefined, /nobody knows this form: it begins with "\[section\]"/],
    [" \n", undefined, /empty/],
    ['key,value\na,"open\n', undefined, /line 2 does not end/],
    ['key,value\na,1\nb,"x" y\n', undefined, /line 3 has a cell that goes on behind its closing quote/],
    ['A="open\nB=1\n', undefined, /A begins with at line 1 is not closed/],
    ['[{"key":"a","value":1},{"key":"b"', undefined, /ends in the middle of its JSON, at line 1/],
    ['{"concord":"export","version":2,"prefix":""}\n', undefined, /version 2/],
    ["```csv\nkey,value\na,1\n```\n", undefined, /delete the lines that begin with ```/],
  ]; // prettier-ignore
  for (const [text, keyColumn, why] of refusals) {
    const error = await t.throwsAsync(read(text, { keyColumn }), { instanceOf: FormProblem }, text);
    t.regex(error.message, why);
  }
});

test("encodings: those that say what they are, and of the others only the western one", async (t) => {
  const text = "key,value\nname,Zoë Müller\n";
  const saved: readonly (readonly [encoding: string, bytes: Uint8Array])[] = [
    ["utf-8", Buffer.from(text)],
    ["utf-8", Buffer.from(`\ufeff${text}`)],
    ["utf-16le", Buffer.from(`\ufeff${text}`, "utf16le")],
    ["utf-16le", Buffer.from(text, "utf16le")],
    ["utf-16be", Buffer.from(`\ufeff${text}`, "utf16le").swap16()],
    ["windows-1252", Buffer.from(text, "latin1")],
  ];
  for (const [encoding, bytes] of saved) {
    t.is(encodingOf(bytes, true), encoding);
    for (const size of [1, 5, 100]) {
      let got = "";
      for await (const piece of decoded(pieces(bytes, size), encoding)) got += piece;
      t.is(got, text);
    }
  }
  t.is(encodingOf(Buffer.from([0x61, 0xc3]), false), "utf-8", "cut in the middle of a letter");
  const cyrillic = Buffer.from([0xcf, 0xf0, 0xe8, 0xe2, 0xe5, 0xf2]);
  const macintosh = Buffer.from("M\x9fller", "latin1");
  for (const bytes of [cyrillic, macintosh]) t.is(encodingOf(bytes, true), undefined);
  t.is(new TextDecoder(encodingNamed("cp1251")).decode(cyrillic), "Привет");
  t.throws(() => encodingNamed("klingon"), { instanceOf: FormProblem });
  const broken = async (): Promise<void> => {
    for await (const _ of decoded(pieces(Buffer.from("a\nb\nc\xff", "latin1"), 3), "utf-8"));
  };
  await t.throwsAsync(broken, { instanceOf: FormProblem, message: /line 3 is not UTF-8/ });
});

test("JSON in pieces: the parts are those that JSON.parse finds", (t) => {
  const property = fc.property(
    fc.jsonValue(),
    fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 1 }),
    fc.constantFrom(0, 2),
    (given, sizes, space) => {
      const text = JSON.stringify(given, null, space);
      const value = JSON.parse(text) as unknown;
      const splitter = new JsonSplitter((path) => path === "");
      const parts = [];
      for (let at = 0, i = 0; at < text.length; at += sizes[i % sizes.length]!, i++) parts.push(...splitter.push(text.slice(at, at + sizes[i % sizes.length]!))); // prettier-ignore
      parts.push(...splitter.end());
      const isOpened = typeof value === "object" && value !== null;
      const got = parts.map(({ name, text: part }) => [name, JSON.parse(part)]);
      if (!isOpened) assert.deepEqual(got, [[undefined, value]]);
      else if (Array.isArray(value))
        assert.deepEqual(got, value.map((one) => [undefined, one])); // prettier-ignore
      else assert.deepEqual(got, Object.entries(value));
      for (const { text: part, line } of parts) assert.ok(text.split("\n").slice(line - 1).join("\n").includes(part)); // prettier-ignore
    },
  );
  holds(t, property);
});

/** What a first look at the file finds, which does not go through the keys. */
async function counted(text: string): Promise<number> {
  const { check } = recognise(createHead(text, true), undefined, {});
  let keys = 0;
  for await (const some of check!(pieces(text, 10))) keys += some;
  return keys;
}

test("an export that was cut anywhere, or changed, is noticed; other line ends and encodings are no change", async (t) => {
  const writer = new OwnFormWriter();
  const lines = Buffer.from('{"key":"a","value":"é"}\n{"key":"b","value":2}\n');
  const begin = writer.begin({ prefix: "" });
  writer.add(lines, 2);
  const text = `${begin}${lines.toString()}${writer.end()}`;
  t.deepEqual((await read(text)).lines, [plain("a", '"é"'), plain("b", "2")]);
  t.is((await read(text.replaceAll("\n", "\r\n"))).lines.length, 2);
  t.deepEqual([await counted(text), await counted(text.replaceAll("\n", "\r\n\r\n"))], [2, 2]);
  t.is((await read(text.replaceAll("\n", "\r"))).lines.length, 2);
  t.is(await counted(text.replaceAll("\n", "\n  \n")), 2);
  for (const reads of [read, counted]) {
    for (let end = text.indexOf("}") + 1; end < text.length - 2; end++) await t.throwsAsync(reads(text.slice(0, end)), { instanceOf: FormProblem }, text.slice(0, end)); // prettier-ignore
    await t.throwsAsync(reads(text.replace(":2}\n", ":3}\n")), { message: /checksum/ });
    await t.throwsAsync(reads(text.replace('{"key":"a","value":"é"}\n', "")), { message: /it has 1 keys, and its last line says 2/ });
    await t.throwsAsync(reads(`${text}\n${text}`), { message: /line 6 stands behind the end/ });
  }
});

test("the form may be named, also as its files are called; one that the file is not is refused", (t) => {
  const named = (text: string, name: string): string => recognise(createHead(text, true), name, {}).form.name;
  t.is(named('{"a":1}', "json"), "object");
  t.is(named('[{"key":"a","value":1}]', "json"), "pairs");
  t.is(named("key,value\na,1\n", "csv"), "table");
  t.is(named('{"key":"a","value":1}\n', "jsonl"), "pairs");
  t.throws(() => named("A=1", "json"), { instanceOf: FormProblem, message: /does not look like that/ });
  t.throws(() => named("A=1", "klingon"), { instanceOf: FormProblem, message: /there are concord, consul/ });
});

test("forms for people: values come back by the same names, and what has no place is told", async (t) => {
  const value = fc.oneof(
    fc.string({ unit: anyCharacter }),
    fc.constantFrom("=1+1", "'=1", "＝1", "\n=1", "-5", "42", "a;b", 'say "hi"', " x "),
    fc.jsonValue({ maxDepth: 2 }),
  );
  const key = fc.oneof(fc.string({ unit: "grapheme", minLength: 1 }), fc.constantFrom("=a", " b", "'@c"));
  const entries = fc.uniqueArray(fc.tuple(key, value), { selector: ([one]) => one, minLength: 1, maxLength: 6 });
  for (const form of ["json", "csv"]) {
    const property = fc.asyncProperty(entries, async (all) => {
      const writer = new PeopleWriter(PEOPLE_FORMS[form]!, "");
      const written = all.map(([one, its]) => writer.write(`{"key":${JSON.stringify(one)},"value":${JSON.stringify(its)}}`));
      const got = await read(writer.begin() + written.join("") + writer.end());
      assert.deepEqual(got.lines.map((line) => JSON.parse(line) as unknown), all.map(([one, its]) => ({ key: one, value: JSON.parse(JSON.stringify(its)) }))); // prettier-ignore
    });
    await holdsAsync(t, property);
  }
  const variables = fc.asyncProperty(fc.string({ unit: anyCharacter }), async (its) => {
    const writer = new PeopleWriter(PEOPLE_FORMS["env"]!, "app/");
    const line = writer.write(`{"key":"app/A","value":${JSON.stringify(its)}}`);
    assert.deepEqual((await read(line)).lines, [`{"key":"A","value":${JSON.stringify(its)}}`]);
  });
  await holdsAsync(t, variables);
  const env = new PeopleWriter(PEOPLE_FORMS["env"]!, "");
  const told = ['{"key":"a/b","value":1}', '{"key":"a","value":"/w==","contentType":"image/png","encoding":"base64"}', '{"key":"b","value":1,"ttl":5,"merge":"counter"}'].map((line) => env.write(line)); // prettier-ignore
  t.deepEqual(told, ["", "", "b=1\n"]);
  t.deepEqual([...env.leftOut.keys()], ["keys that cannot be names of variables", "values that are no text", "times at which keys expire", "how values merge"]); // prettier-ignore
});

test("a set of keys knows those that it was given", (t) => {
  const keys = new KeySet();
  for (let i = 0; i < 20_000; i++) t.assert(keys.add(`key${i}`));
  t.deepEqual([keys.size, keys.add("key7"), keys.has("key19999"), keys.has("key20000")], [20_000, false, true, false]);
});

test("the manual has the table of the forms", (t) => {
  const manual = readFileSync(new URL("../../../cmd/README.md", import.meta.url), "utf8").replace(/ +/g, " ");
  for (const { name, title, samples: all } of FORMS) t.true(manual.includes(`| \`${name}\` | ${title} | \`${all.join("`, `")}\` |`), name);
});

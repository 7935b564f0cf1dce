/** Each import format is detected and read to the right records, and everything that is skipped or changed is reported. */
import { readFileSync } from "node:fs";
import test from "ava";
import { FORMATS, type FileOptions } from "../../../lib/client/formats/formats.ts";
import { FormatError } from "../../../lib/client/formats/records.ts";
import { pair, read } from "./read.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const plainText = (key: string, value: string): string => pair(key, `${JSON.stringify(value)},"contentType":"text/plain; charset=utf-8"`);
const string = (key: string, value: string): string => pair(key, JSON.stringify(value));

interface Sample {
  readonly format: string;
  readonly text: string;
  readonly options?: FileOptions;
  readonly lines: readonly string[];
  /** The start of each message. */
  readonly rejected?: readonly string[];
  readonly warnings?: readonly string[];
  readonly incomplete?: string;
}

const PEM = "-----BEGIN PRIVATE KEY-----\nMIIB\nAQ==\n-----END PRIVATE KEY-----";
const DUMP_HEADER = '{"version":"1.2","db_type":"leveldb","start_time":"2026-01-01T00:00:00.000Z","db_info":{"doc_count":2}}';
const ETCD_HEADER = '"header":{"cluster_id":1,"revision":5}';
const TYPED_CELLS = ["98765432109876543210", "3e4", "77e999", "2.50", "007", "-0", "True", '"quoted"', "  wide "];
const TYPED_TABLE = `key,value\n${TYPED_CELLS.map((cell, i) => `k${i},"${cell.replaceAll('"', '""')}"\n`).join("")}`;

// prettier-ignore
const samples: Readonly<Record<string, Sample>> = {
  "pairs, one per line": { format: "pairs", text: '{"key":"a\\"","value":1.0,"ttl":5}\n\n{"key":"b","value":"x"}', lines: [pair('a"', '1.0,"ttl":5'), string("b", "x")] },
  "pairs over several lines": { format: "pairs", text: '{\n "value": [1, 2],\n "key": "a"\n}\n{ "key": "b", "value": "x" }\n', lines: [pair("a", "[1,2]"), string("b", "x")] },
  "pairs in an array": { format: "pairs", text: '[{"key":"a","value":1},\n{"value":{"x":"]"},"contentType":null,"key":"b"}]', lines: [pair("a", "1"), pair("b", '{"x":"]"},"contentType":null')] },
  "pairs whose first line has no value": { format: "pairs", text: '{"key":"a"}\n{"key":"b","value":2}\n', lines: [pair("b", "2")], rejected: ["1: "] },
  "pairs whose first element has no key": { format: "pairs", text: '[{"kye":"a","value":1},\n{"key":"b","value":2}]', lines: [pair("b", "2")], rejected: ["1: "] },
  "pairs with --key=key": { format: "pairs", options: { keyColumn: "key" }, text: '[{"key":"a","value":1}]', lines: [pair("a", "1")] },
  "pairs with a member called flags": { format: "pairs", text: '[{"key":"a","value":"text","flags":1,"by":"me"}]', lines: [pair("a", '"text","flags":1,"by":"me"')] },
  "a page of a list": { format: "pairs", text: '{"entries":[{"key":"a","bytes":1,"value":1}],"cursor":"x"}', lines: [pair("a", '1,"bytes":1')], incomplete: "it is one page" },
  "a list with folders": { format: "pairs", text: '{"entries":[{"key":"a","value":1}],"folders":["b/"]}', lines: [pair("a", "1")], incomplete: "it lists folders" },
  "pairs with a type of their own": { format: "pairs", text: '{"key":"a","value":3,"type":"list"}\n{"key":"b","value":{"type":"hash"}}', lines: [pair("a", '3,"type":"list"'), pair("b", '{"type":"hash"}')] },
  "pairs that have expired": { format: "pairs", text: '[{"key":"a","value":1,"ttl":1600000000000},{"key":"b","value":1,"ttl":-2},{"key":"c","value":1,"expiration":5},{"key":"d","value":1,"ttl":1000000000}]', lines: [pair("d", '1,"ttl":1000000000')], warnings: ["a ttl was read as a Unix time", "keys that have already expired", "a ttl that may be a past Unix time"] },
  "properties": { format: "properties", options: { fileName: "app.properties" }, text: '! note\n# note \\\ncity = Montr\\u00e9al # "x"\na\\ b:1,\\\n   2\npath c:\\\\\nempty\nbad=\\u12', lines: [string("city", 'Montréal # "x"'), string("a b", "1,2"), string("path", "c:\\"), string("empty", "")], rejected: ["8 bad: \\u must"] },
  "properties without their file name": { format: "env", text: "city=Montr\\u00e9al", lines: [string("city", "Montr\\u00e9al")], warnings: ["\\u escapes were kept"] },
  "tuples": { format: "pairs", text: '[["a",1],["b",{"c":[]}],["c"]]', lines: [pair("a", "1"), pair("b", '{"c":[]}')], rejected: ["1: expected an object"] },
  "an empty array": { format: "pairs", text: "[]\n", lines: [] },
  "an object": { format: "object", text: '{ "a": 1.50, "b": { "c": [ ] },\n "__proto__": "x", "bad": NaN }', lines: [pair("a", "1.50"), pair("b", '{"c":[]}'), string("__proto__", "x")], rejected: ["2 bad: unexpected"] },
  "an object with a member called docs": { format: "object", text: '{"title":"wiki","docs":[]}', lines: [string("title", "wiki"), pair("docs", "[]")] },
  "an object whose docs are not documents": { format: "object", text: '{"docs":["intro.md"]}', lines: [pair("docs", '["intro.md"]')] },
  "an object with a member called entries": { format: "object", text: '{"entries":[{"key":"a","value":1}],"owner":"ann"}', lines: [pair("entries", '[{"key":"a","value":1}]'), string("owner", "ann")] },
  "an object with a member called header": { format: "object", text: '{"header":{"cluster_id":1},"footer":2}', lines: [pair("header", '{"cluster_id":1}'), pair("footer", "2")] },
  "settings with members called key and value": { format: "object", text: '{\n "key": "k",\n "value": 1,\n "port": 80\n}', lines: [string("key", "k"), pair("value", "1"), pair("port", "80")] },
  "a Consul export": {
    format: "consul",
    text: `[\n\t{"key":"a","flags":42,"value":"${base64("Grüße")}"},\n\t{"key":"b","flags":0,"value":"${base64('{"x":1}')}"},\n{"key":"c/","flags":0,"value":""},{"key":"d","flags":0,"value":"${base64("12\n")}"},{"key":"e","flags":0,"value":"?"},{"key":"f"}\n]`,
    lines: [plainText("a", "Grüße"), pair("b", '{"x":1}'), plainText("c/", ""), pair("d", '"MTIK","contentType":"application/json","encoding":"base64"')],
    rejected: ["4 e: the value is missing or not base64", "4 f: the value is missing"],
    warnings: ["Consul flags"],
  },
  "Consul's HTTP API": { format: "consul", text: `[{"LockIndex":0,"Key":"a","Flags":0,"Value":"${base64("/w==")}","CreateIndex":1},{"Key":"b","Flags":0,"Value":null}]`, lines: [plainText("a", "/w=="), plainText("b", "")] },
  "etcd with --limit": {
    format: "etcd",
    text: `{${ETCD_HEADER},"kvs":[{"key":"${base64("a")}","version":1},{"key":"${base64("ü")}","value":"/wA=","lease":77},{"key":"/w==","value":""}],"more":true,"count":5}\n`,
    lines: [plainText("a", ""), pair("ü", '"/wA=","contentType":"application/octet-stream","encoding":"base64"')],
    rejected: ["1 ÿ: the key is not UTF-8"],
    warnings: ["keys with an etcd lease"],
    incomplete: "it holds 3 of 5 keys",
  },
  "etcd with empty values only": { format: "etcd", options: { format: "etcd" }, text: `{${ETCD_HEADER},"kvs":[{"key":"${base64("a")}"}],"count":1}`, lines: [plainText("a", "")] },
  "etcd without keys": { format: "etcd", text: `{${ETCD_HEADER}}`, lines: [] },
  "a PouchDB dump": {
    format: "pouchdb",
    text: `${DUMP_HEADER}\n{"docs":[{"_id":"a","_rev":"1-x","_revisions":{"start":1,"ids":["x"]},"n":1.0},{"_id":"b","_rev":"2-y","_deleted":true}]}\n{"docs":[{"_id":"_design/x","views":{}},{"_id":"c","_attachments":{}}]}\n{"seq":3}`,
    lines: [pair("a", '{"n":1.0}'), pair("c", "{}")],
    warnings: ["deleted documents", "design and local documents", "attachments"],
  },
  "a truncated PouchDB dump with a stray line": { format: "pouchdb", text: `${DUMP_HEADER}\n{"docs":[{"_id":"a"}]}\n{"note":1}`, lines: [pair("a", "{}")], rejected: ['3: unexpected member "note"'], incomplete: "it holds 1 of 2" },
  "CouchDB's _all_docs": { format: "pouchdb", text: '{"total_rows":2,"offset":0,"rows":[\n{"id":"a","key":"a","value":{"rev":"1-x"},"doc":{"_id":"a","_rev":"1-x","doc":2}},\n{"id":"b","key":"b","value":{"rev":"1-x","deleted":true},"doc":null}\n]}', lines: [pair("a", '{"doc":2}')], warnings: ["deleted documents"] },
  "CouchDB's _all_docs with a limit": { format: "pouchdb", text: '{"total_rows":9,"offset":0,"rows":[{"id":"a","key":"a","doc":{"_id":"a"}}]}', lines: [pair("a", "{}")], incomplete: "it holds 1 of 9" },
  "documents in an array": { format: "pouchdb", text: '[{"_id":"a","__v":3,"x":1},{"x":2}]', lines: [pair("a", '{"__v":3,"x":1}')], rejected: ["1: the document has no _id"] },
  "documents, one per line": { format: "pouchdb", text: '{"_id":"a","x":1}\n{"_id":"b","x":2}\n', lines: [pair("a", '{"x":1}'), pair("b", '{"x":2}')] },
  "a single document": { format: "pouchdb", text: '{"_id":"a","_rev":"1-x","x":1}\n', lines: [pair("a", '{"x":1}')] },
  "variables": {
    format: "env",
    text: '# about\nexport A=1\nB = two words # not this\nC="a \\"b\\"\\n$c" # nor this\nD=\'x\ny\'\nE=\n  F=#1\nnonsense\nG=`q`\nH= # to do',
    lines: [string("A", "1"), string("B", "two words"), string("C", 'a "b"\n$c'), string("D", "x\ny"), string("E", ""), string("F", "#1"), string("G", "q"), string("H", "")],
    rejected: ["9: expected NAME=value"],
    warnings: ["backslash escapes"],
  },
  "variables with PEM blocks": { format: "env", text: `A="${PEM}"\nB=${PEM.replaceAll("\n", " ")}\nC=1 # -----BEGIN KEY-----`, lines: [string("A", PEM), string("B", PEM.replaceAll("\n", " ")), string("C", "1")] },
  "variables with inner quotes": { format: "env", text: 'A="{"x":1}"\nB=\'don\\\'t\'\nC=3', lines: [string("C", "3")], rejected: ["1 A: text follows the closing quote", "2 B: text follows"] },
  "a table of keys and values": {
    format: "table",
    text: 'My keys\r\n\r\nKey;Value;\r\na;"1;5";\r\n b ;042;\r\nc;42;\r\n;;\r\nd;"x\r\ny";\r\n\'=e;\'-5;\r\nf\r\nKey;Value;\r\ng;TRUE',
    lines: [string("a", "1;5"), string(" b ", "042"), pair("c", "42"), string("d", "x\r\ny"), pair("=e", "-5"), pair("g", "true")],
    rejected: ["11 f: the row has no value cell"],
    warnings: ["rows above the header", "spaces around cells were kept", "apostrophes", "repeated header rows", "TRUE and FALSE"],
  },
  "a table below a line of metadata": { format: "table", text: "Saved,today\n\nkey,value\na,1\n", lines: [pair("a", "1")], warnings: ["rows above the header on line 3"] },
  "a table with spaces after its commas": { format: "table", text: 'key, value\na, 1\nb, "x y"\n', lines: [pair("a", "1"), string("b", "x y")], warnings: ["spaces around cells were removed"] },
  "a table whose values are full of another separator": { format: "table", text: "key;value\na;x,y,z\nb;x,y,z\nc;x,y,z;\nd;x,y,z;;\n", lines: ["a", "b", "c", "d"].map((key) => string(key, "x,y,z")) },
  "cells that only look like numbers or JSON": { format: "table", text: TYPED_TABLE, lines: TYPED_CELLS.map((cell, i) => string(`k${i}`, cell)), warnings: ["spaces around cells were kept"] },
  "cells that are numbers or JSON": { format: "table", text: 'key,value\na,-1.5\nb,null\nc,"[1.10, 2]"\n', lines: [pair("a", "-1.5"), pair("b", "null"), pair("c", "[1.10,2]")] },
  "a table with --text": { format: "table", options: { asText: true }, text: "key, value\na, 1\nb,TRUE\nc,'=1\n", lines: [string("a", " 1"), string("b", "TRUE"), string("c", "'=1")] },
  "an export that a spreadsheet saved": { format: "table", text: "key,value,type\r\na,TRUE,json\r\nb,TRUE,text\r\nc,1,\r\nd,1,text/html\r\n", lines: [pair("a", "true"), string("b", "TRUE"), pair("c", "1"), pair("d", '"1","contentType":"text/html"')] },
  "a table with types of its own": { format: "table", text: "key,value,type\na,3,int\nb,x,yes/no\nc,4711,string\n", lines: [pair("a", "3"), string("b", "x"), string("c", "4711")], warnings: ["types other than"] },
  "a column of numbers with one odd cell": { format: "table", text: "key,pay,name\na,7,Ann\nb,15000.0,Bo\nc,.73,3\n", lines: [pair("a", '{"pay":"7","name":"Ann"}'), pair("b", '{"pay":"15000.0","name":"Bo"}'), pair("c", '{"pay":".73","name":"3"}')], warnings: ['column "pay" stays text, because of the cell "15000.0" on line 3'] },
  "a live dump of RIOT": { format: "pairs", text: '{"key":"a","type":"string","operation":"UPDATE","value":"1"}\n{"key":"b","type":"string","operation":"DELETE"}', lines: [string("a", "1")], rejected: ["2: "] },
  "a table with remarks": { format: "table", text: "key,value,note\na,1,old\n", lines: [pair("a", "1")], warnings: ['column "note" was not imported'] },
  "a table with an unnamed column": { format: "table", options: { keyColumn: "id" }, text: "id,city,\n7,Rome,more\n8\n", lines: [pair("7", '{"city":"Rome"}'), pair("8", '{"city":""}')], warnings: ["column 3 has no name", "short rows"] },
  "a table with --key": { format: "table", options: { keyColumn: "ID" }, text: "\ufeffid\tname\tage\n1\tAda\t36\n\tGrace\t85\n2\tZoë\t20\tx\n", lines: [pair("1", '{"name":"Ada","age":36}')], rejected: ["3: the key cell is empty", "4 2: the row has 4 cells"] },
  "a table without a header": { format: "table", options: { keyColumn: "1" }, text: "sep=,\na,1\nb,2\n", lines: [pair("a", "1"), pair("b", "2")] },
  "a table in JSON": { format: "table", options: { keyColumn: "id" }, text: '[{"id":7,"name":"Ada"},{"id":"x","name":"Bo"},{"name":"Cy"},{"id":null}]', lines: [pair("7", '{"name":"Ada"}'), pair("x", '{"name":"Bo"}')], rejected: ['1: the object has no "id"', '1: "id" is neither'] },
  "a TSV with stray quotes in two rows": { format: "table", text: 'key\tvalue\na\t"open\nb\tx\nc\t12"\nd\t"y"\n', lines: [string("a", '"open'), string("b", "x"), string("c", '12"'), string("d", '"y"')], warnings: ["quotes were kept"] },
  "a TSV with text after a quote in its first row": { format: "table", options: { keyColumn: "1" }, text: 'a\t"Heroes" (live)\n', lines: [string("a", '"Heroes" (live)')], warnings: ["quotes were kept"] },
  "a TSV from a spreadsheet": { format: "table", text: 'key\tvalue\na\t"x\ny"\nb\t"1\t""2"""\n', lines: [string("a", "x\ny"), string("b", '1\t"2"')], warnings: ["quotes around cells were removed"] },
  "a TSV in which every cell is quoted": { format: "table", text: '"key"\t"value"\n"a"\t"x\ny\tz"\n', lines: [string("a", "x\ny\tz")] },
  "a TSV with --quotes=keep": { format: "table", options: { quotes: "keep" }, text: 'key\tvalue\na\t"x"\n', lines: [string("a", '"x"')] },
  "a TSV with --quotes=strip": { format: "table", options: { quotes: "strip" }, text: 'key\tvalue\na\t"x\ny\tz"\n', lines: [string("a", "x\ny\tz")] },
  "a table with | and --quotes=keep": { format: "table", options: { quotes: "keep" }, text: 'key|value\na|"x\n', lines: [string("a", '"x')] },
  "mongoexport's lines": { format: "table", text: '{"_id":{"$oid":"ff"},"at":{"$date":"2020"}}\n{"_id":{"$numberLong":"9007199254740993"}}\n{"_id":{"$binary":{"base64":"ABEiM0RVZneImaq7zN3u/w==","subType":"04"}}}\n{"_id":{"a":"b"}}\n', lines: [pair("ff", '{"at":{"$date":"2020"}}'), pair("9007199254740993", "{}"), pair("00112233-4455-6677-8899-aabbccddeeff", "{}")], rejected: ['4: "_id" is neither'] },
  "mongoexport's only line": { format: "table", text: '{"_id":{"$oid":"ff"},"n":1}\n', lines: [pair("ff", '{"n":1}')] },
  "mongoexport's array with --key": { format: "table", options: { keyColumn: "_id" }, text: '[{"_id": {"$oid": "ff"},"n":1}]', lines: [pair("ff", '{"n":1}')] },
  "mongoexport's lines with mixed ids": { format: "pouchdb", text: '{"_id":"a"}\n{"_id":{"$oid":"ff"}}\n', lines: [pair("a", "{}"), pair("ff", "{}")] },
  "--key wins over _id": { format: "table", options: { keyColumn: "login" }, text: '{"_id":"1","login":"ann"}\n{"_id":{"$oid":"ff"},"login":"bo"}\n', lines: [pair("ann", '{"_id":"1"}'), pair("bo", '{"_id":{"$oid":"ff"}}')] },
  "--key wins over key": { format: "table", options: { keyColumn: "n" }, text: '[{"n":5,"key":"k","value":1}]', lines: [pair("5", '{"key":"k","value":1}')] },
};

/** The samples that lose something without refusing a record. */
const LOSSY = [
  ...["pairs that have expired", "a Consul export", "etcd with --limit", "a PouchDB dump"],
  ...["a table with types of its own", "a table with remarks", "a table with an unnamed column"],
];

/** Cuts each message to the length of the expected one. */
function startsOf(messages: readonly string[], expected: readonly string[]): string[] {
  return messages.map((message, i) => message.slice(0, expected[i]?.length));
}

for (const [name, { format, text, options, lines, rejected = [], warnings = [], incomplete }] of Object.entries(samples)) {
  test(`reads ${name}, in chunks of any size and with any line ends`, async (t) => {
    const result = await read(text, options);
    t.deepEqual([result.format, result.lines], [format, lines]);
    t.deepEqual(startsOf(result.rejected, rejected), rejected);
    t.deepEqual(startsOf(result.warnings, warnings), warnings);
    t.is(result.hasLeftOut, LOSSY.includes(name));
    t.is(result.incomplete?.slice(0, incomplete?.length), incomplete);
    for (const size of [1, 2, 7]) t.deepEqual(await read(text, options, [size]), result, `in chunks of ${size}`);
    for (const end of ["\r\n", "\r"]) {
      const other = await read(text.replace(/\r?\n/g, end), options, [1]);
      t.deepEqual([other.format, other.lines.length], [format, lines.length], `with the line end ${JSON.stringify(end)}`);
    }
  });
}

// prettier-ignore
const refusals: readonly (readonly [text: string, message: RegExp, options?: FileOptions])[] = [
  ["user,mail\nada,a@x\n", /no column is named "key"; line 1 has "user", "mail".* --key=user, or use --key=1/],
  ["word,class\nrun,verb\ndoor,key\nred,colour\n", /no column is named "key"; line 1 has "word", "class"/],
  ["user,mail,x\nada,a@x,1\n", /--key=name is not a column of this table; line 1 has "user", "mail", "x"/, { keyColumn: "name" }],
  ['[{"id":1},{"id":2}]', /no member is named "key"; the first object has "id"/],
  [`A=1\nKEY=${PEM}\nB=2\n`, /the PEM block on line 2 spans lines; enclose it in quotes/],
  [`KEY=\n${PEM}\n`, /the PEM block on line 2 spans lines/],
  ['[{"_id":{"a":1},"login":"ann"}]', /such as --key=login$/],
  ['[{"_id":{"a":1}}]', /None of them is a string or a number/],
  ["key,value\na,1\n", /--quotes must be keep or strip/, { quotes: "no" }],
  ['key\tvalue\na\t"x" y\nb\n', /text follows a closing quote.*--quotes=keep/],
  ["key,key\na,b\n", /two columns named "key"/],
  ["login\nann\nbo\n", /it starts with "login", which is only one column/],
  ["login\nann\nbo\n", /only one column/, { keyColumn: "login" }],
  ['"a"\n"b"\n', /unrecognised file format/],
  ["[section]\nname: value\n", /unrecognised file format: it starts with "\[section\]"/],
  [" \n", /empty/],
  ['key,value\na,"open\n', /starts on line 2 is not closed/],
  ['key,value\na,1\nb,"x" y\n', /text follows a closing quote in the row that starts on line 3/],
  ['A="open\nB=1\n', /value of A on line 1 is not closed/],
  ['A="open\nB=1\nC="2"\nD=3\n', /value of A on line 1 is not closed \(the next " is on line 3/],
  ['DIR="D:\\logs\\"\nB="2"\n', /value of DIR on line 1 is not closed.* is an escaped quote/],
  ['[{"key":"a","value":1},{"key":"b"', /ends in the middle of its JSON, on line 1/],
  ['{"a":1,\n"b":}', /invalid JSON on line 2/],
  ['{"a\\q":1}', /bad member name/],
  [`{${ETCD_HEADER},"kvs":[{"key":"${base64("a")}","version":1}],"count":1}`, /without --keys-only, or add --format=etcd/],
  ['{"concord":"export","version":2,"prefix":""}\n', /version 2/],
  ['{\n "concord": "export",\n "prefix": "",\n "version": 1\n}\n{\n "key": "a",\n "value": 1\n}', /has reformatted.*jq -c 'select/],
  ['[{"concord":"export","version":1,"prefix":""},{"key":"a","value":1}]', /has reformatted.*jq -c '\.\[\] \| select/],
  ["```csv\nkey,value\na,1\n```\n", /delete the lines that start with ```/],
  ['// saved today\n{"a":1,"b":2}\n', /JSON has no comments/],
  ["A=1", /does not match --format=json/, { format: "json" }],
  ["A=1", /the formats are concord, consul/, { format: "klingon" }],
  ["A=1", /--encoding=klingon is unknown/, { encoding: "klingon" }],
  ['[{"_id":"a","n":1}]', /--key=n does not apply to --format=pouchdb/, { format: "pouchdb", keyColumn: "n" }],
];

test("an ambiguous or damaged file is refused with its cause", async (t) => {
  for (const [text, message, options] of refusals)
    for (const size of [1, 1_000]) await t.throwsAsync(read(text, options, [size]), { instanceOf: FormatError, message }, text);
});

test("--format also accepts file extensions", async (t) => {
  for (const [text, format, expected] of [
    ['{"a":1}', "json", "object"],
    ['[{"key":"a","value":1}]', "json", "pairs"],
    ['{"key":"a","value":1}\n', "jsonl", "pairs"],
    ["{x},key\na,1\n", "csv", "table"],
  ] as const)
    t.is((await read(text, { format })).format, expected);
});

test("the manual lists every format", (t) => {
  const manual = readFileSync("examples/manual/import-export.md", "utf8").replace(/ +/g, " ");
  for (const { name, title, samples: all } of FORMATS)
    t.true(manual.includes(`| \`${name}\` | ${title} | \`${all.join("`, `")}\` |`), name);
});

test("redis-dump: sorted sets are read, and a dump of several databases is refused", async (t) => {
  const line = (db: number, score: unknown): string =>
    `${JSON.stringify({ db, key: "z", ttl: -1, type: "zset", value: [["a", score]] })}\n`;
  const stored = '{"key":"z","value":{"a":1.5},"collection":"zset"}';
  t.deepEqual((await read(line(5, 1.5) + line(5, "1.5"))).lines, [stored, stored]);
  const message = /^line 2 is from database 5, and earlier ones are from 0; .*--database=5$/;
  await t.throwsAsync(read(line(0, 1) + line(5, 1)), { message });
  await t.throwsAsync(read(`[${line(0, 1)},${line(5, 1)}]`), { message });
  t.is((await read('{"key":"a","value":1,"db":0}\n{"key":"b","value":1,"db":5}')).lines.length, 2, "not a dump of Redis");
});

test("pairs that may be Consul keys without flags are read only if the format is named", async (t) => {
  const file = '[{"key":"a","value":"aGk="}]';
  t.deepEqual((await read(file, { format: "consul" })).lines, ['{"key":"a","value":"hi","contentType":"text/plain; charset=utf-8"}']);
  await t.throwsAsync(read(file), { instanceOf: FormatError, message: /look like base64.*--format=consul.*--format=pairs/ });
  t.deepEqual((await read(file, { format: "pairs" })).lines, [string("a", "aGk=")]);
  for (const other of ['"test"', '"hi"', "1234"])
    t.deepEqual([...(await read(`[{"key":"a","value":"aGk="},{"key":"b","value":${other}}]`)).warnings], [], other);
});

test("a listing of etcd's v2 API is refused by its name, unless it is meant as an object", async (t) => {
  const file = '{"action":"get","node":{"dir":true,"nodes":[{"key":"/a","value":"1"}]}}';
  await t.throwsAsync(read(file), { message: /etcd's v2 API.*jq/ });
  t.is((await read(file, { format: "object" })).lines.length, 2);
});

test("an object of Redis databases is read as keys only if its format is named", async (t) => {
  for (const file of ['{"0":{"k":"v"}}', '{"db0":{"a":1},"db20":{}}']) {
    for (const format of [undefined, "json"])
      await t.throwsAsync(read(file, { format }), { message: /look like Redis databases.*jq.*--database=0.*--format=object/ });
    t.is((await read(file, { format: "object" })).format, "object");
  }
  for (const file of ['{"0":"zero"}', '{"0":{},"name":{}}', '{"16":{}}']) t.is((await read(file)).format, "object", file);
});

test("YAML is refused by its name", async (t) => {
  const message = /^the file is YAML.*yq -o=json/;
  for (const file of ["# settings\napp:\n  port: 80\n", "---\nport: 80\n", "- key: a\n  value: 1\n"])
    await t.throwsAsync(read(file), { message }, file);
  await t.throwsAsync(read("hosts: a,b\nports: 1,2\n", { fileName: "app.yml" }), { message });
  t.is((await read('{"a":1}', { fileName: "app.yaml" })).format, "object");
});

test("in whole rows a column has one type, and a header is found below many lines of notes", async (t) => {
  const notes = Array.from({ length: 150 }, (_, at) => `note ${at}\n`).join("");
  const { lines } = await read(`${notes}sku,zip,price,stock\na,02134,19.99,\nb,60601,19.90,7\n`, { keyColumn: "sku" });
  t.deepEqual(lines, [pair("a", '{"zip":"02134","price":"19.99","stock":""}'), pair("b", '{"zip":"60601","price":"19.90","stock":7}')]);
  t.deepEqual((await read("key,value\na,02134\nb,60601\n")).lines, [pair("a", '"02134"'), pair("b", "60601")]);
});

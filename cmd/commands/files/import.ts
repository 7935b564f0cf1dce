/**
 * `concord import`: keys out of a file in whatever form others write them, or out of a Redis server.
 *
 * Results go to standard output: how many keys were new, changed and equal. What the file was recognised as, what was left out and which lines were refused stands on
 * standard error.
 */
import { FORMS, FORM_NAMES } from "../../../lib/client/formats/formats.ts";
import { isItem, type Bad, type Found } from "../../../lib/client/formats/found.ts";
import { KeySet } from "../../../lib/client/formats/key-set.ts";
import { environmentName } from "../../cli/arguments.ts";
import { SEVERAL_NODES, withClientOfSeveral } from "../../cli/client.ts";
import { createCommand, type Terminal, type Values } from "../../cli/command.ts";
import { openGiven, openServer, type Given } from "./file.ts";
import { createLoader, type Tally } from "./load.ts";
import { createProgress } from "./progress.ts";
import { deleteOthers } from "./replace.ts";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";
import { printable } from "../../cli/terminal.ts";
import type { Client } from "../../../lib/client/sdk/client.ts";

/** Refused lines that are shown; --json has more of them. */
const SHOWN_MAX = 20;

const args = {
  file: { type: "positional", required: false, description: "The file, or - for standard input." },
  from: {
    type: "string",
    valueHint: "redis://localhost:6379/0",
    description: "Instead of a FILE: a Redis server, whose keys are copied. It takes the package redis.",
  },
  key: {
    type: "string",
    valueHint: "COLUMN",
    description: "Of a table: the column that holds the keys. Its number, when the first row is data already.",
  },
  prefix: { type: "string", valueHint: "user/", default: "", description: "Takes only keys that begin with it, and replaces no others." },
  under: { type: "string", valueHint: "app/", default: "", description: "Puts this before each key." },
  "only-new": { type: "boolean", description: "Leaves keys alone that are there." },
  replace: {
    type: "boolean",
    description: "Also deletes the keys that the file lacks; of an export of a prefix, and with --prefix or --under, only below that.",
  },
  "dry-run": { type: "boolean", description: "Writes nothing: counts new, changed and equal keys." },
  format: { type: "string", valueHint: "NAME", description: `What the file is, where it is not recognised: ${FORM_NAMES.join(", ")}.` },
  encoding: { type: "string", valueHint: "windows-1251", description: "Of the text, where it is not recognised." },
  json: { type: "boolean", description: "Prints the numbers as JSON, with the refused lines." },
  ...SEVERAL_NODES,
} as const;

export const importCommand = createCommand({
  name: "import",
  summary: "reads keys from a file of any usual form, or from Redis",
  details: [
    `It recognises by itself, in any usual encoding and packed with gzip: ${FORMS.map(({ title, samples }) => `${title} (${samples.join(" or ")})`).join("; ")}.`,
    "A file is read to its end before the first key is written. Then each line is stored or refused by itself, and refused ones are named. What is there already is not written again, so that a second run goes on where " +
      "the first one ended. What was deleted by mistake comes back, on all nodes.",
    "Exit code 1: some lines were refused. A whole node is brought back by concord restore, from what concord backup has copied.",
  ],
  args,
  conflicts: [["only-new", "replace"]],
  // A variable that was meant for another command must not make this one delete.
  typed: ["prefix", "under", "replace"],
  examples: [
    ["concord import all.jsonl", "what concord export has written"],
    ["concord import users.csv --key=email --under=user/ --dry-run", "a table, to see what would change"],
    ["consul kv export | concord import -", "all keys of Consul"],
    ["concord import --from=redis://localhost:6379/0", "all keys of Redis"],
    ["concord import users.jsonl --replace", "the users as they were, without those that came since"],
  ],
  run,
});

async function run(values: Values<typeof args>, terminal: Terminal): Promise<number> {
  const { file, key, format, encoding, prefix, under, json, "dry-run": dryRun, ...others } = values;
  // What is typed wins over a variable.
  const from = file !== undefined && terminal.env[environmentName("from")] === others.from ? undefined : others.from;
  const { stdout, stderr } = terminal;
  if (from !== undefined && file !== undefined) throw usageFailure("a FILE and --from: say one of them");
  if (!prefix.startsWith(under) && !under.startsWith(prefix))
    throw usageFailure(`no key begins both with --under=${under} and with --prefix=${prefix}`);
  const progress = createProgress(stderr);
  const say = (text: string): void => {
    progress.clear();
    stderr.write(`concord import: ${text}\n`);
  };
  const notes = new Map<string, number>();
  const onNote = (what: string, times = 1): void => void notes.set(what, (notes.get(what) ?? 0) + times);
  const onLook = (keys: number): void => progress.show("looking through the file", keys);
  const options = { format, encoding, keyColumn: key, onNote, onLook };
  const given = from === undefined ? await openGiven(file, terminal, options) : await openServer(from, options);
  try {
    say(`recognised: ${given.title}`);
    const wanted: Wanted = { prefix, under, dryRun, onlyNew: others["only-new"], replace: others.replace };
    const done = await withClientOfSeveral(values, (client) =>
      load(given, client, wanted, {
        say,
        hasOthers: values.node.includes(","),
        show: (count) => progress.show("import", count, given.keys && count / given.keys),
      }),
    );
    progress.clear();
    for (const [what, times] of notes) say(`${what} (${times})`);
    if (done.ignored.size > 0) say(`left out what has no meaning here: ${[...done.ignored].map((name) => printable(name)).join(", ")}`);
    if (done.repeated > 0 && from === undefined) say(`${done.repeated} lines have a key that stood there before; the last one counts`);
    if (json) stdout.write(`${JSON.stringify({ form: given.form, dryRun, ...numbersOf(done), bad: done.bad })}\n`);
    else {
      for (const bad of done.bad.slice(0, SHOWN_MAX)) say(`refused: ${placeOf(bad)}${bad.why}`);
      if (done.refused > SHOWN_MAX) say(`refused: ${done.refused - SHOWN_MAX} more; --json lists them`);
      stdout.write(`${dryRun ? "dry run: " : ""}${sentenceOf(done)}\n`);
    }
    return done.refused > 0 ? EXIT.needsPerson : EXIT.done;
  } finally {
    progress.clear();
    given.close();
  }
}

interface Wanted {
  readonly prefix: string;
  readonly under: string;
  readonly dryRun: boolean;
  readonly onlyNew: boolean;
  readonly replace: boolean;
}

interface Reporting {
  readonly say: (text: string) => void;
  readonly show: (count: number) => void;
  readonly hasOthers: boolean;
}

interface Done extends Tally {
  /** Undefined without --replace. */
  readonly deleted: number | undefined;
}

async function load(given: Given, client: Client, wanted: Wanted, { say, show, hasOthers }: Reporting): Promise<Done> {
  const { dryRun, onlyNew, replace } = wanted;
  const keys = replace || !given.isUnique ? new KeySet() : undefined;
  let waitsFor = "";
  const onWait = (why: string): void => {
    if (why !== waitsFor) say(`${why}; waiting`);
    waitsFor = why;
  };
  const loader = createLoader({ client, hasOthers, dryRun, onlyNew, keys, onWait });
  let count = 0;
  for await (const found of given.read()) {
    count += found.length;
    await loader.add(found.flatMap((one) => placed(one, wanted) ?? []));
    show(count);
  }
  const tally = await loader.end();
  if (!replace) return { ...tally, deleted: undefined };
  if (tally.refused > 0) {
    say("nothing was deleted: mend the lines that are refused, and run it again");
    return { ...tally, deleted: 0 };
  }
  if (keys!.size === 0)
    throw new Failure(EXIT.usage, "there is no key to take, and --replace would delete all: concord del --prefix does that");
  return { ...tally, deleted: await deleteOthers(client, keys!, scopeOf(given, wanted), dryRun) };
}

/** Undefined for a key that is not asked for. */
function placed(found: Found, { prefix, under }: Wanted): Found | undefined {
  if (!isItem(found) || (prefix === "" && under === "")) return found;
  const key = under + found.key;
  return key.startsWith(prefix) ? { ...found, key } : undefined;
}

/** Below which keys are deleted that the file lacks: the longest of the beginnings that hold for all of them. */
function scopeOf(given: Given, { prefix, under }: Wanted): string {
  const ofFile = under + given.prefix;
  return prefix.length > ofFile.length ? prefix : ofFile;
}

function placeOf({ line, key }: Bad): string {
  const named = key === undefined ? "" : `key ${JSON.stringify(key.length > 100 ? `${key.slice(0, 100)}…` : key)}`;
  const place = [line > 0 ? `line ${line}` : "", named].filter((part) => part !== "").join(", ");
  return place === "" ? "" : `${place}: `;
}

function numbersOf({ new: added, changed, equal, kept, deleted, repeated, refused }: Done): Record<string, number | undefined> {
  return { new: added, changed, equal, kept, deleted, repeated, refused };
}

function sentenceOf({ new: added, changed, equal, kept, deleted, refused }: Done): string {
  const of = (count: number, what: string): string => `${count.toLocaleString("en")} ${what}`;
  const parts = [of(added, "new"), of(changed, "changed"), of(equal, "equal")];
  if (kept > 0) parts.push(of(kept, "left as they are"));
  if (deleted !== undefined) parts.push(of(deleted, "deleted"));
  if (refused > 0) parts.push(of(refused, "refused"));
  return parts.join(", ");
}

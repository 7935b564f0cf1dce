/**
 * `concord put`, `get`, `del` and `ls`: a node's keys from the command line, made for scripts as much as for people. Results go
 * to standard output and nothing else does; whether a key was there is the exit code.
 */
import type { Client, ClientEntry } from "../../lib/client/sdk/client.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand, type Terminal } from "../cli/command.ts";
import { EXIT, Failure, usageFailure } from "../cli/exit.ts";
import { isFile, printable, writeAll, type Output } from "../cli/terminal.ts";
import {
  almostJson,
  isText,
  jsonOf,
  sizeOf,
  storedOf,
  stringValue,
  textIn,
  valueOfFile,
  writtenOut,
  type StoredValue,
} from "../cli/values.ts";
import { IF_MATCH, readIfMatch, readTtl } from "../cli/write-flags.ts";

const KEY = { type: "positional", required: true, description: "The key." } as const;

export const put = createCommand({
  name: "put",
  summary: "writes a value",
  details: [
    'A VALUE that is JSON is stored as that JSON: 42 is a number, true a boolean, {"a":1} an object. Anything else is stored as a ' +
      "string; with --string, everything is.",
    "Without a VALUE, or with -, it is read from standard input, and any file comes back from get as it was: JSON stays JSON, lines of text become a " +
      "string, and what is neither keeps its bytes and a media type, which is said on standard error. Only a byte order mark before JSON is left out.",
    "OK means that the value is safe on the disk of the node that was asked, which hands it on to the others.",
  ],
  args: {
    key: KEY,
    value: { type: "positional", required: false, description: "JSON, or any text." },
    string: {
      type: "boolean",
      description: "Stores the VALUE as a string, also when it is JSON; from standard input less one line break at its end.",
    },
    type: { type: "string", valueHint: "image/png", description: "Stores exactly the bytes that are given, with this media type." },
    ttl: { type: "string", valueHint: "60", description: "Seconds until the value is gone. Default: it stays." },
    "if-match": IF_MATCH,
    json: { type: "boolean", description: "Prints the node's receipt as JSON instead of OK." },
    ...CLIENT_FLAGS,
  },
  conflicts: [["string", "type"]],
  examples: [
    ["concord put hello world", 'stores the string "world"'],
    ["concord put answer 42", "stores a number"],
    ["concord put zip 01234 --string", "stores a string of digits"],
    ["concord put logo < logo.png", "stores a file"],
    ["concord put session/9 abc --ttl=60", "stores it for a minute"],
  ],
  async run({ key, value, string, type, ttl, "if-match": ifMatch, json, ...asking }, terminal) {
    const options = { ...readTtl(ttl), ...readIfMatch(ifMatch) };
    const given =
      value === undefined || value === "-" ? await readFile(terminal, value, { string, type }) : readWord(value, { string, type });
    const receipt = await withClient(asking, (client) => write(client, key, given, options));
    if (given.note !== undefined) terminal.stderr.write(`concord put: ${given.note}\n`);
    terminal.stdout.write(json ? `${JSON.stringify(receipt)}\n` : "OK\n");
    return EXIT.done;
  },
});

export const get = createCommand({
  name: "get",
  summary: "reads a value",
  details: [
    "Prints a string as a line and anything else as it was written: into a file to the byte, on a terminal or into a pipe JSON with a line end behind it. " +
      "With --json, everything is JSON on one line. Exit code 1: the key is not there.",
  ],
  args: {
    key: KEY,
    json: { type: "boolean", description: "Prints the value as JSON, whatever it is; bytes that are no text as base64." },
    exact: { type: "boolean", description: "Adds no line end to JSON in a pipe either." },
    ...CLIENT_FLAGS,
  },
  conflicts: [["json", "exact"]],
  examples: [
    ["concord get hello", "prints world"],
    ["concord get hello --json", 'prints "world"'],
    ["concord get logo > logo.png", "writes a file"],
    ["concord get hello --node=http://localhost:8003", "asks another node"],
    ["concord get hello --node=https://localhost:8001 --tls-ca=certs/ca.crt --token-file=tokens", "asks one that is guarded"],
  ],
  async run({ key, json, exact, ...asking }, { stdout }) {
    const found = await withClient(asking, (client) => client.read(key));
    if (found === undefined) throw missing(key);
    const value = storedOf(found);
    if (json) await writeAll(stdout, `${jsonOf(value)}\n`);
    else if (stdout.isTTY === true)
      await writeAll(stdout, withLineEnd(isText(value) ? shownText(value) : `${sizeOf(value)} (into a file: concord get KEY > FILE)`));
    else await writeBytes(stdout, value, exact || isFile(stdout));
    return EXIT.done;
  },
});

export const del = createCommand({
  name: "del",
  summary: "deletes a key, or all keys with a prefix",
  details: [
    "A deletion reaches the other nodes as a write does, and is not undone by a node that was away. Exit code 1: the key is not there.",
    "With --prefix it deletes at once, without asking, and prints how many keys there were; concord ls --prefix=… shows them before.",
  ],
  args: {
    key: { ...KEY, required: false },
    prefix: { type: "string", valueHint: "session/", description: "Instead of a KEY: all keys that begin with it." },
    "if-match": IF_MATCH,
    json: { type: "boolean", description: "Prints JSON instead of OK, or of the number." },
    ...CLIENT_FLAGS,
  },
  conflicts: [["prefix", "if-match"]],
  typed: ["prefix"],
  examples: [
    ["concord del hello", "deletes it everywhere"],
    ["concord del --prefix=session/", "deletes all sessions, and says how many"],
  ],
  async run({ key, prefix, "if-match": ifMatch, json, ...asking }, { stdout }) {
    if (prefix !== undefined) {
      if (key !== undefined) throw usageFailure("a KEY and --prefix: say one of them");
      if (prefix === "") throw usageFailure("--prefix is empty, which would be every key: say how those begin that are to go");
      const deleted = await withClient(asking, ({ store }) => store.deleteMany({ prefix }));
      stdout.write(json ? `${JSON.stringify({ prefix, deleted })}\n` : `${deleted}\n`);
      return EXIT.done;
    }
    if (key === undefined) throw usageFailure("the KEY is missing");
    const deleted = await withClient(asking, (client) =>
      ifMatch === undefined ? client.delete(key) : client.store.delete(key, readIfMatch(ifMatch)),
    );
    if (!deleted) throw missing(key);
    stdout.write(json ? `${JSON.stringify({ key, deleted })}\n` : "OK\n");
    return EXIT.done;
  },
});

export const ls = createCommand({
  name: "ls",
  summary: "lists the keys",
  details: [
    "One line a key, in the order of their bytes, as they come from the node: a store of any size can be listed. " +
      "Control characters in a key are shown as escapes; --json prints each line as JSON, which is exact.",
  ],
  args: {
    prefix: { type: "string", valueHint: "user/", description: "Only keys that begin with it." },
    limit: { type: "string", valueHint: "10", description: "So many keys at most." },
    reverse: { type: "boolean", description: "The last key first." },
    values: {
      type: "boolean",
      description: "Prints the value as JSON after each key, with a tab between them; of bytes that are no text how many.",
    },
    json: {
      type: "boolean",
      description: "Each line is JSON: the key as a string, with --values an object of key, value, and what else POST /store takes back.",
    },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord ls", "all keys"],
    ["concord ls --prefix=user/ --limit=10", "the first ten users"],
    ["concord ls --values --json", "everything, a pair a line; concord export keeps more"],
  ],
  async run({ prefix, limit, reverse, values, json, ...asking }, { stdout }) {
    if (limit !== undefined && !/^[1-9]\d{0,14}$/.test(limit))
      throw usageFailure(`--limit is a number of keys, not ${JSON.stringify(limit)}`);
    const range = {
      values,
      ...(prefix !== undefined && { prefix }),
      ...(limit !== undefined && { limit: Number(limit) }),
      ...(reverse && { reverse }),
    };
    await withClient(asking, async (client) => {
      let lines = "";
      for await (const entry of client.entries(range)) {
        const name = json ? JSON.stringify(entry.key) : printable(entry.key);
        if (!values) lines += `${name}\n`;
        else lines += json ? `${jsonLine(entry)}\n` : `${name}\t${shownValue(entry)}\n`;
        if (lines.length < CHUNK_CHARS) continue;
        await writeAll(stdout, lines);
        lines = "";
      }
      await writeAll(stdout, lines);
    });
    return EXIT.done;
  },
});

/** Lines that are written at once: few enough writes, and the first of them soon. */
const CHUNK_CHARS = 32 * 1024;

/** More than a node takes: its own refusal then says what the limit is. */
const STDIN_BYTES_MAX = 64 * 1024 * 1024;

function missing(key: string): Failure {
  return new Failure(EXIT.keyMissing, `key not found: ${printable(key)}`);
}

interface Given extends StoredValue {
  /** Typed, and not read from a file. */
  readonly isWord?: boolean;
  /** What may surprise, for standard error. */
  readonly note?: string | undefined;
}

interface Wanted {
  readonly string: boolean;
  readonly type: string | undefined;
}

function readWord(text: string, { string, type }: Wanted): Given {
  if (type !== undefined) return { contentType: type, bytes: Buffer.from(text, "utf8") };
  if (!string && isJson(text)) return { contentType: "", bytes: Buffer.from(text, "utf8"), isWord: true };
  const doubt = string ? undefined : doubtOf(text);
  return { ...stringValue(text), isWord: true, note: doubt && `${doubt}; in a shell, JSON stands in single quotes` };
}

async function readFile(terminal: Terminal, value: string | undefined, { string, type }: Wanted): Promise<Given> {
  const bytes = await readStdin(terminal, value);
  if (type !== undefined) return { contentType: type, bytes };
  const text = textIn(bytes);
  if (string) {
    if (text === undefined) throw new Failure(EXIT.usage, "standard input is not valid UTF-8, and so no string; leave --string out");
    return stringValue(text.replace(/\r?\n$/, ""));
  }
  const given = valueOfFile(bytes);
  if (given.contentType !== "") return { ...given, note: `stored as ${sizeOf(given)}` };
  const isMarked = text?.startsWith("\ufeff") === true;
  return { ...given, note: isMarked ? "left out the byte order mark; --type=text/plain keeps it" : doubtOf(text ?? "") };
}

/** Somebody meant JSON and wrote something else, or their shell has taken the quotes. */
function doubtOf(text: string): string | undefined {
  const problem = almostJson(text);
  return problem === undefined ? undefined : `stored as text, since it is not JSON: ${problem}`;
}

const JSON_TYPE = "application/json";

/** What is typed goes the way that every node knows, also those that others have written. Resolves with the receipt. */
async function write(
  client: Client,
  key: string,
  given: Given,
  options: { readonly ttlMs?: number; readonly ifMatch?: string },
): Promise<object> {
  const text = given.contentType === "" ? Buffer.from(given.bytes).toString("utf8") : "";
  const isSimple = Object.keys(options).length === 0 && (given.isWord === true || /^".*"$/s.test(text));
  if (isSimple) return (await client.putText(key, text)) as object;
  const contentType = given.contentType === "" ? JSON_TYPE : given.contentType;
  const { copies, token } = await client.store.put(key, new Uint8Array(given.bytes), { ...options, contentType });
  return { key, stored: true, copies, token };
}

async function readStdin({ stdin }: Terminal, value: string | undefined): Promise<Uint8Array> {
  const lacking = usageFailure("the VALUE is missing: write it after the key, or pipe it in");
  if (value === undefined && stdin.isTTY === true) throw lacking;
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of stdin) {
    bytes += chunk.length;
    if (bytes > STDIN_BYTES_MAX) throw new Failure(EXIT.usage, `standard input holds more than ${STDIN_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  // Nobody means the nothing that a job without a terminal is given; whoever does writes a dash, or names an empty file.
  if (value === undefined && bytes === 0 && !isFile(stdin)) throw lacking;
  return Buffer.concat(chunks);
}

/** `isExact`: JSON, too, without a line end that it was not written with. */
async function writeBytes(stdout: Output, value: StoredValue, isExact: boolean): Promise<void> {
  const bytes = writtenOut(value);
  const text = textIn(bytes);
  if (text === undefined) await writeAll(stdout, bytes);
  else await writeAll(stdout, isExact || value.contentType !== "" ? text : withLineEnd(text));
}

function shownText(value: StoredValue): string {
  return printable(Buffer.from(writtenOut(value)).toString("utf8"), { keepLines: true });
}

function withLineEnd(text: string): string {
  return text.endsWith("\n") ? text : `${text}\n`;
}

function jsonLine({ key, text, contentType, encoding, ttl }: ClientEntry): string {
  return `{"key":${JSON.stringify(key)},"value":${text}${JSON.stringify({ contentType, encoding, ttl }).replace("{", ",").replace(/^,}$/, "}")}`;
}

function shownValue(entry: ClientEntry): string {
  return entry.encoding === "base64" ? sizeOf(storedOf(entry)) : entry.text;
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * `concord put`, `get`, `del` and `ls`. For use in scripts, standard output carries only results, and the exit code reports whether the key
 * exists.
 */
import type { Client, ClientEntry } from "../../lib/client/sdk/client.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand, type Terminal } from "../cli/command.ts";
import { EXIT, Failure, usageFailure } from "../cli/exit.ts";
import { isFile, printable, writeAll, type Output } from "../cli/terminal.ts";
import {
  jsonSyntaxError,
  isText,
  jsonOf,
  sizeOf,
  storedOf,
  stringValue,
  decodeText,
  valueOfFile,
  toFileBytes,
  type StoredValue,
} from "../cli/values.ts";
import { IF_MATCH, readIfMatch, readTtl } from "../cli/write-flags.ts";

const KEY = { type: "positional", required: true, description: "The key." } as const;

export const put = createCommand({
  name: "put",
  summary: "writes a value",
  details: [
    'A VALUE that is valid JSON is stored as JSON: 42 is a number, true a boolean, {"a":1} an object. Anything else is stored as a ' +
      "string. Use --string to always store a string.",
    "If VALUE is omitted or is -, it is read from standard input. JSON is stored as JSON and lines of text as a string. Other data " +
      "is stored as bytes with a media type, which is reported on standard error. concord get returns the same file, except that a " +
      "byte order mark before JSON is removed.",
    "OK means that the value is durable on this node's disk. The node then replicates it to its peers.",
  ],
  args: {
    key: KEY,
    value: { type: "positional", required: false, description: "JSON, or any text." },
    string: {
      type: "boolean",
      description: "Stores VALUE as a string even if it is valid JSON. Removes one trailing newline from standard input.",
    },
    type: { type: "string", valueHint: "image/png", description: "Stores the exact bytes with this media type." },
    ttl: { type: "string", valueHint: "60", description: "Seconds until the value expires. Without it, the value never expires." },
    "if-match": IF_MATCH,
    json: { type: "boolean", description: "Prints the node's receipt as JSON instead of OK." },
    ...CLIENT_FLAGS,
  },
  conflicts: [["string", "type"]],
  examples: [
    ["concord put hello world", 'store the string "world"'],
    ["concord put answer 42", "store a number"],
    ["concord put zip 01234 --string", "store digits as a string"],
    ["concord put logo < logo.png", "store a file"],
    ["concord put session/9 abc --ttl=60", "store a value for one minute"],
  ],
  async run({ key, value, string, type, ttl, "if-match": ifMatch, json, ...connection }, terminal) {
    const options = { ...readTtl(ttl), ...readIfMatch(ifMatch) };
    const input =
      value === undefined || value === "-" ? await readFile(terminal, value, { string, type }) : readArgument(value, { string, type });
    const receipt = await withClient(connection, (client) => write(client, key, input, options));
    if (input.note !== undefined) terminal.stderr.write(`concord put: ${input.note}\n`);
    terminal.stdout.write(json ? `${JSON.stringify(receipt)}\n` : "OK\n");
    return EXIT.done;
  },
});

export const get = createCommand({
  name: "get",
  summary: "reads a value",
  details: [
    "Prints a string as a line of text, and any other value exactly as it was written. On a terminal or in a pipe, a newline is " +
      "added after JSON.",
    "Exit code 1: the key does not exist.",
  ],
  args: {
    key: KEY,
    json: { type: "boolean", description: "Prints any value as one line of JSON. Binary data is encoded as base64." },
    exact: { type: "boolean", description: "Does not add a newline after JSON in a pipe." },
    ...CLIENT_FLAGS,
  },
  conflicts: [["json", "exact"]],
  examples: [
    ["concord get hello", "print world"],
    ["concord get hello --json", 'print "world"'],
    ["concord get logo > logo.png", "save a value to a file"],
    ["concord get hello --node=http://localhost:8003", "read from another node"],
    [
      "concord get hello --node=https://localhost:8001 --tls-ca=certs/ca.crt --token-file=tokens",
      "read from a node that uses TLS and tokens",
    ],
  ],
  async run({ key, json, exact, ...connection }, { stdout }) {
    const found = await withClient(connection, (client) => client.read(key));
    if (found === undefined) throw keyNotFound(key);
    const value = storedOf(found);
    if (json) await writeAll(stdout, `${jsonOf(value)}\n`);
    else if (stdout.isTTY === true)
      await writeAll(
        stdout,
        withLineEnd(isText(value) ? shownText(value) : `${printable(sizeOf(value))} (to save it: concord get KEY > FILE)`),
      );
    else await writeBytes(stdout, value, exact || isFile(stdout));
    return EXIT.done;
  },
});

export const del = createCommand({
  name: "del",
  summary: "deletes a key, or all keys with a prefix",
  details: [
    "A deletion is replicated like a write. A node that was offline does not bring the key back.",
    "With --prefix, the command deletes without asking for confirmation and prints the number of deleted keys. To preview them, use " +
      "concord ls --prefix=….",
    "Exit code 1: the key does not exist.",
  ],
  args: {
    key: { ...KEY, required: false },
    prefix: { type: "string", valueHint: "session/", description: "Deletes all keys with this prefix, instead of one KEY." },
    "if-match": IF_MATCH,
    json: { type: "boolean", description: "Prints the result as JSON." },
    ...CLIENT_FLAGS,
  },
  conflicts: [["prefix", "if-match"]],
  typed: ["prefix"],
  examples: [
    ["concord del hello", "delete a key on all nodes"],
    ["concord del --prefix=session/", "delete all sessions and print how many there were"],
  ],
  async run({ key, prefix, "if-match": ifMatch, json, ...connection }, { stdout }) {
    if (prefix !== undefined) {
      if (key !== undefined) throw usageFailure("give either a KEY or --prefix, not both");
      if (prefix === "") throw usageFailure("--prefix must not be empty: that would delete every key");
      const deleted = await withClient(connection, ({ store }) => store.deleteMany({ prefix }));
      stdout.write(json ? `${JSON.stringify({ prefix, deleted })}\n` : `${deleted}\n`);
      return EXIT.done;
    }
    if (key === undefined) throw usageFailure("the KEY is missing");
    const deleted = await withClient(connection, (client) =>
      ifMatch === undefined ? client.delete(key) : client.store.delete(key, readIfMatch(ifMatch)),
    );
    if (!deleted) throw keyNotFound(key);
    stdout.write(json ? `${JSON.stringify({ key, deleted })}\n` : "OK\n");
    return EXIT.done;
  },
});

export const ls = createCommand({
  name: "ls",
  summary: "lists the keys",
  details: [
    "Prints one key per line, in byte order. The output is streamed, so the store can be of any size. Control characters in keys " +
      "are escaped. Use --json to get the exact keys.",
  ],
  args: {
    prefix: { type: "string", valueHint: "user/", description: "Only keys with this prefix." },
    limit: { type: "string", valueHint: "10", description: "The maximum number of keys." },
    reverse: { type: "boolean", description: "Lists the keys in reverse order." },
    values: {
      type: "boolean",
      description: "Prints a tab and the value as JSON after each key. For binary data, prints the size.",
    },
    json: {
      type: "boolean",
      description: "Prints each key as a JSON string. With --values, prints objects in the format that POST /store accepts.",
    },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord ls", "list all keys"],
    ["concord ls --prefix=user/ --limit=10", "list the first ten users"],
    ["concord ls --values --json", "print all keys and values (concord export includes more metadata)"],
  ],
  async run({ prefix, limit, reverse, values, json, ...connection }, { stdout }) {
    if (limit !== undefined && !/^[1-9]\d{0,14}$/.test(limit))
      throw usageFailure(`--limit must be a positive whole number, not ${JSON.stringify(limit)}`);
    const range = {
      values,
      ...(prefix !== undefined && { prefix }),
      ...(limit !== undefined && { limit: Number(limit) }),
      ...(reverse && { reverse }),
    };
    await withClient(connection, async (client) => {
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

/** Output is buffered up to this size: large enough to save writes, small enough that the first lines appear quickly. */
const CHUNK_CHARS = 32 * 1024;

/** Above any node's value limit, so that the node's own error normally reports the actual limit. */
const STDIN_BYTES_MAX = 64 * 1024 * 1024;

function keyNotFound(key: string): Failure {
  return new Failure(EXIT.keyMissing, `key not found: ${printable(key)}`);
}

interface Input extends StoredValue {
  /** True if the value was a command-line argument. */
  readonly isArgument?: boolean;
  /** A notice for standard error about how the value was stored. */
  readonly note?: string | undefined;
}

interface InputFlags {
  readonly string: boolean;
  readonly type: string | undefined;
}

function readArgument(text: string, { string, type }: InputFlags): Input {
  if (type !== undefined) return { contentType: type, bytes: Buffer.from(text, "utf8") };
  if (!string && isJson(text)) return { contentType: "", bytes: Buffer.from(text, "utf8"), isArgument: true };
  const warning = string ? undefined : jsonWarning(text);
  return { ...stringValue(text), isArgument: true, note: warning && `${warning}; in a shell, put JSON in single quotes` };
}

async function readFile(terminal: Terminal, value: string | undefined, { string, type }: InputFlags): Promise<Input> {
  const bytes = await readStdin(terminal, value);
  if (type !== undefined) return { contentType: type, bytes };
  const text = decodeText(bytes);
  if (string) {
    if (text === undefined)
      throw new Failure(EXIT.usage, "standard input is not valid UTF-8 and cannot be stored as a string; omit --string");
    return stringValue(text.replace(/\r?\n$/, ""));
  }
  const input = valueOfFile(bytes);
  if (input.contentType !== "") return { ...input, note: `stored as ${sizeOf(input)}` };
  const isMarked = text?.startsWith("\ufeff") === true;
  return { ...input, note: isMarked ? "removed the byte order mark; --type=text/plain keeps it" : jsonWarning(text ?? "") };
}

/** Warns about text that looks like JSON but is invalid, often because the shell removed the quotes. */
function jsonWarning(text: string): string | undefined {
  const problem = jsonSyntaxError(text);
  return problem === undefined ? undefined : `stored as text, since it is not JSON: ${problem}`;
}

const JSON_TYPE = "application/json";

/** Simple values are written with the base protocol, which other implementations also support. Resolves with the receipt. */
async function write(
  client: Client,
  key: string,
  input: Input,
  options: { readonly ttlMs?: number; readonly ifMatch?: string },
): Promise<object> {
  const text = input.contentType === "" ? Buffer.from(input.bytes).toString("utf8") : "";
  const isSimple = Object.keys(options).length === 0 && (input.isArgument === true || /^".*"$/s.test(text));
  if (isSimple) return (await client.putText(key, text)) as object;
  const contentType = input.contentType === "" ? JSON_TYPE : input.contentType;
  const { copies, token } = await client.store.put(key, new Uint8Array(input.bytes), { ...options, contentType });
  return { key, stored: true, copies, token };
}

async function readStdin({ stdin }: Terminal, value: string | undefined): Promise<Uint8Array> {
  const missingValue = usageFailure("the VALUE is missing: write it after the key, or pipe it in");
  if (value === undefined && stdin.isTTY === true) throw missingValue;
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of stdin) {
    bytes += chunk.length;
    if (bytes > STDIN_BYTES_MAX) throw new Failure(EXIT.usage, `standard input is larger than ${STDIN_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  // Empty input usually means a job without a terminal, not an empty value. To store an empty value, pass - or redirect an empty file.
  if (value === undefined && bytes === 0 && !isFile(stdin)) throw missingValue;
  return Buffer.concat(chunks);
}

/** If `isExact` is true, do not add a newline after JSON. */
async function writeBytes(stdout: Output, value: StoredValue, isExact: boolean): Promise<void> {
  const bytes = toFileBytes(value);
  const text = decodeText(bytes);
  if (text === undefined) await writeAll(stdout, bytes);
  else await writeAll(stdout, isExact || value.contentType !== "" ? text : withLineEnd(text));
}

function shownText(value: StoredValue): string {
  return printable(Buffer.from(toFileBytes(value)).toString("utf8"), { keepLines: true });
}

function withLineEnd(text: string): string {
  return text.endsWith("\n") ? text : `${text}\n`;
}

function jsonLine({ key, text, contentType, encoding, ttl }: ClientEntry): string {
  return `{"key":${JSON.stringify(key)},"value":${text}${JSON.stringify({ contentType, encoding, ttl }).replace("{", ",").replace(/^,}$/, "}")}`;
}

function shownValue(entry: ClientEntry): string {
  return entry.encoding === "base64" ? printable(sizeOf(storedOf(entry))) : printable(entry.text, { keepLines: true });
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * `concord put`, `get`, `del` and `ls`. For use in scripts, standard output carries only results, and the exit code reports whether the key
 * exists.
 */
import type { Client, ClientEntry } from "../../../lib/client/sdk/client.ts";
import type { PutOptions } from "../../../lib/client/sdk/connect.ts";
import { textOfBytes } from "../../../lib/core/collections/member-json.ts";
import { KEY_FLAGS, withClient } from "../../cli/client.ts";
import { createCommand, type Terminal } from "../../cli/command.ts";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";
import { checkScope } from "../../cli/scope.ts";
import { isFile, printable, writeAll, type Output } from "../../cli/terminal.ts";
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
} from "../../cli/values.ts";
import { IF_MATCH, readIfMatch, readTtl } from "../../cli/write-flags.ts";
import { changeOf, isKeyType, KEY_TYPES, memberLines, removeMember } from "./types.ts";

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
    `--type takes a media type, or a type of key: ${KEY_TYPES.join(", ")}. With a type of key, VALUE is what concord get prints, ` +
      "and the write is refused if the key holds another type. --member and --add write one member and leave the others.",
    "OK means that the value is synced to disk: on this node in the default mode, on a holder in a ring, on the primary and a " +
      "reachable follower with --primary, and on a majority with voters.",
  ],
  args: {
    key: KEY,
    value: { type: "positional", required: false, description: "JSON, or any text." },
    string: {
      type: "boolean",
      description: "Stores VALUE as a string even if it is valid JSON. Removes one trailing newline from standard input.",
    },
    type: {
      type: "string",
      valueHint: "image/png",
      description: "Stores the exact bytes with this media type, or a key of this type, such as hash.",
    },
    member: {
      type: "string",
      valueHint: "NAME",
      description: "Writes one member: a field of a hash, the score in a zset, or the element of a list that has this id.",
    },
    add: { type: "boolean", description: "Adds VALUE to a set, or appends it to a list or a stream. A stream's new id is printed." },
    ttl: { type: "string", valueHint: "60", description: "Seconds until the value expires. Without it, the value never expires." },
    "if-match": IF_MATCH,
    json: { type: "boolean", description: "Prints the node's receipt as JSON instead of OK." },
    ...KEY_FLAGS,
  },
  conflicts: [
    ["string", "type"],
    ["member", "add"],
    ...["member", "add"].flatMap((flag) => [[flag, "ttl"] as const, [flag, "if-match"] as const]),
  ],
  typed: ["member", "add"],
  examples: [
    ["concord put hello world", 'store the string "world"'],
    ["concord put answer 42", "store a number"],
    ["concord put zip 01234 --string", "store digits as a string"],
    ["concord put logo < logo.png", "store a file"],
    ["concord put session/9 abc --ttl=60", "store a value for one minute"],
    [`concord put scores '{"ada":7,"bob":3}' --type=zset`, "store a sorted set"],
    ["concord put scores 9 --type=zset --member=bob", "change one score"],
    ["concord put jobs resize --type=list --add --database=3", "append to a list in database 3"],
  ],
  async run({ key, value, string, type, member, add, ttl, "if-match": ifMatch, json, ...connection }, terminal) {
    const isPiped = value === undefined || value === "-";
    if (member !== undefined || add) {
      const changes = changeOf(isPiped ? await readLine(terminal, value) : value, { type, member });
      const changed = await withClient(connection, ({ store }) => store.changeMembers(key, changes));
      terminal.stdout.write(`${json ? JSON.stringify({ key, ...changed }) : (changed.ids?.[0] ?? "OK")}\n`);
      return EXIT.done;
    }
    const options = { ...readTtl(ttl), ...readIfMatch(ifMatch), ...(isKeyType(type) && { type }) };
    const flags = { string, type: mediaTypeFor(type) };
    const input = isPiped ? await readFile(terminal, value, flags) : readArgument(value, flags);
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
    "A hash or a sorted set is printed as a JSON object, and a set, a list or a stream as an array. --members reads a collection of any " +
      "size in pages, and prints one member per line: its name or id, a tab, and its value, score or fields.",
    "Exit code 1: the key does not exist.",
  ],
  args: {
    key: KEY,
    json: { type: "boolean", description: "Prints any value as one line of JSON. Binary data is encoded as base64." },
    exact: { type: "boolean", description: "Does not add a newline after JSON in a pipe." },
    type: { type: "boolean", description: `Prints only the key's type: ${KEY_TYPES.join(", ")}.` },
    members: { type: "boolean", description: "Prints one member per line. With --json, each is an object." },
    match: { type: "string", valueHint: "'a*'", description: "With --members: only names that match. In a list values, in a stream ids." },
    limit: { type: "string", valueHint: "10", description: "With --members: the maximum number of members." },
    reverse: { type: "boolean", description: "With --members: starts at the far end." },
    ...KEY_FLAGS,
  },
  conflicts: [
    ["json", "exact"],
    ["type", "members"],
  ],
  typed: ["type", "members", "match", "limit", "reverse"],
  examples: [
    ["concord get hello", "print world"],
    ["concord get hello --json", 'print "world"'],
    ["concord get scores --type", "print zset"],
    ["concord get scores --members --reverse --limit=10", "print the ten highest scores"],
    ["concord get logo > logo.png", "save a value to a file"],
    ["concord get hello --node=http://localhost:8003", "read from another node"],
    [
      "concord get hello --node=https://localhost:8001 --tls-ca=certs/ca.crt --token-file=tokens",
      "read from a node that uses TLS and access tokens",
    ],
  ],
  async run({ key, json, exact, type, members, match, limit, reverse, ...connection }, { stdout }) {
    if (!members && (match !== undefined || limit !== undefined || reverse))
      throw usageFailure("--match, --limit and --reverse need --members");
    if (type || members) {
      const options = { match, reverse, limit: readLimit(limit), json };
      await withClient(connection, async (client) => {
        const page = await client.store.memberPage(key, { limit: 1 });
        if (page === undefined) throw keyNotFound(key);
        if (members) await writeLines(stdout, memberLines(client, key, options));
        else stdout.write(`${json ? JSON.stringify(page.type) : page.type}\n`);
      });
      return EXIT.done;
    }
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
    "With --prefix, the command deletes without asking for confirmation and prints the number of deleted keys. --dry-run " +
      "only counts them, and concord ls --prefix=… lists them.",
    "Exit code 1: the key or the member does not exist.",
  ],
  args: {
    key: { ...KEY, required: false },
    prefix: { type: "string", valueHint: "session/", description: "Deletes all keys with this prefix, instead of one KEY." },
    "dry-run": { type: "boolean", description: "With --prefix: counts the keys without deleting them." },
    member: {
      type: "string",
      valueHint: "NAME",
      description: "Deletes only this member. In a list or a stream it is an id from get --members.",
    },
    "if-match": IF_MATCH,
    json: { type: "boolean", description: "Prints the result as JSON." },
    ...KEY_FLAGS,
  },
  conflicts: [
    ["prefix", "if-match"],
    ["member", "prefix"],
    ["member", "if-match"],
  ],
  typed: ["prefix", "member"],
  examples: [
    ["concord del hello", "delete a key on all nodes"],
    ["concord del scores --member=bob", "remove one member of a collection"],
    ["concord del --prefix=session/", "delete all sessions and print how many there were"],
  ],
  async run({ key, prefix, member, "if-match": ifMatch, "dry-run": dryRun, json, ...connection }, terminal, sources) {
    const { stdout } = terminal;
    // An empty member is a name like any other. The last two narrow concord ls.
    const scope = prefix === undefined ? { member: undefined } : { match: undefined, limit: undefined };
    checkScope(scope, sources, terminal);
    if (dryRun && prefix === undefined) throw usageFailure("--dry-run needs --prefix; to see one key, use concord get");
    if (prefix !== undefined) {
      if (key !== undefined) throw usageFailure("give either a KEY or --prefix, not both");
      if (prefix === "") throw usageFailure("--prefix must not be empty: that would delete every key");
      const deleted = await withClient(connection, async ({ store }) =>
        dryRun ? countUnder(store, prefix) : store.deleteMany({ prefix }),
      );
      stdout.write(
        json ? `${JSON.stringify({ prefix, deleted, ...(dryRun && { dryRun }) })}\n` : `${dryRun ? "dry run: " : ""}${deleted}\n`,
      );
      return EXIT.done;
    }
    if (key === undefined) throw usageFailure("the KEY is missing");
    if (member !== undefined) {
      const deleted = await withClient(connection, (client) => removeMember(client, key, member));
      if (!deleted) throw new Failure(EXIT.keyMissing, `member not found: ${printable(member)} in ${printable(key)}`);
      stdout.write(json ? `${JSON.stringify({ key, member, deleted })}\n` : "OK\n");
      return EXIT.done;
    }
    const deleted = await withClient(connection, (client) =>
      ifMatch === undefined ? client.delete(key) : client.store.delete(key, readIfMatch(ifMatch)),
    );
    if (!deleted) throw keyNotFound(key);
    stdout.write(json ? `${JSON.stringify({ key, deleted })}\n` : "OK\n");
    return EXIT.done;
  },
});

/** By a listing, because a node's count gives up after a few seconds. */
async function countUnder(store: Client["store"], prefix: string): Promise<number> {
  let count = 0;
  for await (const _ of store.list({ prefix, values: false })) count++;
  return count;
}

export const ls = createCommand({
  name: "ls",
  summary: "lists the keys",
  details: [
    "Prints one key per line, in byte order. The output is streamed, so the store can be of any size. Control characters in keys " +
      "are escaped. Use --json to get the exact keys.",
  ],
  args: {
    prefix: { type: "string", valueHint: "user/", description: "Only keys with this prefix." },
    match: { type: "string", valueHint: "'user:*'", description: "Only keys that match this Redis pattern, with *, ? and [a-c]." },
    type: { type: "string", valueHint: "hash", description: `Only keys of this type: ${KEY_TYPES.join(", ")}.` },
    types: { type: "boolean", description: "Prints a tab and the type after each key. With --json, prints objects." },
    partial: { type: "boolean", description: "While etcd has no majority, lists the ordinary keys with a warning, instead of failing." },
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
    ...KEY_FLAGS,
  },
  typed: ["type"],
  examples: [
    ["concord ls", "list all keys of database 0"],
    ["concord ls --database=3 --match='bull:*:wait' --types", "search database 3, and print each key's type"],
    ["concord ls --prefix=user/ --limit=10", "list the first ten users"],
    ["concord ls --values --json", "print all keys and values (concord export includes more metadata)"],
  ],
  async run({ prefix, match, type, types, partial, limit, reverse, values, json, ...connection }, { stdout, stderr }) {
    if (type !== undefined && !isKeyType(type))
      throw usageFailure(`--type must be one of ${KEY_TYPES.join(", ")}, not ${JSON.stringify(type)}`);
    let unavailable: string | undefined;
    const range = {
      values,
      // Any range keeps the client from using the base protocol, which has no types.
      ...((prefix !== undefined || types) && { prefix: prefix ?? "" }),
      ...(match !== undefined && { match }),
      ...(type !== undefined && { type }),
      ...(partial && {
        onUnavailable: (why: string) => {
          unavailable = why;
        },
      }),
      ...(limit !== undefined && { limit: readLimit(limit) }),
      ...(reverse && { reverse }),
    };
    await withClient(connection, (client) => writeLines(stdout, keyLines(client.entries(range), { types, values, json })));
    if (unavailable !== undefined) stderr.write(`concord ls: the agreed keys are left out: ${printable(unavailable)}\n`);
    return EXIT.done;
  },
});

async function* keyLines(entries: AsyncIterable<ClientEntry>, columns: Readonly<Record<"types" | "values" | "json", boolean>>) {
  const { types, values, json } = columns;
  for await (const entry of entries) {
    const { key } = entry;
    const type = types ? (entry.type ?? "unknown") : undefined;
    if (!json) yield `${printable(key)}${types ? `\t${type}` : ""}${values ? `\t${shownValue(entry)}` : ""}`;
    else yield values ? jsonLine(entry, type) : JSON.stringify(types ? { key, type } : key);
  }
}

/** Throws Failure. */
function readLimit(limit: string | undefined): number | undefined {
  if (limit === undefined) return undefined;
  if (/^[1-9]\d{0,14}$/.test(limit)) return Number(limit);
  throw usageFailure(`--limit must be a positive whole number, not ${JSON.stringify(limit)}`);
}

/** Output is buffered up to this size: large enough to save writes, small enough that the first lines appear quickly. */
const CHUNK_CHARS = 32 * 1024;

async function writeLines(stdout: Output, lines: AsyncIterable<string>): Promise<void> {
  let chunk = "";
  for await (const line of lines) {
    chunk += `${line}\n`;
    if (chunk.length < CHUNK_CHARS) continue;
    await writeAll(stdout, chunk);
    chunk = "";
  }
  await writeAll(stdout, chunk);
}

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

/** A type of key other than `string` is written as JSON. Throws Failure. */
function mediaTypeFor(type: string | undefined): string | undefined {
  if (isKeyType(type)) return type === "string" ? undefined : JSON_TYPE;
  if (type === undefined || type.includes("/")) return type;
  throw usageFailure(`--type must be a media type such as image/png, or one of ${KEY_TYPES.join(", ")}, not ${JSON.stringify(type)}`);
}

/** Standard input as text, without one trailing newline. */
async function readLine(terminal: Terminal, value: string | undefined): Promise<string> {
  return textOfBytes(Buffer.from(await readStdin(terminal, value))).replace(/\r?\n$/, "");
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
async function write(client: Client, key: string, input: Input, options: Pick<PutOptions, "ttlMs" | "ifMatch" | "type">): Promise<object> {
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

function jsonLine({ key, text, contentType, encoding, ttl }: ClientEntry, type: string | undefined): string {
  return `{"key":${JSON.stringify(key)},"value":${text}${JSON.stringify({ contentType, encoding, ttl, type }).replace("{", ",").replace(/^,}$/, "}")}`;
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

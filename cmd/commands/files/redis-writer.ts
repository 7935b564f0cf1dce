/** `concord export --format=redis`: turns the lines of GET /v1/export?inParts into the commands that `redis-cli --pipe` sends. */
import { bytesOfJson, membersInJson } from "../../../lib/core/collections/member-json.ts";
import { bytesOfName, splitDatabase } from "../../../lib/core/data/reserved-keys.ts";
import { elementsOf, propertiesOf } from "../../../lib/core/json/json-parts.ts";
import { StreamCommands, type Emit } from "./redis-streams.ts";

/** The properties of a line, each as JSON text. */
type Line = ReadonlyMap<string, string>;

const ADD_COMMANDS = { hash: "HSET", set: "SADD", zset: "ZADD", list: "RPUSH" } as const;

type Type = keyof typeof ADD_COMMANDS | "stream" | "string";

/** Redis serves nobody else during a command. */
const MEMBERS_PER_COMMAND = 1_000;

/** The output cannot know its target, and a script can ignore a command that the target lacks. */
const EXPIRE_FIELDS = "for i=1,#ARGV,2 do redis.pcall('HPEXPIREAT',KEYS[1],ARGV[i+1],'FIELDS',1,ARGV[i]) end";

/** What a node gives the strings of Redis clients. */
const PLAIN_TYPES: ReadonlySet<string> = new Set(["application/json", "text/plain; charset=utf-8", "application/octet-stream"]);

const OTHER_VALUES = "the other values of conflicts were left out";

/** The key whose lines are being written. */
interface Current {
  readonly name: string;
  /** A byte string. */
  readonly key: string;
  readonly expiresAtMs: number | undefined;
  stream?: StreamCommands;
}

export class RedisWriter {
  hasLeftOut = false;
  /** For each warning: how many values it concerns, and the first key. */
  readonly warnings = new Map<string, { count: number; readonly key: string }>();
  /** Until the first SELECT the commands go to the database that redis-cli has chosen. */
  #database = 0;
  #current!: Current;
  #isInsideKey = false;
  #output = "";

  /** Returns the commands as a byte string. */
  write(text: string): string {
    const line: Line = new Map(propertiesOf(text)!.map(({ name, value }) => [name.slice(1, -1), value]));
    const isFirst = !line.has("continues");
    if (isFirst) this.#begin(line);
    const json = jsonIn(line);
    const type = typeOf(line, json);
    if (type === "string") this.#writeString(line, json);
    else {
      // Otherwise a repeated run would double a list.
      if (isFirst) this.#emit(["DEL", this.#current.key]);
      if (type !== "stream") this.#writeMembers(type, json!, line.get("fieldTtls"));
      else (this.#current.stream ??= new StreamCommands(this.#current.key, this.#emit, this.#warn)).add(json!);
      if (!line.has("more")) this.#endCollection();
    }
    this.#isInsideKey = line.has("more");
    return this.#takeOutput();
  }

  end(): string {
    this.#dropUnfinished();
    return this.#takeOutput();
  }

  /** An export that loses its connection starts the key again, unless the key is gone by then. */
  #dropUnfinished(): void {
    if (this.#isInsideKey) this.#emit(["DEL", this.#current.key]);
  }

  #takeOutput(): string {
    const output = this.#output;
    this.#output = "";
    return output;
  }

  #begin(line: Line): void {
    this.#dropUnfinished();
    const { database, key: name } = splitDatabase(JSON.parse(line.get("key")!) as string);
    if (database !== this.#database) this.#emit(["SELECT", String((this.#database = database))]);
    const ttl = line.get("ttl");
    this.#current = { name, key: bytesOfName(name), expiresAtMs: ttl === undefined ? undefined : deadlineIn(ttl) };
  }

  #writeString(line: Line, json: string | undefined): void {
    const { key, expiresAtMs } = this.#current;
    // As GET does, this unquotes a JSON string.
    const text = json ?? (line.has("encoding") ? undefined : line.get("value")!);
    const bytes = text === undefined ? base64In(line) : Buffer.from(text.startsWith('"') ? (JSON.parse(text) as string) : text);
    const value = bytes.toString("latin1");
    this.#emit(["SET", key, value, ...(expiresAtMs === undefined ? [] : ["PXAT", String(expiresAtMs)])]);
    if (!PLAIN_TYPES.has(contentTypeOf(line))) this.#warn("media types were left out");
    // The value of concurrent HyperLogLogs is their union.
    const siblings = value.startsWith("HYLL") ? [] : (elementsOf(line.get("siblings") ?? "") ?? []);
    this.#warn(OTHER_VALUES, siblings.length, "left out");
  }

  #writeMembers(type: keyof typeof ADD_COMMANDS, json: string, fieldTtls = "{}"): void {
    const { key } = this.#current;
    const members = membersInJson(type, json)!.map(({ name, value, score }) => {
      if (type === "zset") return [String(score).replace("Infinity", "inf"), name.toString("latin1")];
      return (type === "hash" ? [name, value] : [type === "set" ? name : value]).map((bytes) => bytes.toString("latin1"));
    });
    for (const words of inBatches(members)) this.#emit([ADD_COMMANDS[type], key, ...words]);
    const ttls = propertiesOf(fieldTtls)!.map(({ name, value }) => [bytesOfJson(name).toString("latin1"), String(deadlineIn(value))]);
    for (const words of inBatches(ttls)) this.#emit(["EVAL", EXPIRE_FIELDS, "1", key, ...words]);
    this.#warn("the TTLs of fields need Redis 7.4 or Valkey 9; an older server keeps those fields for ever", ttls.length);
  }

  /** The TTL comes last, because a key that expired between two commands would return without one. */
  #endCollection(): void {
    const { key, expiresAtMs, stream } = this.#current;
    stream?.end();
    if (expiresAtMs !== undefined) this.#emit(["PEXPIREAT", key, String(expiresAtMs)]);
  }

  readonly #emit: Emit = (words) => {
    this.#output += `*${words.length}\r\n`;
    for (const word of words) this.#output += `$${word.length}\r\n${word}\r\n`;
  };

  readonly #warn = (message: string, count = 1, loss?: "left out"): void => {
    if (count === 0) return;
    this.hasLeftOut ||= loss === "left out";
    const warning = this.warnings.get(message) ?? { count: 0, key: this.#current.name };
    warning.count += count;
    this.warnings.set(message, warning);
  };
}

function contentTypeOf(line: Line): string {
  return JSON.parse(line.get("contentType") ?? '"application/json"') as string;
}

function base64In(line: Line): Buffer {
  return Buffer.from(line.get("value")!.slice(1, -1), "base64");
}

/** Undefined for text and bytes. JSON with white space is exported as base64. */
function jsonIn(line: Line): string | undefined {
  if (!line.has("contentType")) return line.get("value");
  return line.has("encoding") && contentTypeOf(line) === "application/json" ? base64In(line).toString("utf8") : undefined;
}

function typeOf(line: Line, json = ""): Type {
  if (line.has("collection")) return JSON.parse(line.get("collection")!) as Type;
  if (line.get("merge") === '"fields"' && json.startsWith("{")) return "hash";
  return line.get("merge") === '"union"' && json.startsWith("[") ? "set" : "string";
}

/** A point in time, so that a file that is loaded later does not prolong a session or a lock. */
function deadlineIn(seconds: string): number {
  return Date.now() + Math.ceil(Number(seconds) * 1_000);
}

function* inBatches(members: readonly string[][]): Generator<string[]> {
  for (let from = 0; from < members.length; from += MEMBERS_PER_COMMAND) yield members.slice(from, from + MEMBERS_PER_COMMAND).flat();
}

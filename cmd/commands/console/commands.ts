/** The console's commands: parsing a line, executing it, and tab completion. */
import { ConcordError } from "../../../lib/core/errors.ts";
import { suggest } from "../../../lib/runtime/suggest.ts";
import { definitions } from "../../cli/help.ts";
import { printable } from "../../cli/terminal.ts";
import { jsonSyntaxError } from "../../cli/values.ts";
import { ClientError } from "../../../lib/client/sdk/error.ts";

/** One write that a key holds. */
export interface Version {
  readonly node: string;
  readonly counter: number;
}

export interface ConsoleStore {
  /** Returns undefined if the key does not exist. `text` is JSON, or a description of binary data. A conflict has several `values`. */
  get(key: string): Promise<{ readonly text: string; readonly versions: readonly Version[]; readonly values: number } | undefined>;
  /** `text` is JSON. */
  put(key: string, text: string): Promise<void>;
  /** Returns false if the key did not exist. */
  delete(key: string): Promise<boolean>;
  nodes(): Promise<readonly { readonly name: string; readonly status: string }[]>;
  /** Runs the line as a Redis command and returns the formatted reply. */
  run(line: string): Promise<string>;
  /** Returns up to `limit` keys with the prefix. */
  keys(prefix: string, limit: number): Promise<readonly string[]>;
}

export interface Answer {
  /** Has no trailing newline. Empty if there is nothing to print. */
  readonly text: string;
  readonly ends?: boolean;
}

interface Command {
  readonly usage: string;
  readonly description: string;
  readonly takesKey: boolean;
  run(backend: ConsoleStore, key: string, value: string): Promise<Answer>;
}

const NOT_FOUND = "Key not found.";

const COMMANDS: Readonly<Record<string, Command>> = {
  put: {
    usage: "put KEY VALUE",
    description: "writes a value; it may contain spaces (also: set)",
    takesKey: true,
    async run(backend, key, value) {
      if (key === "" || value === "") return { text: "Usage: put KEY VALUE" };
      const isText = !isJson(value);
      await backend.put(key, isText ? JSON.stringify(value) : value);
      const problem = isText ? jsonSyntaxError(value) : undefined;
      return { text: problem === undefined ? "OK" : `OK, as text, since it is not JSON: ${printable(problem)}` };
    },
  },
  get: {
    usage: "get KEY",
    description: "reads a value and its vector clock",
    takesKey: true,
    async run(backend, key, more) {
      if (key === "" || more !== "") return { text: "Usage: get KEY" };
      const found = await backend.get(key);
      if (found === undefined) return { text: NOT_FOUND };
      const plain = found.text.startsWith('"') ? (JSON.parse(found.text) as string) : found.text;
      const conflict = `\nConflict: the key has ${found.values} values; concord why shows them, and concord resolve keeps one`;
      return { text: `Value: ${printable(plain)}, VectorClock: ${clockOf(found.versions)}${found.values > 1 ? conflict : ""}` };
    },
  },
  delete: {
    usage: "delete KEY",
    description: "deletes a key",
    takesKey: true,
    async run(backend, key, more) {
      if (key === "" || more !== "") return { text: "Usage: delete KEY" };
      return { text: (await backend.delete(key)) ? "OK" : NOT_FOUND };
    },
  },
  nodes: {
    usage: "nodes",
    description: "lists the nodes of the cluster and their status",
    takesKey: false,
    async run(backend) {
      const lines = (await backend.nodes()).map(({ name, status }) => `Node: ${printable(name)}, Status: ${status}`);
      return { text: lines.join("\n") };
    },
  },
  help: { usage: "help", description: "shows this help", takesKey: false, run: () => Promise.resolve({ text: renderHelp() }) },
  exit: {
    usage: "exit",
    description: "stops the console and its node (also: quit, sair)",
    takesKey: false,
    run: () => Promise.resolve({ text: "Exiting...", ends: true }),
  },
};

const ALIASES: Readonly<Record<string, string>> = { set: "put", del: "delete", quit: "exit", sair: "exit" };

/** Maximum number of keys offered by tab completion. */
const COMPLETIONS_MAX = 50;

/** Errors from the node are returned as text, so the console keeps running. */
export async function execute(backend: ConsoleStore, line: string): Promise<Answer> {
  const [, name = "", key = "", value = ""] = /^\s*(\S*)\s*(\S*)\s*([\s\S]*?)\s*$/.exec(line) ?? [];
  if (name === "") return { text: "" };
  const command = commandNamed(name);
  if (command === undefined && (await redisCommandNames()).includes(name.toLowerCase())) return runRedisCommand(backend, line);
  if (command === undefined) {
    const near = suggest(name, [...Object.keys(COMMANDS), ...Object.keys(ALIASES)]);
    return { text: `Unknown command: ${printable(name)}${near === undefined ? "" : `; did you mean ${near}?`} (help lists the commands)` };
  }
  try {
    return await command.run(backend, key, value);
  } catch (error) {
    if (!(error instanceof ConcordError || error instanceof ClientError)) throw error;
    return { text: `Error: ${printable(error.message)}` };
  }
}

async function runRedisCommand(backend: ConsoleStore, line: string): Promise<Answer> {
  try {
    return { text: printable(await backend.run(line), { keepLines: true }) };
  } catch (error) {
    if (!(error instanceof ConcordError)) throw error;
    return { text: `Error: ${printable(error.message)}` };
  }
}

/** Imported lazily, only when a word is not a console command. */
async function redisCommandNames(): Promise<readonly string[]> {
  return (await import("../../../lib/api/commands/cli-syntax.ts")).COMMAND_NAMES;
}

/** Returns the completions for the last word of the line, and that word. */
export async function complete(backend: ConsoleStore, line: string): Promise<[string[], string]> {
  const [, name = "", space = "", key = "", more = ""] = /^\s*(\S*)(\s*)(\S*)(\s*)/.exec(line) ?? [];
  if (space === "") {
    const names = [...Object.keys(COMMANDS), ...Object.keys(ALIASES)].sort();
    const own = names.filter((other) => other.startsWith(name));
    const found = own.length > 0 ? own : (await redisCommandNames()).filter((other) => other.startsWith(name.toLowerCase()));
    return [found.map((other) => `${other} `), name];
  }
  if (more !== "" || commandNamed(name)?.takesKey !== true) return [[], line];
  const keys = await backend.keys(key, COMPLETIONS_MAX).catch(() => []);
  // Offer only keys that the console can parse as one word.
  return [keys.filter((other) => /^[^\s\p{Cc}]+$/u.test(other)), key];
}

/** Formats a vector clock such as `map[node1:1 node2:3]`: each node's highest counter in the key, sorted by node name. */
export function clockOf(versions: readonly Version[]): string {
  const counters = new Map<string, number>();
  for (const { node, counter } of versions) counters.set(node, Math.max(counter, counters.get(node) ?? 0));
  const sorted = [...counters].sort(([a], [b]) => (a < b ? -1 : 1));
  return `map[${sorted.map(([node, counter]) => `${printable(node)}:${counter}`).join(" ")}]`;
}

function commandNamed(name: string): Command | undefined {
  const lower = name.toLowerCase();
  const known = Object.hasOwn(ALIASES, lower) ? ALIASES[lower]! : lower;
  return Object.hasOwn(COMMANDS, known) ? COMMANDS[known] : undefined;
}

function renderHelp(): string {
  const own = Object.values(COMMANDS).map(({ usage, description }) => [usage, description] as const);
  return definitions([...own, ["hset KEY FIELD VALUE", "and other Redis commands, such as hgetall, sadd, incr, expire, scan"]], 100).join(
    "\n",
  );
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

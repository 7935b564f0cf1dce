/** Commands that read some keys and write another. Each runs as one transaction on this node. */
import type { KvValue } from "../../core/interface/kv.ts";
import { ALL_KEYS, MANY, syntaxError, optionName, type Command, type Store } from "./command.ts";
import { SET_COMMANDS } from "./collections.ts";
import { OK, CommandError, type Reply } from "./reply.ts";
import { runAtomically } from "./transactions/atomic.ts";
import { keyOf } from "./values.ts";

const TWO_KEYS = [1, 2, 1] as const;

export const MULTI_KEY_COMMANDS: readonly Command[] = [
  {
    name: "COPY",
    usage: "source destination [DB 0] [REPLACE]",
    count: [2, 5],
    effect: "change",
    keys: TWO_KEYS,
    about: "Copies the value of a key to another key",
    run(store, [source, destination, ...options]) {
      const words = options.map(optionName);
      const replaces = words.includes("REPLACE");
      const rest = words.filter((word) => word !== "REPLACE").join(" ");
      if (rest !== "" && rest !== "DB 0") throw syntaxError("COPY takes DB 0 and REPLACE");
      return runAtomically(store, (draft) => copy(draft, source!, destination!, replaces), [source!, destination!]);
    },
  },
  {
    name: "RENAME",
    usage: "key new",
    count: [2, 2],
    effect: "change",
    keys: TWO_KEYS,
    about: "Renames a key",
    run: (store, [key, other]) =>
      runAtomically(
        store,
        async (draft) => {
          await rename(draft, key!, other!, true);
          return OK;
        },
        [key!, other!],
      ),
  },
  {
    name: "RENAMENX",
    usage: "key new",
    count: [2, 2],
    effect: "change",
    keys: TWO_KEYS,
    about: "Renames a key if the new name does not exist on this node",
    run: (store, [key, other]) => runAtomically(store, (draft) => rename(draft, key!, other!, false), [key!, other!]),
  },
  {
    name: "SMOVE",
    usage: "source destination element",
    count: [3, 3],
    effect: "change",
    keys: TWO_KEYS,
    about: "Moves an element from one set to another",
    run: (store, [source, destination, element]) =>
      runAtomically(
        store,
        async (draft) => {
          if (draft.values.get(source!) === undefined) return 0;
          if (source!.equals(destination!)) return runOn(draft, "SISMEMBER", source!, element!);
          // Only to check the type.
          await runOn(draft, "SCARD", destination!);
          if ((await runOn(draft, "SREM", source!, element!)) === 0) return 0;
          await runOn(draft, "SADD", destination!, element!);
          return 1;
        },
        [source!, destination!],
      ),
  },
  storeCommand("SUNIONSTORE", "SUNION"),
  storeCommand("SINTERSTORE", "SINTER"),
  storeCommand("SDIFFSTORE", "SDIFF"),
];

function storeCommand(name: string, from: string): Command {
  return {
    name,
    usage: "destination key [key ...]",
    count: [2, MANY],
    effect: "change",
    keys: ALL_KEYS,
    about: `Stores the result of ${from} in a key and returns its size`,
    run: (store, [destination, ...keys]) =>
      runAtomically(
        store,
        async (draft) => {
          const elements = [...((await runOn(draft, from, ...keys)) as ReadonlySet<string>)];
          await draft.values.kv.write([{ key: keyOf(destination!), value: undefined }]);
          if (elements.length > 0) await runOn(draft, "SADD", destination!, ...elements.map((one) => Buffer.from(one)));
          return elements.length;
        },
        [destination!, ...keys],
      ),
  };
}

async function runOn(store: Store, name: string, ...args: readonly Buffer[]): Promise<Reply> {
  return SET_COMMANDS.find((command) => command.name === name)!.run(store, args);
}

async function copy({ values }: Store, source: Buffer, destination: Buffer, replaces: boolean): Promise<number> {
  const stored = values.get(source);
  if (source.equals(destination)) throw new CommandError("ERR source and destination objects are the same");
  if (stored === undefined || (!replaces && values.get(destination) !== undefined)) return 0;
  await write(values, keyOf(source), keyOf(destination), stored);
  return 1;
}

async function rename({ values }: Store, key: Buffer, other: Buffer, replaces: boolean): Promise<number> {
  const stored = values.get(key);
  if (stored === undefined) throw new CommandError("ERR no such key");
  if (key.equals(other)) return Number(replaces);
  if (!replaces && values.get(other) !== undefined) return 0;
  await write(values, keyOf(key), keyOf(other), stored);
  await values.kv.write([{ key: keyOf(key), value: undefined }]);
  return 1;
}

const PARTS = { hash: "fields", set: "union", string: undefined } as const;

async function write(values: Store["values"], from: string, to: string, stored: KvValue): Promise<void> {
  const { value, contentType, expiresInMs } = stored;
  const parts = PARTS[values.kindOf(from, stored)];
  await values.kv.write([{ key: to, value, contentType, parts, ttlMs: expiresInMs === undefined ? undefined : Math.max(1, expiresInMs) }]);
}

/** Commands that copy or move a key of any type. Each runs as one transaction on this node. */
import { copyOf } from "../../core/collections/changes.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import { ONE_KEY, TWO_KEYS, syntaxError, optionName, type Command, type CommandContext } from "./command.ts";
import { clientKey, parseDatabase, storedKey } from "./databases.ts";
import { OK, CommandError } from "./reply.ts";
import { copying } from "./transactions/copying.ts";
import { keyOf } from "./values.ts";

export const MULTI_KEY_COMMANDS: readonly Command[] = [
  {
    name: "COPY",
    usage: "source destination [DB database] [REPLACE]",
    count: [2, 5],
    effect: "grouped",
    keys: TWO_KEYS,
    about: "Copies the value of a key to another key",
    run(store, [source, named, ...options]) {
      let destination = named!;
      let replaces = false;
      for (let at = 0; at < options.length; at++) {
        const word = optionName(options[at]);
        if (word === "REPLACE") replaces = true;
        else if (word === "DB" && at + 1 < options.length) destination = storedKey(parseDatabase(options[++at]!), clientKey(named!));
        else throw syntaxError("COPY takes DB database and REPLACE");
      }
      return store.groups.run(store, [source!, destination], (draft) => copy(draft, source!, destination, replaces));
    },
  },
  {
    name: "MOVE",
    usage: "key database",
    count: [2, 2],
    effect: "grouped",
    keys: ONE_KEY,
    about: "Moves a key to another database, unless it exists there",
    run(store, [key, database]) {
      const destination = storedKey(parseDatabase(database!), clientKey(key!));
      return store.groups.run(store, [key!, destination], async (draft) => {
        if ((await copy(draft, key!, destination, false)) === 0) return 0;
        await draft.values.kv.write([{ kind: "delete", key: keyOf(key!) }]);
        return 1;
      });
    },
  },
  {
    name: "RENAME",
    usage: "key new",
    count: [2, 2],
    effect: "grouped",
    keys: TWO_KEYS,
    about: "Renames a key",
    run: (store, keys) => store.groups.run(store, keys, (draft) => rename(draft, keys[0]!, keys[1]!, true).then(() => OK)),
  },
  {
    name: "RENAMENX",
    usage: "key new",
    count: [2, 2],
    effect: "grouped",
    keys: TWO_KEYS,
    about: "Renames a key if the new name does not exist on this node",
    run: (store, keys) => store.groups.run(store, keys, (draft) => rename(draft, keys[0]!, keys[1]!, false)),
  },
];

async function copy(draft: CommandContext, source: Buffer, destination: Buffer, replaces: boolean): Promise<number> {
  const stored = draft.values.get(source);
  if (source.equals(destination)) throw new CommandError("ERR source and destination objects are the same");
  if (stored === undefined || (!replaces && draft.values.get(destination) !== undefined)) return 0;
  await write(draft, keyOf(source), keyOf(destination), stored);
  return 1;
}

async function rename(draft: CommandContext, key: Buffer, other: Buffer, replaces: boolean): Promise<number> {
  if (draft.values.get(key) === undefined) throw new CommandError("ERR no such key");
  if (key.equals(other)) return Number(replaces);
  if ((await copy(draft, key, other, replaces)) === 0) return 0;
  await draft.values.kv.write([{ kind: "delete", key: keyOf(key) }]);
  return 1;
}

async function write(draft: CommandContext, from: string, to: string, stored: KvValue): Promise<void> {
  const { values, nowMs } = draft;
  const ttlMs = stored.expiresInMs === undefined ? undefined : Math.max(1, stored.expiresInMs);
  const collection = values.collectionIn(from, stored);
  if (collection === undefined)
    await values.kv.write([{ kind: "put", key: to, value: stored.value, contentType: stored.contentType, ttlMs }]);
  else await values.kv.write([{ kind: "members", key: to, collection: await copying(draft, copyOf(collection, nowMs())), ttlMs }]);
}

/**
 * EVAL and its kin: a script in Lua is one batch on the node that is asked, as a transaction is. When somebody else writes to one of its keys meanwhile, it
 * is run anew on what is there now, so it can have no effect but by its commands.
 */
import { createHash } from "node:crypto";
import { checkCount, MANY, NO_KEYS, syntaxError, wholeNumber, wordOf, type Command, type Store } from "../command.ts";
import { loadLua, type Script } from "./lua.ts";
import { whyUnknown } from "../unsupported.ts";
import { OK, Refused, refusedBy, type Reply } from "../reply.ts";
import { runTogether } from "../transactions/atomic.ts";

/** The oldest is forgotten then; clients send it again. */
const SCRIPTS_MAX = 1_000;

/** `commands`: those that a script may call. */
export function scriptCommands(commands: () => ReadonlyMap<string, Command>): readonly Command[] {
  const evaluating = (name: string, what: "script" | "sha1", effect: Command["effect"]): Command => ({
    name,
    takes: `${what} count [key ...] [argument ...]`,
    count: [2, MANY],
    effect,
    keys: NO_KEYS,
    about: what === "script" ? "Runs a script in Lua" : "Runs a script that the node knows",
    async run(store, [given, ...rest]) {
      const script = what === "script" ? await learn(store, given!) : knownAs(store, given!);
      return runScript(store, script, rest, commands(), effect === "read");
    },
  });

  return [
    evaluating("EVAL", "script", "change"),
    evaluating("EVALSHA", "sha1", "change"),
    evaluating("EVAL_RO", "script", "read"),
    evaluating("EVALSHA_RO", "sha1", "read"),
    {
      name: "SCRIPT",
      takes: "LOAD script | EXISTS sha1 ... | FLUSH",
      count: [1, MANY],
      effect: "change",
      keys: NO_KEYS,
      about: "Lets the node know a script, or forget all",
      run: manage,
    },
  ];
}

async function manage(store: Store, [what, ...given]: readonly Buffer[]): Promise<Reply> {
  const word = wordOf(what);
  if (word === "EXISTS") return given.map((name) => Number(store.scripts.has(name.toString("latin1").toLowerCase())));
  if (word === "LOAD" && given.length === 1) {
    await learn(store, given[0]!);
    return nameOf(given[0]!);
  }
  if (word !== "FLUSH") throw syntaxError("SCRIPT takes LOAD, EXISTS and FLUSH");
  for (const script of store.scripts.values()) script.forget();
  store.scripts.clear();
  return OK;
}

function nameOf(source: Buffer): string {
  return createHash("sha1").update(source).digest("hex");
}

async function learn({ scripts }: Store, source: Buffer): Promise<Script> {
  const name = nameOf(source);
  const known = scripts.get(name);
  if (known !== undefined) return known;
  const script = (await loadLua()).compile(source);
  scripts.set(name, script);
  const [oldest] = scripts.keys();
  if (scripts.size > SCRIPTS_MAX) {
    scripts.get(oldest!)?.forget();
    scripts.delete(oldest!);
  }
  return script;
}

function knownAs({ scripts }: Store, name: Buffer): Script {
  const script = scripts.get(name.toString("latin1").toLowerCase());
  if (script === undefined) throw new Refused("NOSCRIPT No matching script. Please use EVAL.");
  return script;
}

function runScript(
  store: Store,
  script: Script,
  [count, ...given]: readonly Buffer[],
  commands: ReadonlyMap<string, Command>,
  isReading: boolean,
): Promise<Reply> {
  const keys = wholeNumber(count!);
  if (keys < 0 || keys > given.length) throw new Refused("ERR Number of keys can't be greater than number of args");
  return runTogether(store, (draft) =>
    script.run(given.slice(0, keys), given.slice(keys), async ([name, ...rest]) => {
      try {
        const word = wordOf(name);
        const command = commands.get(word);
        if (command === undefined) throw new Refused(whyUnknown(word));
        if (command.looksAtAll === true || command.name.startsWith("EVAL") || command.name === "SCRIPT")
          throw new Refused(`ERR ${word} cannot be a part of a script`);
        if (isReading && command.effect !== "read") throw new Refused("ERR Write commands are not allowed from read-only scripts.");
        checkCount(command, rest);
        return await command.run(draft, rest);
      } catch (error) {
        const refused = refusedBy(error);
        if (refused === undefined) throw error;
        return refused;
      }
    }),
  );
}

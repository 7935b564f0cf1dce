/** On a node that is taking its first copy, fetches the keys of a command before it runs (core/routing/first-copy.ts). */
import { NotFetchedError, StillCopyingError } from "../../../core/routing/first-copy.ts";
import type { Keyspace } from "../../../core/routing/keyspace.ts";
import { isScript, keysOf, optionName, type Command, type CommandRouting } from "../command.ts";
import type { Reply } from "../reply.ts";

type Args = readonly Buffer[];

/** Each key that a script has not declared costs one run. A script that makes up new names in every run would never end. */
const RUNS_MAX = 200;

const PLAIN_WRITES: ReadonlySet<string> = new Set(["SET", "SETEX", "PSETEX", "MSET"]);
const SET_OPTIONS_THAT_READ: ReadonlySet<string> = new Set(["NX", "XX", "GET", "KEEPTTL"]);

export function fetchingFirst(routing: CommandRouting, keyspace: Keyspace): CommandRouting {
  const { firstCopy } = keyspace;
  if (firstCopy === undefined) return routing;

  /** A run that meets a key which is not fetched has written nothing. */
  const runFetched = (keys: readonly string[], run: () => Reply | Promise<Reply>, runs = 1): Reply | Promise<Reply> => {
    const again = (error: unknown): Reply | Promise<Reply> => {
      if (!(error instanceof NotFetchedError)) throw error;
      if (runs < RUNS_MAX) return runFetched([...keys, error.key], run, runs + 1);
      throw new StillCopyingError("this node is still copying the data of its peers, and the command uses too many undeclared keys");
    };
    const fetching = keyspace.fetchLacking(keys);
    if (fetching !== undefined) return fetching.then(run).catch(again);
    try {
      const reply = run();
      return reply instanceof Promise ? reply.catch(again) : reply;
    } catch (error) {
      return again(error);
    }
  };

  return {
    pipelineTo: (command, args) => routing.pipelineTo(command, args),
    // The next command of a pipeline must not overtake one that waits for a key.
    isLocal: (command, args) =>
      routing.isLocal(command, args) &&
      !(firstCopy.isIncomplete && (isScript(command) || namesIn(command, args).some((key) => keyspace.lacks(key)))),
    run(store, command, args) {
      if (!firstCopy.isIncomplete) return routing.run(store, command, args);
      const run = () => routing.run(store, command, args);
      if (command.name === "DBSIZE") return firstCopy.completed().then(run);
      const keys = namesIn(command, args);
      if (!isPlainWriteCommand(command, args)) return runFetched(keys, run);
      return keyspace.fetchIfPossible(keys)?.then(run) ?? run();
    },
    async runTogether(store, together) {
      const keys = firstCopy.isIncomplete ? together.queue.flatMap((queued) => queued.keys.map(String)) : [];
      return runFetched(keys, () => routing.runTogether(store, together));
    },
  };
}

function namesIn(command: Command, args: Args): string[] {
  return keysOf(command, args).map(String);
}

/** See `isPlainWrite` in core/routing/first-copy.ts. */
function isPlainWriteCommand(command: Command, args: Args): boolean {
  const readsKey = command.name === "SET" && args.slice(2).some((option) => SET_OPTIONS_THAT_READ.has(optionName(option)));
  return PLAIN_WRITES.has(command.name) && !readsKey;
}

/** Runs commands on this node for a source that cannot run them itself, such as etcd. Those that read are transactions of that source. */
import { ConcordError } from "../../../core/errors.ts";
import type { Source } from "../../../core/interface/remote.ts";
import type { Sources } from "../../../core/routing/sources.ts";
import { ElsewhereError } from "../../../core/routing/spread.ts";
import { commitTo, remoteRetryLimit, snapshotOf } from "../../../core/transactions/backend.ts";
import { Transactions, type Body, type Transact, type TransactingSource, type Turn } from "../../../core/transactions/transactions.ts";
import { effectOf, isScript, type Command, type CommandContext, type Together } from "../command.ts";
import { unlessError, type Reply } from "../reply.ts";
import { attempt, publish, type AttemptOutcome } from "../transactions/atomic.ts";
import { attemptShared } from "../transactions/group-commit.ts";
import { runQueue } from "../transactions/together.ts";

/** They write without reading, unless an option says otherwise, and so need no transaction. */
const BLIND_WRITES: ReadonlySet<string> = new Set(["SET", "SETEX", "PSETEX", "SETNX", "MSET", "MSETNX", "DEL", "UNLINK"]);

/** For a source without a limit of its own. */
const KEYS_MAX = 1_000;

export class RemoteTransactions {
  readonly #sources: Sources;
  /** For the sources that have no `transact`. */
  readonly #fallbacks = new WeakMap<Source, Transact>();

  constructor(sources: Sources) {
    this.#sources = sources;
  }

  async runCommand(
    source: Source,
    store: CommandContext,
    command: Command,
    args: readonly Buffer[],
    keys: readonly string[],
  ): Promise<Reply> {
    if (BLIND_WRITES.has(command.name) && effectOf(command, args) === "write") return command.run(writingTo(store, source), args);
    const body: Body<AttemptOutcome> = (draft) => attemptShared(store, draft, async (drafted) => command.run(drafted, args));
    const writersTurn = keys.length > 1 || isScript(command) ? "alone" : "shared";
    return unlessError(await this.#run(source, store, keys, body, command.effect === "read" ? "none" : writersTurn));
  }

  runTogether(source: Source, store: CommandContext, together: Together, keys: readonly string[], turn: Turn): Promise<Reply> {
    return this.#run(source, store, keys, (draft) => attempt(store, draft, (drafted) => runQueue(drafted, together)), turn);
  }

  /** Only declared keys are fetched. A body that reads another one runs again, with that key declared too. */
  async #run(
    source: TransactingSource,
    store: CommandContext,
    declared: readonly string[],
    body: Body<AttemptOutcome>,
    turn: Turn,
  ): Promise<Reply> {
    const keys = [...new Set(declared)];
    const keysMax = source.limits?.keys ?? KEYS_MAX;
    if (keys.length > keysMax) throw new ConcordError("too-large", `a command or transaction can use at most ${keysMax} agreed keys`);
    try {
      return publish(store, await (source.transact ?? this.#fallbackFor(source, store))(keys, body, turn));
    } catch (error) {
      if (!(error instanceof ElsewhereError) || keys.includes(error.key)) throw error;
      const more = [...keys, error.key];
      return this.#run(this.#sources.ofAll(more), store, more, body, turn);
    }
  }

  #fallbackFor(source: Source, { values, nowMs }: CommandContext): Transact {
    const known = this.#fallbacks.get(source);
    if (known !== undefined) return known;
    const transactions = new Transactions({
      nowMs,
      random: Math.random,
      policyOf: (key) => values.policyOf(key),
      storesWholeValues: true,
      read: async (keys) => snapshotOf(keys, (await source.read(keys)).values),
      commit: (draft) => commitTo(source, draft),
      retryLimit: remoteRetryLimit(() => performance.now()),
    });
    const run: Transact = (keys, body, turn) => transactions.run(keys, body, turn);
    this.#fallbacks.set(source, run);
    return run;
  }
}

/** A store whose operations go to the source as they are. */
function writingTo(store: CommandContext, source: Source): CommandContext {
  const get = (key: string): never => {
    throw new ElsewhereError(key);
  };
  return { ...store, values: store.values.on({ get, write: (operations, options) => source.write(operations, options) }) };
}

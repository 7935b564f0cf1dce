/** HyperLogLog commands. lib/core/policy/hyperloglog.ts has the format and the merge rule. */
import { cachedParser } from "../../../core/data/parse-cache.ts";
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { cachedCountIn, hasHyperLogLogHeader, HyperLogLog, REGISTERS } from "../../../core/policy/hyperloglog.ts";
import { ALL_KEYS, MANY, ONE_KEY, type Command, type CommandContext } from "../command.ts";
import { CommandError, integerReply, OK, type Reply } from "../reply.ts";
import { addElement, estimate } from "./cardinality.ts";
import { readString, rewriteString } from "./string-access.ts";

export const HYPERLOGLOG_COMMANDS: readonly Command[] = [
  {
    name: "PFADD",
    usage: "key [element ...]",
    count: [1, MANY],
    effect: "grouped",
    keys: ONE_KEY,
    about: "Adds elements to a HyperLogLog; additions from all nodes count",
    run: (store, [key, ...elements]) => store.groups.run(store, [key!], (draft) => add(draft, key!, elements)),
  },
  {
    name: "PFCOUNT",
    usage: "key [key ...]",
    count: [1, MANY],
    effect: "read",
    keys: ALL_KEYS,
    about: "Estimates the number of distinct elements in the HyperLogLogs",
    run: count,
  },
  {
    name: "PFMERGE",
    usage: "destination [source ...]",
    count: [1, MANY],
    effect: "grouped",
    keys: ALL_KEYS,
    about: "Adds the elements of other HyperLogLogs to one",
    run: (store, keys) =>
      store.groups.run(store, keys, async (draft) => {
        await rewriteString(draft, keys[0]!, unionOf(draft, keys).encode());
        return OK;
      }),
  },
];

/** Redis replies with at most 2^63 - 1. Only a value that was not made by PFADD can estimate more. */
const COUNT_MAX = 2n ** 63n - 1n;

async function add(draft: CommandContext, key: Buffer, elements: readonly Buffer[]): Promise<Reply> {
  const sketch = unionOf(draft, [key]);
  const changes = elements.filter((element) => addElement(sketch, element)).length;
  if (changes === 0 && draft.values.get(key) !== undefined) return 0;
  await rewriteString(draft, key, sketch.encode());
  return 1;
}

function count(store: CommandContext, keys: readonly Buffer[]): Reply {
  const only = keys.length === 1 ? readHyperLogLog(store, keys[0]!) : undefined;
  const cached = only && cachedCountIn(only);
  if (cached !== undefined) return integerReply(cached);
  const estimated = (only && recentEstimate(only)) ?? estimate(unionOf(store, keys));
  return integerReply(estimated < COUNT_MAX ? BigInt(estimated) : COUNT_MAX);
}

/** Undefined unless the bytes are an intact HyperLogLog. */
export function cardinalityOf(bytes: Uint8Array): number | undefined {
  const sketch = new HyperLogLog();
  return hasHyperLogLogHeader(bytes) && sketch.include(bytes) ? Math.min(estimate(sketch), Number(COUNT_MAX)) : undefined;
}

/** Redis stores the count in the value, which here would turn a read into a replicated write. */
const recentEstimate = cachedParser(cardinalityOf);

/** Throws CommandError. */
function unionOf(store: CommandContext, keys: readonly Buffer[]): HyperLogLog {
  const union = new HyperLogLog();
  const budget = new ReplyBudget();
  for (const key of keys) {
    const bytes = readHyperLogLog(store, key);
    if (bytes === undefined) continue;
    // A short sparse value can still set every register.
    budget.spend(1, Math.max(bytes.length, REGISTERS));
    if (!union.include(bytes)) throw new CommandError("INVALIDOBJ Corrupted HLL object detected");
  }
  return union;
}

function readHyperLogLog(store: CommandContext, key: Buffer): Uint8Array | undefined {
  const bytes = readString(store, key);
  if (bytes === undefined || hasHyperLogLogHeader(bytes)) return bytes;
  throw new CommandError("WRONGTYPE Key is not a valid HyperLogLog string value.");
}

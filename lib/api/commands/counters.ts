/**
 * INCR and related commands. Concurrent increments of one key are combined into one write, but each caller still gets a distinct result.
 *
 * Increments from other nodes count as soon as they arrive, so two nodes may return the same number at the same moment. The final sum
 * includes every increment.
 */
import { ConcordError } from "../../core/errors.ts";
import type { Amount } from "../../core/interface/operation.ts";
import { addDecimals, decimalOf, negative, textOfDecimal, ZERO, type Decimal } from "../../core/policy/decimal.ts";
import { Batcher } from "../../core/transactions/batcher.ts";
import type { KeyAccess } from "../../core/transactions/draft.ts";
import { CommandError } from "./reply.ts";
import { textOf } from "./values.ts";

/** Clients match on these Redis error texts. */
const NO_INTEGER = "value is not an integer or out of range";
const NO_FLOAT = "value is not a valid float";

export class Counters {
  readonly #kv: KeyAccess;
  #integers: Batcher<number, number> | undefined;
  #decimals: Batcher<Decimal, Decimal> | undefined;

  constructor(kv: KeyAccess) {
    this.#kv = kv;
  }

  /** Resolves with the new value. Rejects with CommandError if the key does not hold an integer. */
  add(key: string, by: number): Promise<number> {
    this.#integers ??= new Batcher(async ([name], amounts) => {
      const total = amounts.reduce((sum, amount) => sum + amount);
      let sum = Number(await this.#increment(name!, total)) - total;
      return amounts.map((amount) => (sum += amount));
    });
    return this.#integers.add([key], [by])[0]!.catch((error: unknown) => rethrow(error, NO_INTEGER));
  }

  /** Like `add`, for decimal numbers. */
  addDecimal(key: string, by: Decimal): Promise<Decimal> {
    this.#decimals ??= new Batcher(async ([name], amounts) => {
      const total = amounts.reduce(addDecimals);
      let sum = addDecimals(decimalOf(await this.#increment(name!, textOfDecimal(total))) ?? ZERO, negative(total));
      return amounts.map((amount) => (sum = addDecimals(sum, amount)));
    });
    return this.#decimals.add([key], [by])[0]!.catch((error: unknown) => rethrow(error, NO_FLOAT));
  }

  /** Resolves with the text of the new number. */
  async #increment(key: string, by: Amount): Promise<string> {
    const { values } = await this.#kv.write([{ kind: "increment", key, by }], { withValues: true });
    return values![0] === undefined ? String(by) : textOf(values![0].value);
  }
}

function rethrow(error: unknown, redisText: string): never {
  if (!(error instanceof ConcordError) || error.code !== "invalid") throw error;
  const { message } = error;
  throw new CommandError(`ERR ${message.startsWith("the sum") ? "increment or decrement would overflow" : redisText}: ${message}`);
}

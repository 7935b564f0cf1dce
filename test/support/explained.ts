/** Conditions with their values as the message, so that a failure prints more than "false": `t.true(...compared(a, "<", b))`. */
import { inspect } from "node:util";
import { Context } from "../../lib/core/data/context.ts";
import { Digest } from "../../lib/core/data/digest.ts";

type Explained = [holds: boolean, values: string];

/** Contexts and digests keep their state in private fields, which `inspect` cannot see. */
function visible(value: unknown): unknown {
  if (value instanceof Context) return new Map([...value.incarnations()].map((writer) => [writer, value.rangesOf(writer)]));
  return value instanceof Digest ? value.toHex() : value;
}

const show = (value: unknown): string => inspect(visible(value), { depth: 2, maxArrayLength: 30, maxStringLength: 2_000 });

export function compared<T extends number | bigint | string>(a: T, operator: "<" | "<=" | ">" | ">=", b: T): Explained {
  return [{ "<": a < b, "<=": a <= b, ">": a > b, ">=": a >= b }[operator], `${a} ${operator} ${b}`];
}

export function including<T>(whole: { includes(part: T): boolean }, part: NoInfer<T>): Explained {
  return [whole.includes(part), `${show(part)} in ${show(whole)}`];
}

export function everyOf<T>(items: readonly T[], holds: (item: T, at: number) => unknown): Explained {
  const others = items.filter((item, at) => !holds(item, at));
  return [others.length === 0, `of ${items.length}, it does not hold for ${show(others)}`];
}

export function someOf<T>(items: readonly T[], holds: (item: T, at: number) => unknown): Explained {
  const at = items.findIndex(holds);
  return [at >= 0, at >= 0 ? `it holds for ${show(items[at])}` : `it holds for none of ${show(items)}`];
}

/** For methods such as `has`, `equals` and `covers`. */
export function related<Method extends string, T>(a: Record<NoInfer<Method>, (b: T) => boolean>, method: Method, b: T): Explained {
  return [a[method](b), `${show(a)} ${method} ${show(b)}`];
}

/** Shows the whole result, since the reason for a false `ok` stands beside it. */
export function propertyOf<T>(result: T, name: keyof NonNullable<T>): [value: unknown, whole: string] {
  return [result?.[name], show(result)];
}

export function satisfying<T>(value: T, holds: (value: T) => boolean): Explained {
  return [holds(value), show(value)];
}

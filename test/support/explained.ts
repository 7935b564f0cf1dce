/** Conditions with their values as the message, so that a failure prints more than "false": `t.true(...compared(a, "<", b))`. */
import { inspect } from "node:util";

type Explained = [holds: boolean, values: string];

const show = (value: unknown): string => inspect(value, { depth: 2, maxArrayLength: 30, maxStringLength: 2_000 });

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

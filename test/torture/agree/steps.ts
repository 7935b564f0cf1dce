/** What each call does to a key when calls run one at a time. An absent key is "". */
import type { Step } from "./linearizable.ts";

export const read: Step = (state) => [state, state];
export const write =
  (value: string): Step =>
  () => [value, "ok"];
export const exchange =
  (value: string): Step =>
  (state) => [value, state];
export const replace =
  (expected: string, value: string): Step =>
  (state) =>
    state === expected ? [value, "ok"] : [state, "no"];
export const create = (value: string): Step => replace("", value);
export const remove: Step = (state) => ["", state === "" ? "no" : "ok"];
export const increment: Step = (state) => [String(Number(state) + 1), String(Number(state) + 1)];

/** Two keys that change together are one object, whose state is both values with a comma between them. */
export const swap: Step = (state) => [state.split(",").reverse().join(), state];

/**
 * Takes a pair's JSON apart into its properties, and puts it together again.
 *
 * The values stay JSON text. `JSON.parse` and `JSON.stringify` would turn 9007199254740993 into 9007199254740992 and 1.0 into 1, and
 * would move a name such as "7" to the front of its object.
 */
import { parsePair } from "../../core/json/json.ts";
import { jsonObject } from "./values.ts";

/** The JSON text of each property but the key, by name. `value` comes first, and the others keep their order. */
export type PairJson = Map<string, string>;

/** Undefined if the line is not a valid pair. */
export function splitPair(line: string): PairJson | undefined {
  const properties: PairJson = new Map([["value", ""]]);
  const pair = parsePair(line, { onMember: (_, name, json) => properties.set(name, json) });
  return pair.ok ? properties.set("value", pair.valueText) : undefined;
}

/** The `fields` of an ImportRecord, which lack the opening brace. */
export function recordFieldsOf(pair: PairJson): string {
  return jsonObject([...pair]).slice(1);
}

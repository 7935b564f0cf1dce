/** Turns changes of members into writes of a hash or set that is stored as one value (whole.ts). */
import { decimalOf } from "../policy/decimal.ts";
import type { LocalWrite } from "../store/change.ts";
import type { Plan, Step } from "./changes.ts";
import { collectionJson, textOfBytes } from "./member-json.ts";
import { inWrittenOrder } from "./source.ts";
import { changedExpiries, partsPolicyOf } from "./whole.ts";

export interface WholeWrites {
  /** The value with all changes but the increments. */
  readonly whole: LocalWrite;
  /** To be applied afterwards. They stay increments, so that they add up with those of other nodes. */
  readonly increments: readonly LocalWrite[];
  /** `whole` changes neither a member nor the TTL. */
  readonly isIncrementOnly: boolean;
}

interface Expiry {
  /** Set if the TTL changes. */
  readonly expiresAtMs: number | undefined;
  /** Set if the key has a TTL to keep. */
  readonly keptExpiryMs: number | undefined;
}

/** Throws for any other type, with `why` as the reason. */
export function wholeWritesOf({ steps, result }: Plan, why: string, { expiresAtMs, keptExpiryMs }: Expiry): WholeWrites {
  const parts = partsPolicyOf(result.type, why, "key-length");
  const writtenIds = new Set(steps.filter((step) => !staysIncrement(step)).map(({ id }) => id));
  const written = steps.filter(({ id }) => writtenIds.has(id));
  const counted = steps.filter(({ id }) => !writtenIds.has(id));
  const beforeCounting = new Map(counted.toReversed().map(({ id, before }) => [id, before]));
  const members = inWrittenOrder(result).flatMap((member) =>
    beforeCounting.has(member.id) ? (beforeCounting.get(member.id) ?? []) : member,
  );
  const expiries = changedExpiries(written);
  // Naming a field makes it a new write even if its value is the same, so that it wins over earlier concurrent ones.
  for (const { id, name } of result.type === "hash" ? written.flatMap(rewrittenUnchanged) : [])
    expiries.set(textOfBytes(name), result.get(id)?.expiresAtMs ?? 0);
  const value = Buffer.from(collectionJson(result.type, members), "utf8");
  return {
    whole: { contentType: "", value, parts, expiries, expiresAtMs: keptExpiryMs ?? expiresAtMs ?? 0, keptExpiryMs },
    increments: groupIncrements(counted).map((increments) => ({ contentType: "", value, expiresAtMs: 0, increments })),
    isIncrementOnly: written.length === 0 && counted.length > 0 && expiresAtMs === undefined,
  };
}

/** A float that had to be rounded is replaced by the sum. */
function staysIncrement({ change, before }: Step): boolean {
  return change.kind === "increment" && (before === undefined || decimalOf(before.value.toString("latin1")) !== undefined);
}

function rewrittenUnchanged({ before, after }: Step): NonNullable<Step["after"]>[] {
  return after !== undefined && before?.value.equals(after.value) === true ? [after] : [];
}

/** No field occurs twice in a group. */
function groupIncrements(steps: readonly Step[]): Map<string, string>[] {
  const groups: Map<string, string>[] = [];
  for (const { change } of steps) {
    const name = textOfBytes(Buffer.from(change.name));
    if (groups.at(-1)?.has(name) !== false) groups.push(new Map());
    if (change.kind === "increment") groups.at(-1)!.set(name, String(change.by));
  }
  return groups;
}

/** Shortens the TTLs of an exported key by the age of the export, so that the key expires when it would have. */
import { elementsOf, membersOf } from "../../core/json/json-parts.ts";
import { validateJson } from "../../core/json/json.ts";
import { isRecord, type ImportRecord, type Parsed } from "./records.ts";
import { jsonObject } from "./values.ts";

/** As JSON text, by name. */
type Members = Map<string, string>;

/** Matches every line that has a TTL, and few others. */
export const MAY_EXPIRE = /"(?:ttl|fieldTtls)":/;

/** The nesting that a value may have, and the line around it. */
const DEPTH_MAX = 67;

/** Undefined for a key that has expired. With `revives`, a value or a field that has expired keeps its TTL instead. */
export function aged(parsed: Parsed, ageMs: number, revives = false): Parsed | undefined {
  if (ageMs <= 0 || !isRecord(parsed) || !MAY_EXPIRE.test(parsed.fields)) return parsed;
  const checked = validateJson(`{${parsed.fields}`, { depthMax: DEPTH_MAX });
  if (!checked.ok) return parsed;
  const shown = membersOf(checked.text)!;
  const siblings = (elementsOf(shown.get("siblings") ?? "") ?? []).flatMap((json) => membersOf(json) ?? []);
  shown.delete("siblings");
  const stays = (members: Members, name: string): boolean => shorten(members, name, ageMs) || revives;
  const [first, ...others] = [shown, ...siblings].filter((value) => stays(value, "ttl") && shortenFields(value, stays));
  if (first === undefined) return undefined;
  if (others.length > 0) first.set("siblings", `[${others.map((other) => jsonObject([...other])).join(",")}]`);
  return { ...parsed, fields: jsonObject([...first]).slice(1) };
}

export interface Ttls {
  readonly ttlMs: number | undefined;
  readonly fieldTtlsMs: ReadonlyMap<string, number>;
}

/** The TTLs of a record's visible value and of its fields; undefined for most records without any. */
export function ttlsOf({ fields }: ImportRecord): Ttls | undefined {
  const checked = MAY_EXPIRE.test(fields) ? validateJson(`{${fields}`, { depthMax: DEPTH_MAX }) : undefined;
  const members = checked?.ok === true ? membersOf(checked.text) : undefined;
  if (members === undefined) return undefined;
  const ofFields = Array.from(membersOf(members.get("fieldTtls") ?? "") ?? [], ([name, json]) => [name, Number(json) * 1_000] as const);
  return { ttlMs: members.has("ttl") ? Number(members.get("ttl")) * 1_000 : undefined, fieldTtlsMs: new Map(ofFields) };
}

/** Returns false if no time is left. */
function shorten(members: Members, name: string, ageMs: number): boolean {
  const leftMs = Math.round(Number(members.get(name)) * 1_000 - ageMs);
  if (leftMs > 0) members.set(name, String(leftMs / 1_000));
  return leftMs > 0 || Number.isNaN(leftMs);
}

/** Returns false if the last field has expired. */
function shortenFields(members: Members, stays: (ttls: Members, name: string) => boolean): boolean {
  const ttls = membersOf(members.get("fieldTtls") ?? "");
  const fields = ttls && membersOf(members.get("value") ?? "");
  if (ttls === undefined || fields === undefined) return true;
  for (const name of [...ttls.keys()].filter((one) => !stays(ttls, one))) {
    ttls.delete(name);
    fields.delete(name);
  }
  members.set("fieldTtls", jsonObject([...ttls])).set("value", jsonObject([...fields]));
  return fields.size > 0;
}

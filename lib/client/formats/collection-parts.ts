/** Splits a collection that is too large for one request into lines of POST /v1/import, each of which continues the one before. */
import { toImportLine, type ImportRecord } from "./records.ts";
import { elementsOf, membersOf } from "../../core/json/json-parts.ts";
import { parsePair } from "../../core/json/json.ts";

const PART_CHARS = 2 * 1024 * 1024;
const PART_MEMBERS = 50_000;

/** Undefined if the record is no collection. */
export function partsOf(record: ImportRecord): string[] | undefined {
  const fields = new Map<string, string>();
  const pair = parsePair(toImportLine(record), { onMember: (_, name, json) => fields.set(name, json) });
  const kind = ["collection", "merge"].find((name) => /^"(zset|list|fields|union)"$/.test(fields.get(name) ?? ""));
  if (!pair.ok || kind === undefined) return undefined;
  const properties = membersOf(pair.valueText);
  const members = properties ? [...properties] : elementsOf(pair.valueText)?.map((json) => ["", json] as const);
  if (members === undefined || members.length === 0) return undefined;
  const fieldTtls = membersOf(fields.get("fieldTtls") ?? "");
  const ttl = fields.get("ttl") ?? fields.get("expiresIn") ?? "null";
  const lines: string[] = [];
  for (let from = 0, to = 0; from < members.length; from = to) {
    const [texts, ttls]: [string[], string[]] = [[], []];
    for (let chars = 0; to < members.length && to - from < PART_MEMBERS; to++) {
      const [name, json] = members[to]!;
      chars += name.length + json.length;
      if (chars > PART_CHARS && to > from) break;
      texts.push(properties ? `${JSON.stringify(name)}:${json}` : json);
      if (fieldTtls?.has(name) === true) ttls.push(`${JSON.stringify(name)}:${fieldTtls.get(name)}`);
    }
    const value = properties ? `{${texts.join(",")}}` : `[${texts.join(",")}]`;
    const about = [`"${kind}":${fields.get(kind)}`, from === 0 ? `"ttl":${ttl}` : `"continues":${from}`];
    if (ttls.length > 0) about.push(`"fieldTtls":{${ttls.join(",")}}`);
    lines.push(toImportLine({ ...record, fields: `"value":${value},${about.join(",")}}` }));
  }
  return lines;
}

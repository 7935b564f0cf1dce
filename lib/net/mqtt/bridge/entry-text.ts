/**
 * The message format of `kvstore/replication`: a key with its versions, as JSON.
 *
 *   {"Key":"hello","Versions":[{"value":"world","vector_clock":{"entries":[{"node_id":"n1","counter":1}]},
 *                               "timestamp":1766400000000000000,"writer_node_id":"n1"}]}
 *
 * This node writes the format above, which is how Go serialises a struct of protobuf messages. Other programs spell it differently, so the
 * parser is lenient: names ignore case and underscores, the clock may be {"n1":1}, and numbers may be strings. A capitalised `Value` comes
 * from a plain Go struct, where bytes are encoded as base64.
 */
import { elementsOf, membersOf } from "../../../core/json/json-parts.ts";
import { validateJson } from "../../../core/json/json.ts";
import type { VectorClock } from "./vector-clock.ts";

export interface ExternalVersion {
  /** JSON text, nearly always a string. */
  readonly valueText: string;
  readonly clock: VectorClock;
  /** Unix time in nanoseconds; 0 if the message has none. */
  readonly writtenNs: bigint;
  readonly writer: string;
  /** It came with neither a clock nor a timestamp. Its clock is the time of arrival, so a repeat looks like a new write. */
  readonly isUndated?: boolean;
}

export interface ExternalEntry {
  readonly key: string;
  readonly versions: readonly ExternalVersion[];
}

export type ReadEntry = { readonly ok: true; readonly entry: ExternalEntry } | { readonly ok: false; readonly problem: string };

/** Far more than the number of nodes that write one key. */
const CLOCK_ENTRIES_MAX = 1_024;

const NODE_ID_LENGTH_MAX = 255;

/** `nowNs` is used for a version without a timestamp. */
export function readEntry(text: string, nowNs: bigint): ReadEntry {
  const checked = validateJson(text);
  if (!checked.ok) return { ok: false, problem: `it is not JSON: ${checked.problem}` };
  const members = foldedMembers(checked.text);
  const key = textIn(members?.get("key")?.text);
  if (key === undefined || key === "") return { ok: false, problem: 'it has no "Key"' };
  const versions: ExternalVersion[] = [];
  for (const element of elementsOf(members?.get("versions")?.text ?? "null") ?? []) {
    const version = readVersion(element, nowNs);
    if (typeof version === "string") return { ok: false, problem: `a version of ${JSON.stringify(key)}: ${version}` };
    versions.push(version);
  }
  return { ok: true, entry: { key, versions } };
}

export function writeEntry({ key, versions }: ExternalEntry): string {
  const texts = versions.map(({ valueText, clock, writtenNs, writer }) => {
    const entries = [...clock].map(([node, counter]) => `{"node_id":${JSON.stringify(node)},"counter":${counter}}`);
    const about = `"timestamp":${writtenNs},"writer_node_id":${JSON.stringify(writer)}`;
    return `{"value":${valueText},"vector_clock":{"entries":[${entries.join(",")}]},${about}}`;
  });
  return `{"Key":${JSON.stringify(key)},"Versions":[${texts.join(",")}]}`;
}

/** Unquotes a JSON string and leaves other JSON unchanged, which is how external stores hold values. */
export function unquoteJson(valueText: string): string {
  return valueText.startsWith('"') ? (JSON.parse(valueText) as string) : valueText;
}

/** Returns the version, or an error message. */
function readVersion(text: string, nowNs: bigint): ExternalVersion | string {
  const members = foldedMembers(text);
  if (members === undefined) return "it is not an object";
  const writtenNs = numberIn(members.get("timestamp")?.text) ?? 0n;
  const writer = textIn(members.get("writernodeid")?.text) ?? "";
  const clockText = members.get("vectorclock")?.text ?? "null";
  // A version without a clock replaces the earlier versions of the same writer.
  const clock = clockText === "null" ? new Map([[writer, writtenNs === 0n ? nowNs : writtenNs]]) : readClock(clockText);
  if (clock === undefined) return 'its "vector_clock" has no entries such as {"node_id":"n1","counter":1}';
  const value = members.get("value");
  return {
    // Go omits empty strings.
    valueText: value === undefined ? '""' : value.name === "Value" ? withoutBase64(value.text) : value.text,
    clock,
    writtenNs,
    writer,
    ...(clockText === "null" && writtenNs === 0n && { isUndated: true }),
  };
}

/** Returns undefined for an invalid clock. */
function readClock(text: string): VectorClock | undefined {
  const inside = foldedMembers(text);
  const list = elementsOf(text) ?? elementsOf(inside?.get("entries")?.text ?? "null");
  const pairs =
    list === undefined
      ? [...(membersOf(text) ?? [])].map(([node, counter]) => [node, numberIn(counter)] as const)
      : list.map((element) => {
          const members = foldedMembers(element);
          return [textIn(members?.get("nodeid")?.text), numberIn(members?.get("counter")?.text)] as const;
        });
  const clock = new Map<string, bigint>();
  for (const [node, counter] of pairs) {
    if (node === undefined || node.length > NODE_ID_LENGTH_MAX || counter === undefined) return undefined;
    clock.set(node, counter);
  }
  return clock.size === 0 || clock.size > CLOCK_ENTRIES_MAX ? undefined : clock;
}

interface JsonField {
  /** The original spelling. */
  readonly name: string;
  readonly text: string;
}

/** Indexed by lower-case name without underscores. */
function foldedMembers(text: string): Map<string, JsonField> | undefined {
  const members = membersOf(text);
  return members && new Map([...members].map(([name, member]) => [name.toLowerCase().replaceAll("_", ""), { name, text: member }]));
}

function textIn(text: string | undefined): string | undefined {
  return text?.startsWith('"') === true ? (JSON.parse(text) as string) : undefined;
}

/** Parses a 64-bit integer. Some programs write it as a string, because JavaScript would round it. */
function numberIn(text: string | undefined): bigint | undefined {
  const digits = /^"?(\d{1,20})"?$/.exec(text ?? "")?.[1];
  return digits === undefined ? undefined : BigInt.asUintN(64, BigInt(digits));
}

/**
 * Decodes a string that is almost certainly base64: it has padding, or capitals or digits after its first character, and it decodes to
 * readable text. Any other string is returned unchanged.
 */
function withoutBase64(text: string): string {
  const content = textIn(text) ?? "";
  if (!/^(?:[\w+/]{4})+$|^(?:[\w+/]{4})*[\w+/]{2}(?:==|[\w+/]=)$/.test(content) || !/.[A-Z0-9+/=]/.test(content)) return text;
  const bytes = Buffer.from(content, "base64");
  const decoded = bytes.toString("utf8");
  const isReadable = bytes.toString("base64") === content && !/[\x00-\x08\x0e-\x1f\x7f\ufffd]/.test(decoded);
  return isReadable ? JSON.stringify(decoded) : text;
}

/** Writes one key of each kind, and reads them back in a comparable form. */
import { send, type TestResponse } from "../support/http.ts";
import { readRecorded } from "./releases.ts";

/** For `--merge`. */
export const MERGE = "cart:=union,config:=fields,best:=max";

const JSON_TYPE = { "content-type": "application/json" };
/** Long enough never to expire during a test. */
const LONG_TTL = 3e9;

/** Writes and deletes keys that begin with `mark`. Also changes and deletes some keys that begin with `before`. */
export async function writeData(url: string, mark: string, before?: string): Promise<void> {
  const request = requesterFor(url);
  const put = async (key: string, value: unknown, query = "") =>
    (await request("PUT", `/v1/kv/${key}${query}`, JSON.stringify(value), JSON_TYPE)).json.token as string;
  const many = Array.from({ length: 40 }, (_, i) => ({ key: `${mark}/many/${i}`, value: { i, of: mark } }));
  await request("POST", "/store", JSON.stringify(many));
  await request("POST", "/store", `{"key":"${mark}/text","value":"1.0 stays 1.0 \\u0000 ünï 🙂"}`);
  await request("POST", "/store", `{"key":"${mark}/number","value":[1.0, 12345678901234567890, 1e400, {"__proto__":-0}]}`);
  await request("PUT", `/v1/kv/${mark}/picture`, Buffer.from([137, 80, 78, 71, 0, 255, 13, 10]), { "content-type": "image/png" });
  await request("PUT", `/v1/kv/${mark}/empty`, "", { "content-type": "text/plain; charset=utf-8" });
  await request("POST", "/store", JSON.stringify({ key: `${mark}/ключ 🙂\n%2f/../`, value: "an awkward key" }));

  const seen = await put(`${mark}/siblings`, "first");
  for (const value of ["second", { third: [3] }]) await put(`${mark}/siblings`, value, `?token=${seen}`);

  const milk = await put(`cart:${mark}`, ["milk", "bread"]);
  await put(`cart:${mark}`, ["milk", "tea"], `?token=${milk}`);
  await put(`cart:${mark}`, ["milk", "bread", 4], `?token=${milk}`);
  const red = await put(`config:${mark}`, { colour: "red", size: 1, old: true });
  await put(`config:${mark}`, { colour: "blue", size: 1 }, `?token=${red}`);
  await put(`config:${mark}`, { colour: "red", size: 2, old: true }, `?token=${red}`);
  const three = await put(`best:${mark}`, 3);
  for (const value of [7, 5]) await put(`best:${mark}`, value, `?token=${three}`);
  for (const by of [5, -2, 40]) await request("POST", `/v1/kv/${mark}/counter/increment`, JSON.stringify({ by }), JSON_TYPE);

  await put(`${mark}/session`, "for long", `?ttl=${LONG_TTL}`);
  await put(`${mark}/renewed`, "for longer", "?ttl=60");
  await request("POST", `/v1/kv/${mark}/renewed/touch?ttl=${LONG_TTL}`);
  await put(`${mark}/kept`, "for good", "?ttl=60");
  await request("POST", `/v1/kv/${mark}/kept/touch?ttl=none`);

  await put(`${mark}/again`, "before");
  for (const key of ["again", "many/0", "many/39"]) await request("DELETE", `/v1/kv/${mark}/${key}`);
  await put(`${mark}/again`, "after");
  if (before === undefined) return;
  for (const key of ["many/1", "picture", "counter", "siblings", "session"]) await request("DELETE", `/v1/kv/${before}/${key}`);
  await put(`${before}/text`, `written anew by ${mark}`);
  await request("POST", `/v1/kv/${before}/number/touch?ttl=${LONG_TTL}`);
}

export interface DataSnapshot {
  readonly keys: number;
  readonly hash: string;
  /** The lines of GET /store. */
  readonly store: readonly string[];
  readonly conflicts: readonly string[];
  /** Status and headers, and then the value or the siblings. */
  readonly values: Readonly<Record<string, unknown>>;
}

/** Reads the data as a client does, omitting whatever depends on the time or on the node. */
export async function readData(url: string): Promise<DataSnapshot> {
  const request = requesterFor(url);
  const list = (await request("GET", "/v1/kv?limit=1000")).json as { entries: { key: string; siblings?: number }[] };
  const values: Record<string, unknown> = {};
  for (const { key } of list.entries.filter((entry) => !/\/many\/|\n/.test(entry.key))) {
    const { status, headers, text } = await request("GET", `/v1/kv/${encodeURIComponent(key)}?siblings`);
    const expires = "concord-expires-in" in headers ? ", expires" : "";
    values[key] = [`${status} ${headers["content-type"]}${expires}`, status === 300 ? siblingsOf(text) : text];
  }
  const { conflicts } = (await request("GET", "/v1/conflicts?limit=1000")).json as {
    conflicts: { key: string; siblings: number; rule: string }[];
  };
  return withoutMerged({
    keys: list.entries.length,
    hash: (await request("GET", "/store/hash")).json.hash,
    store: (await request("GET", "/store")).text.split("\n").map(asFirstReleased),
    conflicts: conflicts.map(({ key, siblings, rule }) => `${key}: ${siblings} values, ${rule}`),
    values,
  });
}

/** What the release has read from one of its recorded folders. */
export function recordedData(release: string, end: "stopped" | "killed"): DataSnapshot {
  return withoutMerged(readRecorded<Record<typeof end, DataSnapshot>>(release, "data.json")[end]);
}

/** Up to 0.13.0, the values that `max` merges counted as a conflict. `store` still has the key's value, and `hash` covers them all. */
function withoutMerged({ conflicts, values, ...others }: DataSnapshot): DataSnapshot {
  const isKept = (text: string): boolean => !text.startsWith("best:");
  return {
    ...others,
    conflicts: conflicts.filter(isKept),
    values: Object.fromEntries(Object.entries(values).filter(([key]) => isKept(key))),
  };
}

/** Converts a line to the format of 0.1.0, which had no `ttl` or type, and encoded typed text as base64 (intended-changes.ts). */
function asFirstReleased(line: string): string {
  return line
    .replace(/,"(?:merge|collection)":"\w+"(?:,"fieldTtls":\{[^}]*\})?(?=\}[,\]]?$)/, "")
    .replace(/,"ttl":[\d.]+(?=\}[,\]]?$)/, "")
    .replace(/"value":("(?:[^"\\]|\\.)*"),("contentType":"[^"]*")(?=\}[,\]]?$)/, (_, text: string, type: string) => {
      return `"value":"${Buffer.from(JSON.parse(text) as string).toString("base64")}",${type},"encoding":"base64"`;
    });
}

function siblingsOf(text: string): unknown {
  const { siblings } = JSON.parse(text) as { siblings: Record<string, unknown>[] };
  return siblings.map(({ value, dot, node, time }) => ({ value, dot, node, time }));
}

/** Throws on an error response, because all these requests must succeed. */
function requesterFor(url: string) {
  return async (method: string, path: string, body?: string | Uint8Array, headers: Record<string, string> = {}): Promise<TestResponse> => {
    const response = await send(url, method, path, { body, headers });
    if (response.status < 400) return response;
    throw new Error(`${method} ${path}: ${response.status} ${response.text}`);
  };
}

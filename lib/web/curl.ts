/** Formats a request as the equivalent curl command. */
import type { ApiRequest } from "./request.ts";

/** A longer body is replaced by a file placeholder. */
const BODY_CHARS_MAX = 600;

export interface CurlOptions {
  /** Such as http://localhost:8001. */
  readonly base: string;
  readonly hasToken: boolean;
}

export function curlOf({ method, path, headers = {}, body }: ApiRequest, { base, hasToken }: CurlOptions): string {
  const words = ["curl"];
  const implied = body === undefined ? "GET" : "POST";
  if (method !== implied) words.push("-X", method);
  // curl defaults to http://.
  words.push(quoted(`${base.replace(/^http:\/\//, "")}/${path}`));
  // Never show the token on screen.
  if (hasToken) words.push("-H", '"Authorization: Bearer $TOKEN"');
  for (const [name, value] of Object.entries(headers)) words.push("-H", quoted(`${name}: ${value}`));
  if (body !== undefined) words.push(...dataOf(body));
  return words.join(" ");
}

/** `-d` would treat a leading @ as a file name. */
function dataOf(body: string | Blob): string[] {
  if (typeof body !== "string" || body.length > BODY_CHARS_MAX || body.includes("\0")) return ["--data-binary", "@FILE"];
  return [body.startsWith("@") ? "--data-raw" : "-d", quoted(body)];
}

/** Quotes a word for a POSIX shell. */
function quoted(text: string): string {
  return /^[\w./:=@%+,-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

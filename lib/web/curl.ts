/** A request as the line that does the same in a terminal. */
import type { Ask } from "./request.ts";

/** Longer ones are shown as a file to be given. */
const BODY_CHARS_MAX = 600;

export interface CurlOptions {
  /** Such as http://localhost:8001. */
  readonly base: string;
  readonly hasToken: boolean;
}

export function curlOf({ method, path, headers = {}, body }: Ask, { base, hasToken }: CurlOptions): string {
  const words = ["curl"];
  const implied = body === undefined ? "GET" : "POST";
  if (method !== implied) words.push("-X", method);
  // http:// is what curl assumes.
  words.push(quoted(`${base.replace(/^http:\/\//, "")}/${path}`));
  // The token itself is nobody's business who looks over a shoulder.
  if (hasToken) words.push("-H", '"Authorization: Bearer $TOKEN"');
  for (const [name, value] of Object.entries(headers)) words.push("-H", quoted(`${name}: ${value}`));
  if (body !== undefined) words.push(...dataOf(body));
  return words.join(" ");
}

/** `-d` alone would take a leading @ for the name of a file. */
function dataOf(body: string | Blob): string[] {
  if (typeof body !== "string" || body.length > BODY_CHARS_MAX || body.includes("\0")) return ["--data-binary", "@FILE"];
  return [body.startsWith("@") ? "--data-raw" : "-d", quoted(body)];
}

/** For a shell, where nothing has a meaning between single quotes. */
function quoted(text: string): string {
  return /^[\w./:=@%+,-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

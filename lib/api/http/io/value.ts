/**
 * Validates keys and values in requests, and formats values for JSON responses.
 *
 * A value sent as application/json is stored as JSON, byte for byte; these are the values of the base protocol. Any other value keeps its
 * media type, which JSON responses include.
 */
import { isUtf8 } from "node:buffer";
import { KEY_BYTES_MAX, NAME_BYTES_MAX } from "../../../core/data/codec.ts";
import type { KvValue } from "../../../core/interface/kv.ts";
import { notUtf8, textOfType } from "../../../core/json/text.ts";
import { HttpError } from "../../../net/http/errors.ts";

const JSON_TYPE = "application/json";
const BYTES_TYPE = "application/octet-stream";

/** type/subtype and parameters (RFC 9110), limited to the characters that are valid in a header. */
const MEDIA_TYPE = /^[!#$%&'*+.^_`|~\w-]+\/[!#$%&'*+.^_`|~\w-]+(?:\s*;[\x20-\x7e]*)?$/;

/** "" for JSON. Throws HttpError. */
export function contentTypeOf(header: string | undefined, field = "content-type"): string {
  const type = (header ?? BYTES_TYPE).trim();
  if (!MEDIA_TYPE.test(type) || type.length > NAME_BYTES_MAX) {
    const hint = `Such as ${JSON_TYPE} or text/plain; charset=utf-8, with ${NAME_BYTES_MAX} characters at most.`;
    throw new HttpError(400, `${JSON.stringify(type.slice(0, 60))} is not a media type`, { field, hint });
  }
  const [essence = "", ...parameters] = type.toLowerCase().split(";");
  if (essence.trim() !== JSON_TYPE) return type;
  const charset = parameters.find((parameter) => parameter.trim().startsWith("charset="))?.replace(/["\s]|.*=/g, "");
  if (charset === undefined || charset === "utf-8" || charset === "utf8") return "";
  throw new HttpError(400, `JSON in ${charset}`, { field, hint: "JSON is sent in UTF-8." });
}

/** Throws HttpError. The store validates the JSON syntax. */
export function checkUtf8(contentType: string, bytes: Uint8Array): void {
  if (contentType !== "" || isUtf8(bytes)) return;
  throw new HttpError(400, `${notUtf8("the body", bytes)}; JSON must be UTF-8`, {
    field: "body",
    hint: "Send another Content-Type for bytes.",
  });
}

export function mediaTypeOf({ contentType }: KvValue): string {
  return contentType === "" ? JSON_TYPE : contentType;
}

/** Seconds until the value expires; undefined if it has no TTL. */
export function expiresIn({ expiresInMs }: Pick<KvValue, "expiresInMs">): number | undefined {
  return expiresInMs === undefined ? undefined : expiresInMs / 1000;
}

/** The value as fields of a JSON response: JSON unchanged, text as a string with `contentType`, anything else as base64 with `encoding`. */
export function valueField(value: Pick<KvValue, "contentType" | "value">): string {
  const text = value.contentType === "" ? undefined : textOfType(value.contentType, value.value);
  return text === undefined ? exactField(value) : `"value":${JSON.stringify(text)},"contentType":${JSON.stringify(value.contentType)}`;
}

/** Like valueField, but text is base64 too. */
export function exactField({ contentType, value }: Pick<KvValue, "contentType" | "value">): string {
  if (contentType === "") return `"value":${textOf(value, "utf8")}`;
  return `"value":"${textOf(value, "base64")}","contentType":${JSON.stringify(contentType)},"encoding":"base64"`;
}

function textOf({ buffer, byteOffset, byteLength }: Uint8Array, encoding: "utf8" | "base64"): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString(encoding);
}

/** Undefined for invalid base64. Buffer.from skips invalid characters, so the result is checked by encoding it again. */
export function base64Bytes(value: unknown): Buffer | undefined {
  const bytes = typeof value === "string" ? Buffer.from(value, "base64") : undefined;
  return bytes?.toString("base64") === value ? bytes : undefined;
}

/** Throws HttpError. Pass 414 as `tooLong` for a key from the URL. */
export function checkKey(key: string, tooLong: 413 | 414 = 413): void {
  if (key === "") throw new HttpError(400, `"key" is empty; a key has 1 to ${KEY_BYTES_MAX} bytes`);
  const bytes = Buffer.byteLength(key);
  if (bytes > KEY_BYTES_MAX) throw new HttpError(tooLong, `"key" has ${bytes} bytes; the limit is ${KEY_BYTES_MAX}`);
}

/** About 300 years. The store accepts up to 100. */
const SECONDS_MAX = 1e10;

/** Throws HttpError. */
export function millisecondsOf(ttl: unknown): number {
  const seconds = typeof ttl === "number" || (typeof ttl === "string" && /^\d\d*(?:\.\d\d*)?$/.test(ttl)) ? Number(ttl) : NaN;
  if (seconds > 0 && seconds < SECONDS_MAX) return seconds * 1000;
  const shown = (JSON.stringify(ttl) ?? "").slice(0, 60);
  throw new HttpError(
    400,
    `"ttl" is ${shown}; it must be the number of seconds until the value expires, such as 60 or 0.5, and at most a hundred years`,
  );
}

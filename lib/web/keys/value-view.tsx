/** Displays a value as formatted JSON, text, an image, a hex dump or a bitmap. A value is never interpreted as HTML. */
import { useEffect, useMemo, useState } from "preact/hooks";
import { JSON_TYPE, type Value } from "./key-state.ts";
import { prettyIfJson } from "./json-format.ts";
import { count, rangesText, size } from "../../client/doctor/wording.ts";

/** Longer text makes the page slow. The editor still has all of it. */
const SHOWN_CHARS_MAX = 50_000;

const SHOWN_BYTES = 256;
const SHOWN_BITS = 100;

/** A longer bitmap is hardly ever printable. */
const TEXT_BITMAP_BYTES_MAX = 4;

/** Image types that cannot contain scripts. */
const IMAGE_TYPES = /^image\/(?:png|jpeg|gif|webp|avif)$/;

export function ValueView({ value }: { readonly value: Value }) {
  const { type, text, bytes } = value;
  const url = useBlobUrl(text === undefined ? value : undefined);
  if (text === undefined) {
    return (
      <div class="value">
        {IMAGE_TYPES.test(type) && url !== undefined && <img src={url} alt={`Image, ${size(bytes.length)}`} />}
        {!IMAGE_TYPES.test(type) && <pre>{hexOf(bytes)}</pre>}
        <p class="small">
          {type}, {size(bytes.length)}{" "}
          {url !== undefined && (
            <a href={url} download="value">
              Save as a file
            </a>
          )}
        </p>
      </div>
    );
  }
  const shown = text.length <= SHOWN_CHARS_MAX ? prettyIfJson(text) : text;
  return (
    <pre class={`value ${shown.length < 24 ? "short" : ""}`}>
      {shown === "" && <i class="soft">(empty)</i>}
      {shown.slice(0, SHOWN_CHARS_MAX)}
      {shown.length > SHOWN_CHARS_MAX && <span class="soft">{`\n… and ${size(shown.length - SHOWN_CHARS_MAX)} more`}</span>}
    </pre>
  );
}

/** Nothing marks a string as a bitmap, so this is offered for any that SETBIT may have made. */
export function BitmapView({ value: { type, text, bytes } }: { readonly value: Value }) {
  const { total, offsets } = useMemo(() => setBitsIn(bytes), [bytes]);
  if (type === JSON_TYPE || IMAGE_TYPES.test(type) || (text !== undefined && bytes.length > TEXT_BITMAP_BYTES_MAX)) return null;
  return (
    <details open={text === undefined || text.trim() === ""}>
      <summary>
        As a bitmap: {count(total)} of {count(8 * bytes.length)} bits set
      </summary>
      <p class="mono">
        {rangesText(offsets)}
        {total > offsets.length && ", …"}
      </p>
    </details>
  );
}

/** As in Redis, offset 0 is the highest bit of the first byte. */
function setBitsIn(bytes: Uint8Array): { readonly total: number; readonly offsets: readonly number[] } {
  const offsets: number[] = [];
  let total = 0;
  for (let at = 0; at < 8 * bytes.length; at++) if ((bytes[at >> 3]! & (0x80 >> (at & 7))) !== 0 && total++ < SHOWN_BITS) offsets.push(at);
  return { total, offsets };
}

function useBlobUrl(value: Value | undefined): string | undefined {
  const [url, setUrl] = useState<string>();
  useEffect(() => {
    if (value === undefined) return undefined;
    const created = URL.createObjectURL(
      new Blob([value.bytes], { type: IMAGE_TYPES.test(value.type) ? value.type : "application/octet-stream" }),
    );
    setUrl(created);
    return () => URL.revokeObjectURL(created);
  }, [value]);
  return url;
}

/** Formats the first bytes like hexdump. */
function hexOf(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(bytes.length, SHOWN_BYTES); at += 16) {
    const row = [...bytes.subarray(at, Math.min(at + 16, SHOWN_BYTES))];
    const characters = row.map((byte) => (byte > 0x1f && byte < 0x7f ? String.fromCharCode(byte) : "."));
    const digits = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    lines.push(`${digits.padEnd(47)}  ${characters.join("")}`);
  }
  return bytes.length > SHOWN_BYTES ? `${lines.join("\n")}\n…` : lines.join("\n");
}

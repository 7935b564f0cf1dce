/** Displays a value as formatted JSON, text, an image or a hex dump. A value is never interpreted as HTML. */
import { useEffect, useState } from "preact/hooks";
import { size } from "../format.ts";
import { JSON_TYPE, type Value } from "./key-state.ts";
import { prettyPrint } from "./json-format.ts";

/** Longer text makes the page slow. The editor still has all of it. */
const SHOWN_CHARS_MAX = 50_000;

const SHOWN_BYTES = 256;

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
  const shown = type === JSON_TYPE && text.length <= SHOWN_CHARS_MAX ? prettyPrint(text) : text;
  return (
    <pre class={`value ${shown.length < 24 ? "short" : ""}`}>
      {shown.slice(0, SHOWN_CHARS_MAX)}
      {shown.length > SHOWN_CHARS_MAX && <span class="soft">{`\n… and ${size(shown.length - SHOWN_CHARS_MAX)} more`}</span>}
    </pre>
  );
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

/** Several values of one key side by side, marked where they differ. One of them can be kept; that write replaces all that are shown here, and nothing else. */
import { useState } from "preact/hooks";
import type { Ask, Asker } from "../request.ts";
import { Curl } from "../parts.tsx";
import { clockTime } from "../words.ts";
import { differencesIn, type Piece } from "./difference.ts";
import { JSON_TYPE, putOf, type Held, type Value } from "./held.ts";
import { setOut } from "./json-form.ts";
import { ValueView } from "./value-view.tsx";

/** Beyond that the comparison would take longer than a look. */
const COMPARED_CHARS_MAX = 20_000;

/** Policies that make one value of all. */
const MERGING: ReadonlySet<string> = new Set(["fields", "union", "counter"]);

export interface SiblingsViewProps {
  readonly asker: Asker;
  readonly held: Held;
  /** The merge policy, once it is known. */
  readonly rule: string | undefined;
  readonly onSend: (ask: Ask) => void;
}

export function SiblingsView({ asker, held, rule, onSend }: SiblingsViewProps) {
  const isMerged = rule !== undefined && MERGING.has(rule);
  const values = isMerged ? [held.shown, ...held.siblings] : held.siblings;
  const [meant, setMeant] = useState(0);
  const texts = values.map(({ type, text = "" }) => (type === JSON_TYPE ? setOut(text) : text));
  const isCompared = values.every(({ text }) => text !== undefined && text.length <= COMPARED_CHARS_MAX);
  const pieces = isCompared ? differencesIn(texts) : undefined;
  const keepOf = (value: Value): Ask => {
    const ttlSeconds = value.expiresAtMs === undefined ? undefined : Math.max(1, Math.round((value.expiresAtMs - Date.now()) / 1_000));
    return putOf(held.key, { type: value.type, body: value.text ?? new Blob([value.bytes]), ttlSeconds }, held);
  };
  return (
    <>
      <ul class="siblings" aria-label="The values">
        {values.map((value, at) => (
          <li
            key={value.dot ?? "together"}
            class={at === 0 ? "shown" : ""}
            onMouseEnter={() => setMeant(at)}
            onFocusIn={() => setMeant(at)}
          >
            <p>
              <strong>{value.node ?? "Together"}</strong>{" "}
              <span class="soft">
                {value.time !== undefined && clockTime(Date.parse(value.time))}
                {at === 0 && " shown to readers"}
              </span>
            </p>
            {pieces === undefined ? <ValueView value={value} /> : <Marked pieces={pieces[at]!} />}
            <button type="button" class={at === 0 ? "do" : ""} onClick={() => onSend(keepOf(value))}>
              Keep this one
            </button>
          </li>
        ))}
      </ul>
      <Curl asker={asker} ask={keepOf(values[Math.min(meant, values.length - 1)]!)} />
    </>
  );
}

function Marked({ pieces }: { readonly pieces: readonly Piece[] }) {
  return (
    <pre class="value">{pieces.map(({ text, differs }, at) => (differs && text.trim() !== "" ? <mark key={at}>{text}</mark> : text))}</pre>
  );
}

/** Shows a key's concurrent values side by side, with their differences highlighted. Keeping one replaces only the values displayed. */
import { useState } from "preact/hooks";
import type { ApiRequest, ApiClient } from "../request.ts";
import { Curl } from "../components.tsx";
import { clockTime } from "../format.ts";
import { differencesIn, type Piece } from "./difference.ts";
import { putOf, secondsUntil, type KeyState, type Value } from "./key-state.ts";
import { prettyIfJson } from "./json-format.ts";
import { ValueView } from "./value-view.tsx";

/** Longer values are not diffed, because it would take too long. */
const COMPARED_CHARS_MAX = 20_000;

/** Policies that combine all siblings into one value. */
const MERGING: ReadonlySet<string> = new Set(["fields", "union", "counter"]);

export interface SiblingsViewProps {
  readonly client: ApiClient;
  readonly held: KeyState;
  /** The merge policy, once it is known. */
  readonly rule: string | undefined;
  readonly onSend: (request: ApiRequest) => void;
}

export function SiblingsView({ client, held, rule, onSend }: SiblingsViewProps) {
  const isMerged = rule !== undefined && MERGING.has(rule);
  const values = isMerged ? [held.shown, ...held.siblings] : held.siblings;
  const hasSeveralTypes = values.some(({ keyType }) => keyType !== held.shown.keyType);
  const [hovered, setHovered] = useState(0);
  const isCompared = values.every(({ text }) => text !== undefined && text.length <= COMPARED_CHARS_MAX);
  const pieces = isCompared ? differencesIn(values.map(({ text = "" }) => prettyIfJson(text))) : undefined;
  const keepRequest = (value: Value): ApiRequest =>
    putOf(held, { type: value.type, body: value.text ?? new Blob([value.bytes]), ttlSeconds: secondsUntil(value.expiresAtMs) }, held);
  return (
    <>
      <ul class="siblings" aria-label="The values">
        {values.map((value, at) => (
          <li
            key={value.dot ?? "together"}
            class={at === 0 ? "shown" : ""}
            onMouseEnter={() => setHovered(at)}
            onFocusIn={() => setHovered(at)}
          >
            <p>
              <strong>{value.node ?? "Merged"}</strong> {hasSeveralTypes && <span class="tag type">{value.keyType}</span>}{" "}
              <span class="soft">
                {value.time !== undefined && clockTime(Date.parse(value.time))}
                {at === 0 && " shown to readers"}
              </span>
            </p>
            {pieces === undefined ? <ValueView value={value} /> : <Marked pieces={pieces[at]!} />}
            <button type="button" class={at === 0 ? "do" : ""} onClick={() => onSend(keepRequest(value))}>
              Keep this one
            </button>
          </li>
        ))}
      </ul>
      <Curl client={client} request={keepRequest(values[Math.min(hovered, values.length - 1)]!)} />
    </>
  );
}

function Marked({ pieces }: { readonly pieces: readonly Piece[] }) {
  return (
    <pre class="value">{pieces.map(({ text, differs }, at) => (differs && text.trim() !== "" ? <mark key={at}>{text}</mark> : text))}</pre>
  );
}

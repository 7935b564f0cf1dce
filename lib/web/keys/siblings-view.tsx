/** Shows a key's concurrent values side by side, with their differences highlighted. Keeping one replaces only the values displayed. */
import { useState } from "preact/hooks";
import type { ApiRequest, ApiClient } from "../request.ts";
import { Curl, isSecondClick } from "../components.tsx";
import { useAction, useNow } from "../hooks.tsx";
import { differencesIn, type Piece } from "./difference.ts";
import { putOf, type KeyState, type Value } from "./key-state.ts";
import { prettyIfJson } from "./json-format.ts";
import { ValueView } from "./value-view.tsx";
import { fineDurationText } from "../../core/durations.ts";
import { clockTime } from "../../client/doctor/wording.ts";

/** Longer values are not diffed, because it would take too long. */
const COMPARED_CHARS_MAX = 20_000;

export interface SiblingsViewProps {
  readonly client: ApiClient;
  readonly held: KeyState;
  readonly onSend: (request: ApiRequest) => Promise<unknown>;
}

export function SiblingsView({ client, held, onSend }: SiblingsViewProps) {
  const { siblings: values, contested, isPartial } = held;
  const [, run] = useAction();
  const hasSeveralTypes = values.some(({ keyType }) => keyType !== held.shown.keyType);
  const nowMs = useNow();
  const hasDeadlines = values.some(({ expiresAtMs }) => expiresAtMs !== undefined);
  const [hovered, setHovered] = useState(0);
  const isCompared = values.every(({ text }) => text !== undefined && text.length <= COMPARED_CHARS_MAX);
  const pieces = isCompared ? differencesIn(values.map(({ text = "" }) => prettyIfJson(text))) : undefined;
  const keepRequest = (value: Value): ApiRequest =>
    putOf(held, { type: value.type, body: value.text ?? new Blob([value.bytes]), keepsDeadline: true }, held);
  return (
    <>
      {contested !== undefined && (
        <p class="soft">
          {isPartial && "Only the contested members are shown. "}
          Each choice keeps the other members.
        </p>
      )}
      <ul class="siblings" aria-label="The values">
        {values.map((value, at) => (
          <li key={at} class={at === 0 ? "shown" : ""} onMouseEnter={() => setHovered(at)} onFocusIn={() => setHovered(at)}>
            <p>
              <strong>{value.node}</strong> {hasSeveralTypes && <span class="tag type">{value.keyType}</span>}{" "}
              {hasDeadlines && (
                <span class="tag">
                  {value.expiresAtMs === undefined ? "never expires" : `${fineDurationText(value.expiresAtMs - nowMs)} left`}
                </span>
              )}{" "}
              <span class="soft">
                {value.time !== undefined && clockTime(Date.parse(value.time))}
                {at === 0 && " shown to readers"}
              </span>
            </p>
            {pieces === undefined ? <ValueView value={value} /> : <Marked pieces={pieces[at]!} />}
            <button
              type="button"
              class={at === 0 ? "do" : ""}
              onClick={(event) => isSecondClick(event) || run(() => onSend(keepRequest(value)))}
            >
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

/** The form for a value: JSON, text, or a file, and when it expires. Beside the button stands the command that does the same. */
import { useState } from "preact/hooks";
import type { Ask, Asker } from "../request.ts";
import { Curl } from "../parts.tsx";
import { isText, JSON_TYPE, type Content, type Value } from "./held.ts";
import { problemIn, setOut } from "./json-form.ts";

const TEXT_TYPE = "text/plain; charset=utf-8";

export interface EditorProps {
  readonly asker: Asker;
  /** To begin with. */
  readonly value?: Value | undefined;
  readonly button: string;
  readonly askOf: (content: Content) => Ask;
  readonly onSend: (ask: Ask) => void;
  readonly onCancel?: () => void;
}

export function Editor({ asker, value, button, askOf, onSend, onCancel }: EditorProps) {
  const [type, setType] = useState(value === undefined ? JSON_TYPE : value.text === undefined ? "file" : value.type);
  const [text, setText] = useState(() => startOf(value));
  const [file, setFile] = useState<File>();
  const [seconds, setSeconds] = useState(() => secondsLeft(value));
  const problem = type === JSON_TYPE && text !== "" ? problemIn(text) : undefined;
  const isReady = type === "file" ? file !== undefined : type !== JSON_TYPE || (text !== "" && problem === undefined);
  const ttlSeconds = Number(seconds) > 0 ? Number(seconds) : undefined;
  const ask = askOf({
    type: type === "file" ? file?.type || "application/octet-stream" : type,
    body: type === "file" ? (file ?? "") : text,
    ttlSeconds,
  });
  const send = (event: Event): void => {
    event.preventDefault();
    if (isReady) onSend(ask);
  };
  return (
    <form class="editor" onSubmit={send}>
      <div class="line">
        <label>
          Type{" "}
          <select value={type} onChange={({ currentTarget }) => setType(currentTarget.value)}>
            <option value={JSON_TYPE}>JSON</option>
            <option value={value !== undefined && isText(value.type) && value.type !== JSON_TYPE ? value.type : TEXT_TYPE}>Text</option>
            <option value="file">File</option>
          </select>
        </label>
        <label>
          Expires after{" "}
          <input
            type="number"
            min="1"
            step="any"
            placeholder="never"
            value={seconds}
            onInput={({ currentTarget }) => setSeconds(currentTarget.value)}
          />{" "}
          s
        </label>
      </div>
      {type === "file" ? (
        <input type="file" aria-label="File" onChange={({ currentTarget }) => setFile(currentTarget.files?.[0])} />
      ) : (
        <textarea
          aria-label="Value"
          aria-invalid={problem !== undefined}
          rows={Math.min(16, Math.max(3, text.split("\n").length + 1))}
          spellcheck={false}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
      )}
      <p class="small warn" role="status">
        {problem}
      </p>
      <div class="line">
        <button class="do" disabled={!isReady}>
          {button}
        </button>
        {onCancel !== undefined && (
          <button type="button" onClick={onCancel}>
            Cancel
          </button>
        )}
      </div>
      {isReady && <Curl asker={asker} ask={ask} />}
    </form>
  );
}

/** Who changes a value that expires wants it to expire all the same. */
function secondsLeft(value: Value | undefined): string {
  return value?.expiresAtMs === undefined ? "" : String(Math.max(1, Math.round((value.expiresAtMs - Date.now()) / 1_000)));
}

function startOf(value: Value | undefined): string {
  if (value?.text === undefined) return "";
  return value.type === JSON_TYPE ? setOut(value.text) : value.text;
}

/** The form for editing a value (JSON, text or a file) and its expiry, with the equivalent curl command. */
import { useMemo, useState } from "preact/hooks";
import type { ApiRequest, ApiClient } from "../request.ts";
import { Curl, submitOnce } from "../components.tsx";
import { useAction } from "../hooks.tsx";
import { markUnsaved, mayDiscard } from "../unsaved.tsx";
import { isText, JSON_TYPE, secondsUntil, type Content, type Value } from "./key-state.ts";
import { jsonErrorIn, minify, prettyPrint } from "./json-format.ts";
import { EXAMPLES, type KeyType } from "./key-types.ts";

const TEXT_TYPE = "text/plain; charset=utf-8";
const LINE_END = /\r\n?|\n/g;

export interface EditorProps {
  readonly client: ApiClient;
  /** The initial value. */
  readonly value?: Value | undefined;
  /** The type that the key keeps or gets. Every type but "string" is written as JSON. */
  readonly keyType: KeyType | undefined;
  readonly button: string;
  readonly buildRequest: (content: Content) => ApiRequest;
  readonly onSend: (request: ApiRequest) => Promise<unknown>;
  readonly onCancel?: () => void;
}

export function Editor({ client, value, keyType, button, buildRequest, onSend, onCancel }: EditorProps) {
  const [type, setType] = useState(value === undefined ? JSON_TYPE : value.text === undefined ? "file" : value.type);
  // JSON without spaces is spread out for editing, and saved without them again. Any other text keeps its own layout.
  const [isCompact] = useState(() => value?.type === JSON_TYPE && value.text !== undefined && minify(value.text) === value.text);
  const [text, setText] = useState(() =>
    isCompact ? prettyPrint(value!.text!) : value ? (value.text ?? "") : EXAMPLES[keyType ?? "string"],
  );
  const [file, setFile] = useState<File>();
  const [typedSeconds, setSeconds] = useState<string>();
  const secondsLeft = useMemo(() => String(secondsUntil(value?.expiresAtMs) ?? ""), [value]);
  const seconds = typedSeconds ?? secondsLeft;
  const [isBusy, run] = useAction();
  const error = type === JSON_TYPE && text !== "" ? jsonErrorIn(text) : undefined;
  const isReady = type === "file" ? file !== undefined : type !== JSON_TYPE || (text !== "" && error === undefined);
  const ttlSeconds = Number(seconds) > 0 ? Number(seconds) : undefined;
  const request = buildRequest({
    type: type === "file" ? file?.type || "application/octet-stream" : type,
    body: type === "file" ? (file ?? "") : isCompact && type === JSON_TYPE && isReady ? minify(text) : text,
    ttlSeconds,
    keepsDeadline: typedSeconds === undefined,
    keyType,
  });
  const send = (event: Event): void => {
    event.preventDefault();
    if (isReady) run(() => onSend(request));
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.repeat) {
      event.preventDefault();
      // As the button does, this makes the browser check the fields.
      (event.currentTarget as HTMLFormElement).requestSubmit();
    } else if (event.key === "Escape" && onCancel !== undefined && mayDiscard()) onCancel();
  };
  return (
    <form class="editor" onSubmit={send} onInput={markUnsaved} onKeyDown={onKeyDown}>
      <div class="line">
        <label hidden={keyType !== undefined && keyType !== "string"}>
          Format{" "}
          <select value={type} onChange={({ currentTarget }) => setType(currentTarget.value)}>
            <option value={JSON_TYPE}>JSON</option>
            <option value={value !== undefined && isText(value.type) && value.type !== JSON_TYPE ? value.type : TEXT_TYPE}>Text</option>
            <option value="file">File</option>
          </select>
        </label>
        <Expiry seconds={seconds} onInput={setSeconds} />
      </div>
      {type === "file" ? (
        <input type="file" aria-label="File" onChange={({ currentTarget }) => setFile(currentTarget.files?.[0])} />
      ) : (
        <textarea
          aria-label="Value"
          aria-invalid={error !== undefined}
          rows={Math.min(16, Math.max(3, text.split("\n").length + 1))}
          spellcheck={false}
          readOnly={isBusy}
          value={text}
          onInput={({ currentTarget }) => setText(withLineEndsOf(text, currentTarget.value))}
        />
      )}
      <p class="small warn" role="status">
        {error}
      </p>
      <div class="line">
        <button class="do" disabled={!isReady} onClick={submitOnce}>
          {button}
        </button>
        {onCancel !== undefined && (
          <button type="button" onClick={onCancel}>
            Cancel
          </button>
        )}
      </div>
      {isReady && (seconds === "" || ttlSeconds !== undefined) && <Curl client={client} request={request} />}
    </form>
  );
}

function Expiry({ seconds, onInput }: { readonly seconds: string; readonly onInput: (seconds: string) => void }) {
  return (
    <label>
      Expires after{" "}
      <input type="number" min="1" step="any" placeholder="never" value={seconds} onInput={(event) => onInput(event.currentTarget.value)} />{" "}
      s
    </label>
  );
}

/** A textarea reports every line end as "\n". Each line gets its own end back, and a new line that of its neighbour. */
export function withLineEndsOf(before: string, edited: string): string {
  const ends = before.match(LINE_END) ?? [];
  const oldLines = before.split(LINE_END);
  const lines = edited.split("\n");
  const firstChanged = lines.findIndex((line, at) => line !== oldLines[at]);
  const added = lines.length - oldLines.length;
  const oldIndexOf = (at: number): number => (firstChanged < 0 || at < firstChanged ? at : Math.max(firstChanged, at - added));
  return lines.map((line, at) => (at === lines.length - 1 ? line : line + (ends[oldIndexOf(at)] ?? ends.at(-1) ?? "\n"))).join("");
}

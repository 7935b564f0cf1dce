/** The form that adds or changes one member of a collection, with the equivalent curl command. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Curl, submitOnce } from "../components.tsx";
import { useAction } from "../hooks.tsx";
import type { ApiClient } from "../request.ts";
import { markUnsaved } from "../unsaved.tsx";
import { withLineEndsOf } from "./editor.tsx";
import type { KeyRef } from "./key-state.ts";
import type { CollectionType } from "./key-types.ts";
import { changeOf, SHAPES, type Member, type MemberChange } from "./member-requests.ts";

export interface MemberFormProps {
  readonly client: ApiClient;
  readonly of: KeyRef;
  readonly type: CollectionType;
  /** Undefined for a new member. */
  readonly before: Member | undefined;
  readonly onSave: (change: MemberChange) => Promise<void>;
  readonly onCancel: () => void;
}

export function MemberForm({ client, of, type, before, onSave, onCancel }: MemberFormProps) {
  const { noun, labels, textsOf } = SHAPES[type];
  const [texts, setTexts] = useState(before === undefined ? labels.map(() => "") : textsOf(before));
  const [isAtHead, setAtHead] = useState(false);
  const form = useRef<HTMLFormElement>(null);
  // An edit is usually meant for the value, which comes last.
  useLayoutEffect(() => [...form.current!.querySelectorAll("textarea")].at(before === undefined ? 0 : -1)!.focus(), []);
  const [isBusy, run] = useAction();
  const change: MemberChange = { before, texts, end: isAtHead ? "left" : undefined };
  return (
    <form
      ref={form}
      class="member-form"
      aria-label={`${before === undefined ? "New" : "Changed"} ${noun}`}
      onSubmit={(event) => {
        event.preventDefault();
        run(() => onSave(change));
      }}
      onInput={markUnsaved}
    >
      <div class="fields">
        {texts.map((text, at) => (
          <label key={at}>
            <span class="soft small">
              {labels[at % labels.length]}
              {before?.format === "json" && at === texts.length - 1 && " (JSON)"}
            </span>
            {/* An input element would drop line breaks. */}
            <textarea
              rows={Math.min(8, text.split("\n").length + Math.floor(text.length / 40))}
              spellcheck={false}
              readOnly={isBusy}
              value={text}
              onInput={({ currentTarget }) => setTexts(texts.with(at, withLineEndsOf(text, currentTarget.value)))}
            />
          </label>
        ))}
      </div>
      <div class="line">
        <button class="do" onClick={submitOnce}>
          {before === undefined ? "Add" : "Save"}
        </button>
        <button type="button" onClick={onCancel}>
          Cancel
        </button>
        {type === "stream" && (
          <button type="button" onClick={() => setTexts([...texts, "", ""])}>
            Another field
          </button>
        )}
        {type === "list" && before === undefined && (
          <label>
            <input type="checkbox" checked={isAtHead} onChange={() => setAtHead(!isAtHead)} /> at the head
          </label>
        )}
      </div>
      <Curl client={client} request={changeOf(of, type, change)} />
    </form>
  );
}

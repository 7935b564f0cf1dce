/** The form that adds or changes one member of a collection, with the equivalent curl command. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Curl } from "../components.tsx";
import type { ApiClient, ApiRequest } from "../request.ts";
import { markUnsaved } from "../unsaved.tsx";
import { withLineEndsOf } from "./editor.tsx";
import type { KeyRef } from "./key-state.ts";
import type { CollectionType } from "./key-types.ts";
import { changeOf, lossBy, SHAPES, type Member } from "./members.ts";

export interface MemberFormProps {
  readonly client: ApiClient;
  readonly of: KeyRef;
  readonly type: CollectionType;
  /** Undefined for a new member. */
  readonly before: Member | undefined;
  readonly onSend: (request: ApiRequest) => void;
  readonly onCancel: () => void;
}

export function MemberForm({ client, of, type, before, onSend, onCancel }: MemberFormProps) {
  const { noun, labels, textsOf } = SHAPES[type];
  const [texts, setTexts] = useState(before === undefined ? labels.map(() => "") : textsOf(before));
  const [isAtHead, setAtHead] = useState(false);
  const form = useRef<HTMLFormElement>(null);
  // An edit is usually meant for the value, which comes last.
  useLayoutEffect(() => [...form.current!.querySelectorAll("textarea")].at(before === undefined ? 0 : -1)!.focus(), []);
  const request = changeOf(of, type, { before, texts, end: isAtHead ? "left" : undefined });
  const send = async (event: Event): Promise<void> => {
    event.preventDefault();
    const loss = await lossBy(client, of, type, { before, texts });
    if (loss === undefined || confirm(`${loss} Overwrite it?`)) onSend(request);
  };
  return (
    <form
      ref={form}
      class="member-form"
      aria-label={`${before === undefined ? "New" : "Changed"} ${noun}`}
      onSubmit={(event) => {
        void send(event);
      }}
      onInput={markUnsaved}
    >
      <div class="fields">
        {texts.map((text, at) => (
          <label key={at}>
            <span class="soft small">{labels[at % labels.length]}</span>
            {/* An input element would drop line breaks. */}
            <textarea
              rows={Math.min(8, text.split("\n").length + Math.floor(text.length / 40))}
              spellcheck={false}
              value={text}
              onInput={({ currentTarget }) => setTexts(texts.with(at, withLineEndsOf(text, currentTarget.value)))}
            />
          </label>
        ))}
      </div>
      <div class="line">
        <button class="do">{before === undefined ? "Add" : "Save"}</button>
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
      <Curl client={client} request={request} />
    </form>
  );
}

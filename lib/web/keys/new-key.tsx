/** The form for creating a key. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ApiRequest, ApiClient, ApiFailure } from "../request.ts";
import { hrefOf } from "../hooks.tsx";
import { ErrorMessage } from "../components.tsx";
import { markSaved, mayDiscard } from "../unsaved.tsx";
import { Editor } from "./editor.tsx";
import { hasPath, putOf } from "./key-state.ts";
import { KEY_TYPES, type KeyType } from "./key-types.ts";

const UNNAMED: ApiFailure = { ok: false, code: "refused", status: 0, message: 'enter a key. A URL cannot name "." or "..".' };

const EXISTS = "this key already exists. Choose another name, or open the key to edit it.";

export interface NewKeyProps {
  readonly client: ApiClient;
  readonly db: number;
  readonly onDone: (key: string) => void;
}

export function NewKey({ client, db, onDone }: NewKeyProps) {
  const [key, setKey] = useState("");
  const [keyType, setKeyType] = useState<KeyType>("string");
  const [error, setError] = useState<ApiFailure>();
  const send = async (request: ApiRequest): Promise<void> => {
    const reply = hasPath({ key, db }) ? await client.send(request) : UNNAMED;
    if (!reply.ok) return setError(reply.status === 412 || reply.status === 409 ? { ...reply, message: EXISTS } : reply);
    markSaved();
    onDone(key);
  };
  // A browser honours `autofocus` only once for each page.
  const name = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => name.current!.focus(), []);
  return (
    <section class="card" aria-label="New key">
      <p class="back">
        <a href={hrefOf({ view: "keys", item: undefined, db })}>‹ All keys</a>
      </p>
      <h2>New key in database {db}</h2>
      <div class="line tools">
        <input
          class="mono"
          aria-label="Key"
          placeholder="user/ada"
          spellcheck={false}
          autocapitalize="off"
          ref={name}
          value={key}
          onInput={({ currentTarget }) => setKey(currentTarget.value)}
        />
        <label>
          Type{" "}
          <select
            value={keyType}
            onChange={({ currentTarget }) => (mayDiscard() ? setKeyType(currentTarget.value as KeyType) : (currentTarget.value = keyType))}
          >
            {KEY_TYPES.map((type) => (
              <option key={type}>{type}</option>
            ))}
          </select>
        </label>
      </div>
      <Editor
        key={keyType}
        // Without a type, the merge policy of the key's prefix still applies.
        keyType={keyType === "string" ? undefined : keyType}
        client={client}
        button="Write"
        buildRequest={(content) => putOf({ key, db }, content)}
        onSend={send}
      />
      <ErrorMessage of={error} />
    </section>
  );
}

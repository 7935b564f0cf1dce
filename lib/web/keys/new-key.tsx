/** The form for creating a key. */
import { useState } from "preact/hooks";
import type { ApiRequest, ApiClient, ApiFailure } from "../request.ts";
import { hrefOf } from "../hooks.tsx";
import { ErrorMessage } from "../components.tsx";
import { Editor } from "./editor.tsx";
import { putOf } from "./key-state.ts";

export interface NewKeyProps {
  readonly client: ApiClient;
  readonly onDone: (key: string) => void;
}

export function NewKey({ client, onDone }: NewKeyProps) {
  const [key, setKey] = useState("");
  const [error, setError] = useState<ApiFailure>();
  const send = async (request: ApiRequest): Promise<void> => {
    const reply = await client.send(request);
    if (reply.ok) onDone(key);
    else setError(reply);
  };
  return (
    <section class="card" aria-label="New key">
      <p class="back">
        <a href={hrefOf({ view: "keys", item: undefined })}>‹ All keys</a>
      </p>
      <h2>New key</h2>
      <input
        class="wide mono"
        aria-label="Key"
        placeholder="user/ada"
        spellcheck={false}
        autocapitalize="off"
        autofocus
        value={key}
        onInput={({ currentTarget }) => setKey(currentTarget.value)}
      />
      <Editor
        client={client}
        button="Write"
        buildRequest={(content) => putOf(key, content)}
        onSend={(request) => void (key === "" ? undefined : send(request))}
      />
      <ErrorMessage of={error} />
    </section>
  );
}

/** The form for a key that is not there yet. */
import { useState } from "preact/hooks";
import type { Ask, Asker, Refused } from "../request.ts";
import { hrefOf } from "../hooks.tsx";
import { Problem } from "../parts.tsx";
import { Editor } from "./editor.tsx";
import { putOf } from "./held.ts";

export interface NewKeyProps {
  readonly asker: Asker;
  readonly onDone: (key: string) => void;
}

export function NewKey({ asker, onDone }: NewKeyProps) {
  const [key, setKey] = useState("");
  const [problem, setProblem] = useState<Refused>();
  const send = async (ask: Ask): Promise<void> => {
    const reply = await asker.ask(ask);
    if (reply.ok) onDone(key);
    else setProblem(reply);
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
        asker={asker}
        button="Write"
        askOf={(content) => putOf(key, content)}
        onSend={(ask) => void (key === "" ? undefined : send(ask))}
      />
      <Problem of={problem} />
    </section>
  );
}

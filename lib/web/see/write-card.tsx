/** Writes at one of the nodes, as any client does. */
import { useState } from "preact/hooks";
import type { Ask, Asker, Refused } from "../request.ts";
import { problemIn } from "../keys/json-form.ts";
import { Curl, Problem } from "../parts.tsx";
import type { SeenNode } from "./story.ts";

export interface WriteCardProps {
  readonly nodes: readonly SeenNode[];
  /** In the same order. */
  readonly askers: readonly Asker[];
  readonly onWrite: () => void;
}

export function WriteCard({ nodes, askers, onWrite }: WriteCardProps) {
  const [key, setKey] = useState("apple");
  const [value, setValue] = useState("7");
  const [at, setAt] = useState(0);
  const [problem, setProblem] = useState<Refused>();
  // Whoever types a word means a text.
  const json = problemIn(value) === undefined ? value : JSON.stringify(value);
  const write: Ask = { method: "POST", path: "store", body: `{"key":${JSON.stringify(key)},"value":${json}}` };
  const remove: Ask = { method: "DELETE", path: `store/key?key=${encodeURIComponent(key)}` };
  const send = (ask: Ask): void => {
    onWrite();
    void askers[at]!.ask(ask).then((reply) => setProblem(reply.ok ? undefined : reply));
  };
  return (
    <section class="card" aria-label="Write something">
      <h2>Write something</h2>
      <form
        class="write"
        onSubmit={(event) => {
          event.preventDefault();
          send(write);
        }}
      >
        <input
          aria-label="Key"
          required
          spellcheck={false}
          autocapitalize="off"
          value={key}
          onInput={({ currentTarget }) => setKey(currentTarget.value)}
        />
        <input
          aria-label="Value"
          spellcheck={false}
          autocapitalize="off"
          value={value}
          onInput={({ currentTarget }) => setValue(currentTarget.value)}
        />
        <select aria-label="At" value={at} onChange={({ currentTarget }) => setAt(Number(currentTarget.value))}>
          {nodes.map(({ name, state }, i) => (
            <option key={name} value={i}>
              at {name}
              {state !== "up" && `, ${state}`}
            </option>
          ))}
        </select>
        <button class="do">Write</button>
        <button type="button" onClick={() => send(remove)}>
          Delete
        </button>
      </form>
      <Problem of={problem} />
      <Curl asker={askers[at]!} ask={write} />
    </section>
  );
}

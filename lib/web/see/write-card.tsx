/** A form that writes to one of the nodes, as any client would. */
import { useEffect, useState } from "preact/hooks";
import type { ApiRequest, ApiClient, ApiFailure } from "../request.ts";
import { jsonErrorIn } from "../keys/json-format.ts";
import { Curl, ErrorMessage } from "../components.tsx";
import type { NodeSnapshot } from "./cluster.ts";

export interface WriteCardProps {
  readonly nodes: readonly NodeSnapshot[];
  /** In the same order as `nodes`. */
  readonly clients: readonly ApiClient[];
  readonly onWrite: () => void;
  /** The node of this name has not acknowledged the write. */
  readonly onFailure: (node: string, failure: ApiFailure) => void;
  /** Only in a ring, which also gets a button that writes many keys. */
  readonly onAdd: (() => void) | undefined;
}

/** Enough to give most partitions a key. */
const MANY = 100;

/** Writes key1 to key100. */
const WRITE_MANY: ApiRequest = {
  method: "POST",
  path: "store",
  body: JSON.stringify(Array.from({ length: MANY }, (_, i) => ({ key: `key${i + 1}`, value: i + 1 }))),
};

export function WriteCard({ nodes, clients, onWrite, onFailure, onAdd }: WriteCardProps) {
  const [key, setKey] = useState("apple");
  const [value, setValue] = useState("7");
  const [at, setAt] = useState(0);
  const [error, setError] = useState<ApiFailure>();
  useEffect(() => setError(undefined), [key, value, at]);
  // Treat input that is not valid JSON as a string.
  const json = jsonErrorIn(value) === undefined ? value : JSON.stringify(value);
  const write: ApiRequest = { method: "POST", path: "store", body: `{"key":${JSON.stringify(key)},"value":${json}}` };
  const remove: ApiRequest = { method: "DELETE", path: `store/key?key=${encodeURIComponent(key)}` };
  const send = (request: ApiRequest): void => {
    onWrite();
    void clients[at]!.send(request).then((reply) => {
      setError(reply.ok ? undefined : reply);
      if (!reply.ok) onFailure(nodes[at]!.name, reply);
    });
  };
  return (
    <section class="writer" aria-label="Write something">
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
        <span aria-hidden="true">=</span>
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
        {onAdd !== undefined && (
          <>
            <button type="button" onClick={() => send(WRITE_MANY)}>
              Write {MANY} keys
            </button>
            <button type="button" onClick={onAdd}>
              Add a node
            </button>
          </>
        )}
      </form>
      {error === undefined ? <Curl client={clients[at]!} request={write} /> : <ErrorMessage of={error} />}
    </section>
  );
}

/** The detail view of one key: its value, actions and history. */
import { useContext, useEffect, useState } from "preact/hooks";
import type { ApiRequest, ApiClient, ApiFailure } from "../request.ts";
import { AllClients, hrefOf, useNow } from "../hooks.tsx";
import { ConfirmButton, Curl, ErrorMessage } from "../components.tsx";
import { duration, size, visible } from "../format.ts";
import { Editor } from "./editor.tsx";
import { JSON_TYPE, pathOf, putOf, readKeyState, readWhy, type KeyState, type Why } from "./key-state.ts";
import { withHistoryOf } from "./history.ts";
import { HistoryCard } from "./history-card.tsx";
import { SiblingsView, type SiblingsViewProps } from "./siblings-view.tsx";
import { ValueView } from "./value-view.tsx";

export interface KeyCardProps {
  readonly client: ApiClient;
  readonly name: string;
  /** Changes whenever the node's data changes. */
  readonly hash: string;
}

export function KeyCard({ client, name, hash }: KeyCardProps) {
  const { held: found, why, error: readError, reload } = useKeyState(client, name, hash);
  const held = found === "missing" ? undefined : found;
  const [error, setError] = useState<ApiFailure>();
  /** The state when editing began. Saving replaces only that, never a newer write. */
  const [edited, setEdited] = useState<KeyState>();
  const send = async (request: ApiRequest): Promise<void> => {
    const reply = await client.send(request);
    setError(reply.ok ? undefined : explainConflict(reply));
    if (reply.ok) setEdited(undefined);
    else if (reply.status === 412 && edited !== undefined) {
      // The user now sees the newer value, so the next save may replace it.
      const newer = await readKeyState(client, name);
      if (newer !== "missing" && !("ok" in newer)) setEdited(newer);
    }
    reload();
  };
  return (
    <>
      <section class="card" aria-label={`Key ${visible(name)}`}>
        <p class="back">
          <a href={hrefOf({ view: "keys", item: undefined })}>‹ All keys</a>
        </p>
        <Head name={name} held={held} why={why} />
        <ErrorMessage of={error ?? readError} />
        {found === "missing" && <p class="soft">This key does not exist.</p>}
        {held !== undefined && (edited === undefined || error?.status === 412) && (
          <Shown client={client} held={held} rule={why?.rule} onSend={(request) => void send(request)} />
        )}
        {held !== undefined && edited === undefined && (
          <Actions client={client} held={held} onEdit={() => setEdited(held)} onSend={(request) => void send(request)} />
        )}
        {edited !== undefined && (
          <Editor
            client={client}
            value={edited.shown}
            button={edited.siblings.length > 1 ? "Replace all" : "Save"}
            buildRequest={(content) => putOf(name, content, edited)}
            onSend={(request) => void send(request)}
            onCancel={() => setEdited(undefined)}
          />
        )}
      </section>
      {why !== undefined && <HistoryCard why={why} />}
    </>
  );
}

function Shown({ held, ...props }: SiblingsViewProps) {
  return held.siblings.length > 1 ? <SiblingsView held={held} {...props} /> : <ValueView value={held.shown} />;
}

const POLL_MS = 3_000;

interface Known {
  /** Undefined until the first response. */
  readonly held?: KeyState | "missing";
  readonly why?: Why;
  readonly error?: ApiFailure;
}

function useKeyState(client: ApiClient, name: string, hash: string): Known & { readonly reload: () => void } {
  const [known, setKnown] = useState<Known>({});
  const [reloads, setReloads] = useState(0);
  const others = useContext(AllClients).filter((other) => other !== client);
  useEffect(() => {
    let isStopped = false;
    const read = async (): Promise<void> => {
      const held = await readKeyState(client, name);
      if (isStopped) return;
      // Keep showing the previous value if the node does not respond.
      setKnown(({ error: _, ...before }) => (held !== "missing" && "ok" in held ? { ...before, error: held } : { ...before, held }));
      // This queries the other nodes too, so it may be slow.
      const why = await readWhy(client, name);
      if (isStopped || why === undefined) return;
      setKnown((before) => ({ ...before, why }));
      const histories = await Promise.all(others.map((other) => readWhy(other, name)));
      const joined = withHistoryOf(
        why,
        histories.filter((one) => one !== undefined),
      );
      if (!isStopped) setKnown((before) => ({ ...before, why: joined }));
    };
    void read();
    return () => void (isStopped = true);
  }, [client, name, hash, reloads]);
  const reload = (): void => setReloads((before) => before + 1);
  const token = known.held === undefined || known.held === "missing" ? undefined : known.held.token;
  // A touch changes the expiry but not the store's hash, so poll the key's token as well.
  useEffect(() => {
    const poll = async (): Promise<void> => {
      const held = document.hidden ? "missing" : await readKeyState(client, name);
      if (held !== "missing" && !("ok" in held) && held.token !== token) reload();
    };
    const timer = token === undefined ? undefined : setInterval(() => void poll(), POLL_MS);
    return () => clearInterval(timer);
  }, [client, name, token]);
  return { ...known, reload };
}

/** Replaces the node's "If-Match" error with a message for users. */
function explainConflict(error: ApiFailure): ApiFailure {
  if (error.status !== 412) return error;
  return {
    ...error,
    message: "another client changed this key. Its new value is shown. Save again to overwrite it.",
  };
}

function Head({ name, held, why }: { readonly name: string; readonly held: KeyState | undefined; readonly why: Why | undefined }) {
  const nowMs = useNow();
  const shown = held?.shown;
  return (
    <div class="head">
      <h2 class="mono">{visible(name)}</h2>
      {held !== undefined && held.siblings.length > 1 && <span class="tag several">{held.siblings.length} values</span>}
      {shown?.expiresAtMs !== undefined && <span class="tag">{duration(shown.expiresAtMs - nowMs)} left</span>}
      {shown !== undefined && (
        <span class="soft">
          {shown.type === JSON_TYPE ? "JSON" : shown.type}, {size(shown.bytes.length)}
        </span>
      )}
      {held !== undefined && held.siblings.length > 1 && why !== undefined && <p class="soft because">{sentenceOf(why.because)}</p>}
    </div>
  );
}

function sentenceOf(words: string): string {
  return `${words.slice(0, 1).toUpperCase()}${words.slice(1)}.`;
}

interface ActionsProps {
  readonly client: ApiClient;
  readonly held: KeyState;
  readonly onEdit: () => void;
  readonly onSend: (request: ApiRequest) => void;
}

function Actions({ client, held, onEdit, onSend }: ActionsProps) {
  const { key, shown, siblings } = held;
  const [seconds, setSeconds] = useState("60");
  const path = pathOf(key);
  const add = (by: number): ApiRequest => ({ method: "POST", path: `${path}/increment`, body: JSON.stringify({ by }) });
  const touch = (ttl: string): ApiRequest => ({ method: "POST", path: `${path}/touch?ttl=${ttl}` });
  const remove: ApiRequest = {
    method: "DELETE",
    path,
    headers: siblings.length > 1 ? { "Concord-Token": held.token } : { "If-Match": held.etag },
  };
  const isNumber = shown.type === JSON_TYPE && /^-?\d{1,15}$/.test(shown.text ?? "");
  const commands: readonly (readonly [string, ApiRequest])[] = [
    ["Read", { method: "GET", path }],
    ...(isNumber ? [["Add one", add(1)] as const] : []),
    ["Expire", touch(seconds || "60")],
    ["Delete", remove],
  ];
  return (
    <>
      <div class="line">
        <button type="button" class={siblings.length > 1 ? "" : "do"} onClick={onEdit}>
          {siblings.length > 1 ? "Replace all with a new value" : "Edit"}
        </button>
        {isNumber && (
          <span class="group" role="group" aria-label="Count">
            <button type="button" onClick={() => onSend(add(-1))}>
              −1
            </button>
            <button type="button" onClick={() => onSend(add(1))}>
              +1
            </button>
          </span>
        )}
        <span class="group" role="group" aria-label="Expiry">
          <button type="button" disabled={!(Number(seconds) > 0)} onClick={() => onSend(touch(seconds))}>
            Expire after
          </button>
          <input
            type="number"
            min="1"
            step="any"
            aria-label="Seconds"
            value={seconds}
            onInput={({ currentTarget }) => setSeconds(currentTarget.value)}
          />{" "}
          s
          {shown.expiresAtMs !== undefined && (
            <button type="button" onClick={() => onSend(touch("none"))}>
              Never
            </button>
          )}
        </span>
        <ConfirmButton question="Really delete it?" onClick={() => onSend(remove)}>
          Delete
        </ConfirmButton>
      </div>
      <Commands client={client} commands={commands} />
    </>
  );
}

function Commands({ client, commands }: { readonly client: ApiClient; readonly commands: readonly (readonly [string, ApiRequest])[] }) {
  return (
    <details>
      <summary>Equivalent curl commands</summary>
      <dl class="commands">
        {commands.map(([name, request]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>
              <Curl client={client} request={request} />
            </dd>
          </div>
        ))}
      </dl>
    </details>
  );
}

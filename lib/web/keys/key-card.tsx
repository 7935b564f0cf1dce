/** The detail view of one key: its value or members, actions and history. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { withQuery, type ApiRequest, type ApiClient, type ApiFailure } from "../request.ts";
import { hrefOf, useNow } from "../hooks.tsx";
import { Commands, ConfirmButton, ErrorMessage } from "../components.tsx";
import { duration, keyText, plural, size } from "../format.ts";
import { mayDiscard } from "../unsaved.tsx";
import { Editor } from "./editor.tsx";
import { hasPath, JSON_TYPE, pathOf, putOf, readKeyState, type KeyHead, type KeyRef, type KeyState, type Why } from "./key-state.ts";
import { isCollection } from "./key-types.ts";
import { GroupsView } from "./groups-view.tsx";
import { HistoryCard } from "./history-card.tsx";
import { mayHaveFieldTtls, SHAPES } from "./members.ts";
import { MembersView } from "./members-view.tsx";
import { SiblingsView, type SiblingsViewProps } from "./siblings-view.tsx";
import { useKey, WHOLE_MEMBERS_MAX } from "./use-key.tsx";
import { BitmapView, ValueView } from "./value-view.tsx";

export interface KeyCardProps {
  readonly client: ApiClient;
  readonly of: KeyRef;
  /** Changes whenever the node's data changes. */
  readonly hash: string;
}

export function KeyCard({ client, of, hash }: KeyCardProps) {
  const { head, held, isMissing, why, error: readError, reload } = useKey(client, of, hash);
  const [error, setError] = useState<ApiFailure>();
  /** The state when editing began. Saving replaces only that, never a newer write. */
  const [edited, setEdited] = useState<KeyState>();
  const card = useRef<HTMLElement>(null);
  const isEditing = edited !== undefined;
  useLayoutEffect(() => {
    if (!isEditing) return undefined;
    card.current!.querySelector<HTMLElement>(".editor textarea, .editor [type=file]")!.focus();
    return () => queueMicrotask(() => card.current?.querySelector<HTMLElement>(".edit")?.focus());
  }, [isEditing]);
  const edit = async (): Promise<void> => {
    if (!mayDiscard()) return;
    if (head?.type === "hash" && (await mayHaveFieldTtls(client, of)) && !confirm("Saving as JSON removes the fields' TTLs. Go on?"))
      return;
    const state = held ?? (await readKeyState(client, of));
    if (state === "missing") reload();
    else if ("ok" in state) setError(state);
    else setEdited(state);
  };
  const send = async (request: ApiRequest): Promise<boolean> => {
    const reply = await client.send(request);
    setError(reply.ok ? undefined : request.method === "PUT" ? explainConflict(reply) : reply);
    if (reply.ok) setEdited(undefined);
    else if (reply.status === 412 && edited !== undefined) {
      // The user now sees the newer value, so the next save may replace it, unless it has another type.
      const newer = await readKeyState(client, of);
      if (newer !== "missing" && !("ok" in newer) && newer.shown.keyType === edited.shown.keyType) setEdited(newer);
    }
    reload();
    return reply.ok;
  };
  const onSend = (request: ApiRequest): void => {
    void send(request);
  };
  const isValueShown = edited === undefined || error?.status === 412;
  return (
    <>
      <section ref={card} class="card" aria-label={`Key ${keyText(of.key)}`}>
        <p class="back">
          <a href={hrefOf({ view: "keys", item: undefined, db: of.db })}>‹ All keys</a>
        </p>
        <Head of={of} head={head} held={held} why={why} />
        <ErrorMessage of={error ?? readError} />
        {isMissing && <p class="soft">This key does not exist.</p>}
        {!hasPath(of) && <p class="soft">A URL cannot name this key. Change it with a Redis client.</p>}
        {isValueShown && held !== undefined && <Shown client={client} head={head} held={held} rule={why?.rule} onSend={onSend} />}
        <GroupsView groups={head?.groups} />
        {isValueShown && held === undefined && head !== undefined && isCollection(head.type) && (
          <MembersView key={head.type} client={client} head={head} type={head.type} onSend={send} />
        )}
        {head !== undefined && edited === undefined && (
          <Actions
            client={client}
            head={head}
            held={held}
            onEdit={() => {
              void edit();
            }}
            onSend={onSend}
          />
        )}
        {edited !== undefined && (
          <Editor
            client={client}
            value={edited.shown}
            keyType={edited.shown.keyType}
            button={edited.siblings.length > 1 ? "Replace all" : "Save"}
            buildRequest={(content) => putOf(of, content, edited)}
            onSend={onSend}
            onCancel={() => {
              setEdited(undefined);
              setError(undefined);
            }}
          />
        )}
      </section>
      {why !== undefined && <HistoryCard why={why} />}
    </>
  );
}

function Shown({ head, held, ...props }: SiblingsViewProps & { readonly head: KeyHead | undefined }) {
  if (held.siblings.length > 1) return <SiblingsView held={held} {...props} />;
  if (head?.cardinality === undefined)
    return (
      <>
        <ValueView value={held.shown} />
        <BitmapView value={held.shown} />
      </>
    );
  return (
    <>
      <p class="verdict">A HyperLogLog of about {plural(head.cardinality, "distinct element")}</p>
      <details>
        <summary>As bytes</summary>
        <ValueView value={held.shown} />
      </details>
    </>
  );
}

/** Replaces the node's "If-Match" error with a message for users. */
function explainConflict(error: ApiFailure): ApiFailure {
  if (error.status !== 412) return error;
  return {
    ...error,
    message: "another client changed this key. Its new value is shown. Save again to overwrite it.",
  };
}

interface HeadProps {
  readonly of: KeyRef;
  readonly head: KeyHead | undefined;
  readonly held: KeyState | undefined;
  readonly why: Why | undefined;
}

function Head({ of: { key, db }, head, held, why }: HeadProps) {
  const nowMs = useNow();
  const { siblings = 1, expiresAtMs } = head ?? {};
  return (
    <div class="head">
      <h2 class="mono">{keyText(key)}</h2>
      {db !== 0 && <span class="tag">db {db}</span>}
      {head !== undefined && <span class="tag type">{head.type}</span>}
      {siblings > 1 && <span class="tag several">{siblings} values</span>}
      {expiresAtMs !== undefined && <span class="tag">{duration(expiresAtMs - nowMs)} left</span>}
      {head !== undefined && <span class="soft">{sizeText(head, held)}</span>}
      {siblings > 1 && why !== undefined && (
        <p class="soft because">
          {sentenceOf(why.because)}
          {held === undefined && " The values are too large to compare here: use concord resolve."}
        </p>
      )}
    </div>
  );
}

function sizeText({ type, count }: KeyHead, held: KeyState | undefined): string {
  if (isCollection(type)) return plural(count, SHAPES[type].noun);
  if (held === undefined || type === "counter") return "";
  return `${held.shown.type === JSON_TYPE ? "JSON" : held.shown.type}, ${size(held.shown.bytes.length)}`;
}

function sentenceOf(words: string): string {
  return `${words.slice(0, 1).toUpperCase()}${words.slice(1)}.`;
}

interface ActionsProps {
  readonly client: ApiClient;
  readonly head: KeyHead;
  readonly held: KeyState | undefined;
  readonly onEdit: () => void;
  readonly onSend: (request: ApiRequest) => void;
}

function Actions({ client, head, held, onEdit, onSend }: ActionsProps) {
  const { type, siblings, expiresAtMs } = head;
  const [seconds, setSeconds] = useState("60");
  const path = pathOf(head);
  const add = (by: number): ApiRequest => ({ method: "POST", path: pathOf(head, "kv", "/increment"), body: JSON.stringify({ by }) });
  const touch = (ttl: string): ApiRequest => ({ method: "POST", path: withQuery(pathOf(head, "kv", "/touch"), { ttl }) });
  const remove: ApiRequest = {
    method: "DELETE",
    path,
    headers: siblings > 1 ? { "Concord-Token": head.token } : { "If-Match": head.etag },
  };
  const isNumber = held?.shown.type === JSON_TYPE && /^-?\d{1,15}$/.test(held.shown.text ?? "");
  const commands: readonly (readonly [string, ApiRequest])[] = [
    ["Read", { method: "GET", path }],
    ...(isNumber ? [["Add one", add(1)] as const] : []),
    ["Expire", touch(seconds || "60")],
    ["Delete", remove],
  ];
  return (
    <>
      <div class="line">
        {head.count <= WHOLE_MEMBERS_MAX && (
          <button type="button" class={siblings > 1 || isCollection(type) ? "edit" : "edit do"} onClick={onEdit}>
            {siblings > 1 ? "Replace all with a new value" : isCollection(type) ? "Edit as JSON" : "Edit"}
          </button>
        )}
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
          <ConfirmButton question="Really delete it after" disabled={!(Number(seconds) > 0)} onClick={() => onSend(touch(seconds))}>
            Expire after
          </ConfirmButton>
          <input
            type="number"
            min="1"
            step="any"
            aria-label="Seconds"
            value={seconds}
            onInput={({ currentTarget }) => setSeconds(currentTarget.value)}
          />{" "}
          s
          {expiresAtMs !== undefined && (
            <button type="button" onClick={() => onSend(touch("none"))}>
              Never
            </button>
          )}
        </span>
        <ConfirmButton question="Really delete it?" onClick={() => onSend(remove)}>
          Delete
        </ConfirmButton>
      </div>
      <Commands client={client} title="Equivalent curl commands" commands={commands} />
    </>
  );
}

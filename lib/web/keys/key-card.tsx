/** The detail view of one key: its value or members, actions and history. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { withQuery, type ApiRequest, type ApiClient, type ApiFailure } from "../request.ts";
import { hrefOf, useNow } from "../hooks.tsx";
import { Commands, ConfirmButton, ErrorMessage } from "../components.tsx";
import { mayDiscard } from "../unsaved.tsx";
import { Editor } from "./editor.tsx";
import { hasPath, JSON_TYPE, pathOf, putOf, readKeyState, type KeyHead, type KeyRef, type KeyState, type Why } from "./key-state.ts";
import { isCollection } from "./key-types.ts";
import { GroupsView } from "./groups-view.tsx";
import { HistoryCard } from "./history-card.tsx";
import { cellText, mayHaveFieldTtls, SHAPES } from "./member-requests.ts";
import { MembersView } from "./members-view.tsx";
import { SiblingsView, type SiblingsViewProps } from "./siblings-view.tsx";
import { useKey, WHOLE_MEMBERS_MAX } from "./use-key.tsx";
import { BitmapView, ValueView } from "./value-view.tsx";
import { fineDurationText } from "../../core/durations.ts";
import { keyText, plural, size } from "../../client/doctor/wording.ts";

export interface KeyCardProps {
  readonly client: ApiClient;
  readonly of: KeyRef;
  /** Changes whenever the node's data changes. */
  readonly hash: string;
}

interface Edited {
  /** The state when editing began. Saving replaces only that, never a newer write. */
  readonly state: KeyState;
  /** The key has been deleted since, so saving creates it. */
  readonly isDeleted?: true;
}

export function KeyCard({ client, of, hash }: KeyCardProps) {
  const { head, held, isMissing, why, error: readError, reload } = useKey(client, of, hash);
  const [error, setError] = useState<ApiFailure>();
  const [edited, setEdited] = useState<Edited>();
  const card = useRef<HTMLElement>(null);
  const isEditing = edited !== undefined;
  useLayoutEffect(() => {
    if (!isEditing) return undefined;
    card.current!.querySelector<HTMLElement>(".editor textarea, .editor [type=file]")!.focus();
    return () => queueMicrotask(() => card.current?.querySelector<HTMLElement>(".edit")?.focus());
  }, [isEditing]);
  // An edit of a collection leaves the conflicts of its members alone. Any other edit replaces all values.
  const replacesAll = held !== undefined && held.contested === undefined;
  const edit = async (): Promise<void> => {
    if (!mayDiscard()) return;
    if (head?.type === "hash" && (await mayHaveFieldTtls(client, of)) && !confirm("A field that you change as JSON loses its TTL. Go on?"))
      return;
    const state = await readKeyState(client, of, replacesAll);
    if (state === "missing") return reload();
    setError("ok" in state ? state : undefined);
    // After a double click, the editor holds the text of the first reply.
    if (!("ok" in state)) setEdited((open) => open ?? { state });
  };
  const send = async (request: ApiRequest): Promise<boolean> => {
    const reply = await client.send(request);
    setError(reply.ok ? undefined : reply.status === 412 ? { ...reply, message: CHANGED } : reply);
    reload();
    return reply.ok;
  };
  const save = async (request: ApiRequest): Promise<void> => {
    const reply = await client.send(request);
    const [next, failure] = reply.ok ? [] : await afterRefusal(client, edited!, reply, replacesAll);
    // The user may have cancelled meanwhile.
    setEdited((open) => (open === edited ? next : open));
    setError(failure);
    reload();
  };
  const isValueShown = edited === undefined || error?.status === 412;
  const isTable = isValueShown && !replacesAll;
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
        {isValueShown && held !== undefined && <Shown client={client} head={head} held={held} onSend={send} />}
        <GroupsView groups={head?.groups} />
        <MembersView key={isEditing} client={client} of={of} head={isTable ? head : undefined} onSend={send} onError={setError} />
        {head !== undefined && edited === undefined && (
          <Actions
            client={client}
            head={head}
            held={held}
            onEdit={() => {
              void edit();
            }}
            onSend={(request) => {
              void send(request);
            }}
          />
        )}
        {edited !== undefined && (
          <Editor
            client={client}
            value={edited.state.shown}
            keyType={edited.state.shown.keyType}
            button={edited.isDeleted ? "Create it again" : edited.state.siblings.length > 1 ? "Replace all" : "Save"}
            buildRequest={(content) => putOf(of, content, edited.isDeleted ? undefined : edited.state)}
            onSend={save}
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

const CHANGED = "another client has just changed this key, so nothing was written. Check its new state, and try again.";

/** Finds out what has happened to the key, and what the next save may replace, now that the user is told. */
async function afterRefusal(client: ApiClient, edited: Edited, error: ApiFailure, siblings: boolean): Promise<[Edited, ApiFailure]> {
  if (error.status !== 412) return [edited, error];
  const { shown } = edited.state;
  const saying = (message: string): ApiFailure => ({ ...error, message });
  const state = await readKeyState(client, edited.state, siblings);
  if (state === "missing") return [{ ...edited, isDeleted: true }, saying("this key has been deleted, or has expired. Nothing was saved.")];
  if ("ok" in state) return [edited, saying(CHANGED)];
  if (state.shown.keyType !== shown.keyType) return [edited, saying(`another client made this key a ${state.shown.keyType}.`)];
  const isSame = shown.text !== undefined && state.shown.text === shown.text && state.siblings.length < 2;
  if (isSame) return [{ state }, saying("another client changed this key's TTL, or wrote the same value. Save again to go on.")];
  return [{ state }, saying("another client changed this key. Its new value is shown. Save again to overwrite it.")];
}

interface HeadProps {
  readonly of: KeyRef;
  readonly head: KeyHead | undefined;
  readonly held: KeyState | undefined;
  readonly why: Why | undefined;
}

function Head({ of: { key, db }, head, held, why }: HeadProps) {
  const nowMs = useNow();
  const { siblings = 1, contested = [], expiresAtMs } = head ?? {};
  return (
    <div class="head">
      <h2 class="mono">{keyText(key)}</h2>
      {db !== 0 && <span class="tag">db {db}</span>}
      {head !== undefined && <span class="tag type">{head.type}</span>}
      {siblings > 1 && <span class="tag several">{siblings} values</span>}
      {expiresAtMs !== undefined && <span class="tag">{fineDurationText(expiresAtMs - nowMs)} left</span>}
      {head !== undefined && <span class="soft">{sizeText(head, held)}</span>}
      {siblings > 1 && why !== undefined && (
        <p class="soft because">
          {sentenceOf(why.because)}
          {held === undefined && " The values are too large to compare here: use concord resolve."}
        </p>
      )}
      {contested.length > 0 && (
        <p class="soft because">
          Written concurrently: <span class="mono">{contested.map(cellText).join(", ")}</span>.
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
            {siblings > 1 && held?.contested === undefined ? "Replace all with a new value" : isCollection(type) ? "Edit as JSON" : "Edit"}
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

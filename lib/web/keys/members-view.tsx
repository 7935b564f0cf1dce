/** A collection as a table. Only one page is loaded at a time, so the size of the collection does not matter. */
import { useEffect, useState } from "preact/hooks";
import { Commands, ConfirmButton, ErrorMessage } from "../components.tsx";
import { useNow, useRetries, useSettled } from "../hooks.tsx";
import type { ApiClient, ApiFailure, ApiRequest } from "../request.ts";
import { mayDiscard } from "../unsaved.tsx";
import type { KeyHead, KeyRef } from "./key-state.ts";
import { isCollection, type CollectionType } from "./key-types.ts";
import { MemberForm } from "./member-form.tsx";
import {
  cellText,
  changeOf,
  confirmedChange,
  idOf,
  isSearching,
  pageRequestOf,
  readPage,
  SHAPES,
  type Member,
  type MemberChange,
  type MemberPage,
  type MemberQuery,
} from "./member-requests.ts";
import { fineDurationText } from "../../core/durations.ts";
import { count, plural } from "../../client/doctor/wording.ts";

export interface MembersViewProps {
  readonly client: ApiClient;
  readonly of: KeyRef;
  /** Undefined while the key has no table. An open form stays, so that its text survives another client's deletion. */
  readonly head: KeyHead | undefined;
  /** Resolves with whether the node has accepted the request. */
  readonly onSend: (request: ApiRequest) => Promise<boolean>;
  readonly onError: (error: ApiFailure) => void;
}

/** The member that the form edits, or a new one. */
interface Draft {
  readonly type: CollectionType;
  readonly before: Member | undefined;
}

export function MembersView({ client, of, head, onSend, onError }: MembersViewProps) {
  const [search, setSearch] = useState("");
  const [reverse, setReverse] = useState(false);
  const match = useSettled(search);
  const [draft, setDraft] = useState<Draft>();
  const [changes, setChanges] = useState(0);
  const send = async (request: ApiRequest): Promise<boolean> => {
    const isAccepted = await onSend(request);
    setChanges((before) => before + 1);
    return isAccepted;
  };
  const save = async (change: MemberChange): Promise<void> => {
    const request = await confirmedChange(client, of, draft!.type, change);
    if (request === "declined") return;
    if ("ok" in request) onError(request);
    // The user may have opened another form meanwhile.
    else if (await send(request)) setDraft((open) => (open === draft ? undefined : open));
  };
  const form = draft && <MemberForm key={draft} {...{ client, of, ...draft }} onSave={save} onCancel={() => setDraft(undefined)} />;
  const table = head !== undefined && isCollection(head.type) ? { head, type: head.type, noun: SHAPES[head.type].noun } : undefined;
  const edit = (before: Member | undefined): void => {
    if ((draft === undefined || before !== draft.before) && mayDiscard()) setDraft({ type: table!.type, before });
  };
  return (
    <>
      {table && (
        <div class="line tools">
          <input
            type="search"
            aria-label={`Search the ${table.noun}s`}
            placeholder={`part of the ${table.noun}, or a*`}
            spellcheck={false}
            autocapitalize="off"
            value={search}
            onInput={({ currentTarget }) => setSearch(currentTarget.value)}
          />
          <label>
            <input type="checkbox" checked={reverse} onChange={() => setReverse(!reverse)} /> last first
          </label>
          <button type="button" class={draft === undefined ? "do" : ""} onClick={() => edit(undefined)}>
            New {table.noun}
          </button>
        </div>
      )}
      {form}
      {table && (
        <Pages
          key={`${table.type} ${reverse} ${match}`}
          {...{ client, ...table, match, reverse }}
          // A search may read the whole collection, so other clients' writes do not repeat it.
          version={`${changes} ${match === "" ? table.head.token : ""}`}
          onEdit={edit}
          onSend={(request) => {
            void send(request);
          }}
        />
      )}
    </>
  );
}

interface PagesProps extends Omit<MemberQuery, "cursor"> {
  readonly client: ApiClient;
  readonly head: KeyHead;
  readonly type: CollectionType;
  /** The page is read again when this changes. */
  readonly version: string;
  readonly onEdit: (member: Member) => void;
  readonly onSend: (request: ApiRequest) => void;
}

/** Where a page begins: its cursor, and the number of members on the pages before it. */
interface Start {
  readonly cursor: string | undefined;
  readonly offset: number;
}

function Pages({ client, head, type, match, reverse, version, onEdit, onSend }: PagesProps) {
  const [starts, setStarts] = useState<readonly Start[]>([{ cursor: undefined, offset: 0 }]);
  const [pointed, setPointed] = useState(0);
  const nowMs = useNow();
  const start = starts.at(-1)!;
  const query = { match, reverse, cursor: start.cursor };
  const { page, from, error } = usePage(client, head, query, version);
  if (page === undefined) return <ErrorMessage of={error} />;
  const { members, examined, cursor } = page;
  const { noun } = SHAPES[type];
  const isLoading = from !== start.cursor || isSearching(page, query);
  const progress = from === start.cursor ? `Searching … ${plural(examined, noun)} examined` : "Reading …";
  const range = `${count(start.offset + 1)}–${count(start.offset + members.length)} ${match === "" ? `of ${count(head.count)}` : "of the matches"}`;
  const indexOf = (at: number): string => (match !== "" ? "" : String(reverse ? head.count - 1 - start.offset - at : start.offset + at));
  const removalOf = (before: Member): ApiRequest => changeOf(head, type, { before });
  const example = members[pointed] ?? members[0];
  return (
    <>
      <ErrorMessage of={error} />
      <div key={from} class="members" role="group" aria-label={`The ${noun}s`} tabIndex={0}>
        <table>
          <Columns type={type} />
          <tbody>
            {members.map((member, at) => (
              <tr key={idOf(member)} onMouseEnter={() => setPointed(at)} onFocusIn={() => setPointed(at)}>
                {type === "list" && <td class="index soft">{indexOf(at)}</td>}
                <Cells type={type} member={member} />
                <td class="figure">
                  {member.expiresAtMs !== undefined && <span class="tag">{fineDurationText(member.expiresAtMs - nowMs)} left</span>}
                  {type !== "stream" && (
                    <button type="button" onClick={() => onEdit(member)}>
                      Edit
                    </button>
                  )}
                  <ConfirmButton question="Really?" onClick={() => onSend(removalOf(member))}>
                    Remove
                  </ConfirmButton>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <div class="line pager">
        <span class="soft" role="status">
          {isLoading && error === undefined ? progress : members.length === 0 ? `No ${noun}s found.` : range}
        </span>
        <button type="button" disabled={starts.length === 1} onClick={() => setStarts(starts.slice(0, -1))}>
          Previous
        </button>
        <button
          type="button"
          disabled={cursor === undefined || isSearching(page, query)}
          onClick={() => isLoading || setStarts([...starts, { cursor, offset: start.offset + members.length }])}
        >
          Next
        </button>
      </div>
      <Commands
        client={client}
        title={`Equivalent curl commands for ${noun}s`}
        commands={[["Read", pageRequestOf(head, query)], ...(example === undefined ? [] : [["Remove", removalOf(example)] as const])]}
      />
    </>
  );
}

function Columns({ type }: { readonly type: CollectionType }) {
  return (
    <thead>
      <tr>
        {type === "list" && <th class="index">Index</th>}
        {(type === "stream" ? ["ID", "Fields"] : SHAPES[type].labels).map((label) => (
          <th key={label}>{label}</th>
        ))}
        <th>
          <span class="unseen">Actions</span>
        </th>
      </tr>
    </thead>
  );
}

function Cells({ type, member }: { readonly type: CollectionType; readonly member: Member }) {
  const texts = SHAPES[type].textsOf(member);
  const cells = type === "stream" ? [member.id!, pairsText(texts)] : texts;
  return (
    <>
      {cells.map((text, at) => (
        <td key={at} class="mono">
          {text === "" ? <i class="soft">(empty)</i> : cellText(text)}
        </td>
      ))}
    </>
  );
}

function pairsText(fields: readonly string[]): string {
  return fields.flatMap((field, at) => (at % 2 === 0 ? [`${field}: ${fields[at + 1]}`] : [])).join(", ");
}

interface Loaded {
  /** The previous page stays until the next one arrives. */
  readonly page?: MemberPage;
  /** The cursor at which `page` begins. */
  readonly from?: string | undefined;
  readonly error?: ApiFailure;
}

function usePage(client: ApiClient, head: KeyHead, query: MemberQuery, version: string): Loaded {
  const [loaded, setLoaded] = useState<Loaded>({});
  const retries = useRetries(loaded.error);
  useEffect(() => {
    let isStopped = false;
    const read = async (): Promise<void> => {
      for await (const page of readPage(client, head, query)) {
        if (isStopped) return;
        setLoaded((before) => ("ok" in page ? { ...before, error: page } : { page, from: query.cursor }));
      }
    };
    void read();
    return () => {
      isStopped = true;
    };
  }, [client, query.cursor, version, retries]);
  return loaded;
}

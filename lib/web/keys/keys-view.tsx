/** The "Keys" view, for developers: the key list next to the selected key. A narrow screen shows only one of the two. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { ApiClient } from "../request.ts";
import { hrefOf, useSettled, useStored, type Place } from "../hooks.tsx";
import { ErrorMessage } from "../components.tsx";
import { countsText, DatabaseSelect, useKeyCounts } from "./databases.tsx";
import { KeyCard } from "./key-card.tsx";
import { KeyList, type KeyListOptions } from "./key-list.ts";
import { KEY_TYPES, type KeyType } from "./key-types.ts";
import { NewKey } from "./new-key.tsx";
import { KeyTree } from "./key-tree.tsx";

/** Long enough for a hidden element to lose the focus. */
const FOCUS_MS = 100;

export interface KeysViewProps {
  readonly client: ApiClient;
  /** Changes whenever the node's data changes. */
  readonly hash: string;
  /** When the node last reported its hash. */
  readonly polledMs: number;
  /** `new` shows the form for a new key, `several` lists the keys with siblings, and `keys` shows the selected key, if any. */
  readonly place: Place;
}

export function KeysView({ client, hash, polledMs, place: { view, item, db = 0 } }: KeysViewProps) {
  const [search = "", setSearch] = useStored("search", "sessionStorage");
  const [onlySeveral, setOnlySeveral] = useState(view === "several");
  useEffect(() => (view === "several" ? setOnlySeveral(true) : undefined), [view]);
  const [type, setType] = useState<KeyType>();
  const list = useKeyList(client, { db, search: useSettled(search), type, onlySeveral }, hash);
  useEffect(() => list?.recheck(), [polledMs]);
  const counts = useKeyCounts(client, hash);
  const detail = useRef<HTMLDivElement>(null);
  const choose = (key: string, inDb = db): void => {
    location.hash = hrefOf({ view: "keys", item: key, db: inDb });
    // On a narrow screen the list is hidden and loses the focus, so move the focus to the key.
    setTimeout(() => document.activeElement === document.body && detail.current?.focus(), FOCUS_MS);
  };
  const key = view === "keys" ? item : undefined;
  return (
    <div class={`keys ${key === undefined && view !== "new" ? "" : "has-key"}`}>
      <section class="card list" aria-label="List of keys">
        <div class="search">
          <DatabaseSelect db={db} counts={counts} />
          <select
            aria-label="Only this type"
            disabled={onlySeveral}
            value={type ?? ""}
            onChange={({ currentTarget }) => setType(KEY_TYPES.find((one) => one === currentTarget.value))}
          >
            <option value="">all types</option>
            {KEY_TYPES.map((one) => (
              <option key={one}>{one}</option>
            ))}
          </select>
        </div>
        <div class="search">
          <input
            type="search"
            placeholder={onlySeveral ? "part of a name" : "part of a name, or user:*"}
            aria-label="Search the keys"
            spellcheck={false}
            autocapitalize="off"
            value={search}
            onInput={({ currentTarget }) => setSearch(currentTarget.value)}
          />
          <a class="button" href={hrefOf({ view: "new", item: undefined, db })}>
            New
          </a>
        </div>
        <ErrorMessage of={list?.error} />
        {list?.unavailable !== undefined && (
          <p class="note small" role="status">
            <strong>Only ordinary keys are listed,</strong> because {list.unavailable}.
          </p>
        )}
        {list !== undefined && <KeyTree list={list} db={db} chosen={key} onChoose={choose} />}
        <label class="several">
          <input type="checkbox" checked={onlySeveral} onChange={({ currentTarget }) => setOnlySeveral(currentTarget.checked)} /> only keys
          with several values
        </label>
        <p class="soft small">{onlySeveral ? "From all databases" : counts === undefined ? "\u00a0" : countsText(counts, db)}</p>
      </section>
      <div key={client.shownBase} ref={detail} class="detail" tabIndex={-1}>
        {view === "new" ? (
          <NewKey client={client} db={db} onDone={choose} />
        ) : key === undefined ? (
          <p class="soft hint">Select a key to see its value and history.</p>
        ) : (
          <KeyCard key={`${db} ${key}`} client={client} of={{ key, db }} hash={hash} />
        )}
      </div>
    </div>
  );
}

function useKeyList(client: ApiClient, options: KeyListOptions, hash: string): KeyList | undefined {
  const [list, setList] = useState<KeyList>();
  const [, setChanges] = useState(0);
  useEffect(() => {
    const created = new KeyList(client, options, () => setChanges((changes) => changes + 1));
    setList(created);
    return () => created.close();
  }, [client, JSON.stringify(options)]);
  useEffect(() => list?.refresh(), [hash]);
  return list;
}

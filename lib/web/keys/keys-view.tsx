/** The "Keys" view, for developers: the key list next to the selected key. A narrow screen shows only one of the two. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { ApiClient } from "../request.ts";
import { hrefOf, type Place } from "../hooks.tsx";
import { ErrorMessage } from "../components.tsx";
import { plural } from "../format.ts";
import { KeyCard } from "./key-card.tsx";
import { createKeyList, type KeyList } from "./key-list.ts";
import { NewKey } from "./new-key.tsx";
import { KeyTree } from "./key-tree.tsx";

/** Debounce delay for the search field. */
const TYPING_MS = 150;

/** Long enough for a hidden element to lose the focus. */
const FOCUS_MS = 100;

export interface KeysViewProps {
  readonly client: ApiClient;
  /** Changes whenever the node's data changes. */
  readonly hash: string;
  readonly keys: number;
  /** `new` shows the form for a new key, `several` lists the keys with siblings, and `keys` shows the selected key, if any. */
  readonly place: Place;
}

export function KeysView({ client, hash, keys, place: { view, item } }: KeysViewProps) {
  const [search, setSearch] = useState("");
  const [onlySeveral, setOnlySeveral] = useState(view === "several");
  useEffect(() => (view === "several" ? setOnlySeveral(true) : undefined), [view]);
  const list = useKeyList(client, search, onlySeveral, hash);
  const detail = useRef<HTMLDivElement>(null);
  const choose = (key: string): void => {
    location.hash = hrefOf({ view: "keys", item: key });
    // On a narrow screen the list is hidden and loses the focus, so move the focus to the key.
    setTimeout(() => document.activeElement === document.body && detail.current?.focus(), FOCUS_MS);
  };
  const key = view === "keys" ? item : undefined;
  return (
    <div class={`keys ${key === undefined && view !== "new" ? "" : "has-key"}`}>
      <section class="card list" aria-label="List of keys">
        <div class="search">
          <input
            type="search"
            placeholder="key begins with …"
            aria-label="Key begins with"
            spellcheck={false}
            autocapitalize="off"
            value={search}
            onInput={({ currentTarget }) => setSearch(currentTarget.value)}
          />
          <a class="button" href={hrefOf({ view: "new", item: undefined })}>
            New
          </a>
        </div>
        <ErrorMessage of={list?.error} />
        {list !== undefined && <KeyTree list={list} chosen={key} onChoose={choose} />}
        <label class="several">
          <input type="checkbox" checked={onlySeveral} onChange={({ currentTarget }) => setOnlySeveral(currentTarget.checked)} /> only keys
          with several values
        </label>
        <p class="soft small">{plural(keys, "key")} on this node</p>
      </section>
      <div ref={detail} class="detail" tabIndex={-1}>
        {view === "new" ? (
          <NewKey client={client} onDone={choose} />
        ) : key === undefined ? (
          <p class="soft hint">Select a key to see its value and history.</p>
        ) : (
          <KeyCard key={key} client={client} name={key} hash={hash} />
        )}
      </div>
    </div>
  );
}

function useKeyList(client: ApiClient, search: string, onlySeveral: boolean, hash: string): KeyList | undefined {
  const [list, setList] = useState<KeyList>();
  const [, setChanges] = useState(0);
  useEffect(() => {
    let created: KeyList | undefined;
    const begin = (): void => {
      created = createKeyList(client, { prefix: search, onlySeveral }, () => setChanges((changes) => changes + 1));
      setList(created);
    };
    // Keep the old list on screen while the user types.
    const timer = setTimeout(begin, list === undefined ? 0 : TYPING_MS);
    return () => {
      clearTimeout(timer);
      created?.close();
    };
  }, [client, search, onlySeveral]);
  useEffect(() => list?.refresh(), [hash]);
  return list;
}

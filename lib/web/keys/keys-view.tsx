/** Keys, for programmers: on one side the list, on the other what a key holds. On a narrow screen one of the two. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { Asker } from "../request.ts";
import { hrefOf, type Place } from "../hooks.tsx";
import { Problem } from "../parts.tsx";
import { plural } from "../words.ts";
import { KeyCard } from "./key-card.tsx";
import { createKeyList, type KeyList } from "./key-list.ts";
import { NewKey } from "./new-key.tsx";
import { KeyTree } from "./key-tree.tsx";

/** Somebody is still typing. */
const TYPING_MS = 150;

/** What is hidden has lost the focus by then. */
const FOCUS_MS = 100;

export interface KeysViewProps {
  readonly asker: Asker;
  /** Changes whenever the node holds something else. */
  readonly hash: string;
  readonly keys: number;
  /** `new` shows the form for a new key, `several` the keys with several values, and `keys` one key or none. */
  readonly place: Place;
}

export function KeysView({ asker, hash, keys, place: { view, item } }: KeysViewProps) {
  const [search, setSearch] = useState("");
  const [onlySeveral, setOnlySeveral] = useState(view === "several");
  useEffect(() => (view === "several" ? setOnlySeveral(true) : undefined), [view]);
  const list = useKeyList(asker, search, onlySeveral, hash);
  const detail = useRef<HTMLDivElement>(null);
  const choose = (key: string): void => {
    location.hash = hrefOf({ view: "keys", item: key });
    // On a narrow screen the list goes, and the focus with it: then it moves to the key.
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
        <Problem of={list?.problem} />
        {list !== undefined && <KeyTree list={list} chosen={key} onChoose={choose} />}
        <label class="several">
          <input type="checkbox" checked={onlySeveral} onChange={({ currentTarget }) => setOnlySeveral(currentTarget.checked)} /> only keys
          with several values
        </label>
        <p class="soft small">{plural(keys, "key")} on this node</p>
      </section>
      <div ref={detail} class="detail" tabIndex={-1}>
        {view === "new" ? (
          <NewKey asker={asker} onDone={choose} />
        ) : key === undefined ? (
          <p class="soft hint">Choose a key: what it holds is shown here, and how it came to hold it.</p>
        ) : (
          <KeyCard key={key} asker={asker} name={key} hash={hash} />
        )}
      </div>
    </div>
  );
}

function useKeyList(asker: Asker, search: string, onlySeveral: boolean, hash: string): KeyList | undefined {
  const [list, setList] = useState<KeyList>();
  const [, setChanges] = useState(0);
  useEffect(() => {
    let made: KeyList | undefined;
    const begin = (): void => {
      made = createKeyList(asker, { prefix: search, onlySeveral }, () => setChanges((changes) => changes + 1));
      setList(made);
    };
    // What is shown stays until there is something better.
    const timer = setTimeout(begin, list === undefined ? 0 : TYPING_MS);
    return () => {
      clearTimeout(timer);
      made?.close();
    };
  }, [asker, search, onlySeveral]);
  useEffect(() => list?.refresh(), [hash]);
  return list;
}

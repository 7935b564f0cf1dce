/**
 * The list of keys as one sees it: a tree of which only the rows in view are in the document.
 *
 * The keyboard works as in every tree (ARIA, "tree view"): up and down, right opens a folder, left closes it, Enter shows a key. The focus stays on the tree itself, which
 * names the row that is meant, since rows come and go.
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useNow } from "../hooks.tsx";
import { count, duration, visible } from "../words.ts";
import type { KeyList } from "./key-list.ts";
import type { Row } from "./rows.ts";

/** Of a row, in units of the page's letters: as style.css has it. */
const ROW_REM = 2;

/** Rows beyond the edges, so that none is missing while one scrolls. */
const BEYOND = 8;

export interface KeyTreeProps {
  readonly list: KeyList;
  readonly chosen: string | undefined;
  readonly onChoose: (key: string) => void;
}

export function KeyTree({ list, chosen, onChoose }: KeyTreeProps) {
  const tree = useRef<HTMLDivElement>(null);
  const [active, setActive] = useState(0);
  const { rows } = list;
  const { from, to, rowPx, look } = useRowsInView(tree, rows.length);
  const nowMs = useNow();
  useEffect(() => list.see(from, to), [list, from, to, rows]);
  useEffect(() => {
    setActive(0);
    tree.current?.scrollTo(0, 0);
  }, [list]);

  const act = (at: number): void => {
    const row = rows[at];
    setActive(at);
    if (row?.kind === "folder") list.toggle(at);
    if (row?.kind === "key") onChoose(row.name);
  };
  const move = (at: number): void => {
    const next = Math.max(0, Math.min(rows.length - 1, at));
    setActive(next);
    const { scrollTop, clientHeight } = tree.current!;
    if (next * rowPx < scrollTop) tree.current!.scrollTop = next * rowPx;
    else if ((next + 1) * rowPx > scrollTop + clientHeight) tree.current!.scrollTop = (next + 1) * rowPx - clientHeight;
    look();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const next = nextFor(event.key, rows, active, to - from - 2 * BEYOND);
    if (next === undefined) return;
    event.preventDefault();
    if (next === "act") act(active);
    else move(next);
  };
  const shown = rows.slice(from, to);
  return (
    <div
      ref={tree}
      class="tree"
      role="tree"
      aria-label="Keys"
      tabIndex={0}
      aria-activedescendant={active >= from && active < to ? `row-${active}` : undefined}
      onScroll={look}
      onKeyDown={onKeyDown}
    >
      {rows.length === 0 && <p class="soft small">No key begins like this.</p>}
      <div role="none" style={{ height: `${rows.length * ROW_REM}rem` }}>
        {shown.map((row, i) => (
          <TreeRow
            key={`${row.kind} ${row.name}`}
            {...{ row, at: from + i, nowMs }}
            isActive={from + i === active}
            isChosen={row.kind === "key" && row.name === chosen}
            keys={row.kind === "folder" ? list.countOf(row.name) : undefined}
            onClick={() => act(from + i)}
          />
        ))}
      </div>
    </div>
  );
}

interface TreeRowProps {
  readonly row: Row;
  readonly at: number;
  readonly nowMs: number;
  readonly isActive: boolean;
  readonly isChosen: boolean;
  readonly keys: number | undefined;
  readonly onClick: () => void;
}

function TreeRow({ row, at, nowMs, isActive, isChosen, keys, onClick }: TreeRowProps) {
  const { kind, name, parent, depth } = row;
  const style = { top: `${at * ROW_REM}rem`, paddingLeft: `${0.4 + depth * 1.2}rem` };
  if (kind === "more") {
    return (
      <div id={`row-${at}`} class="row soft" role="treeitem" aria-level={depth + 1} style={style}>
        …
      </div>
    );
  }
  // In a folder the folder's name need not be said again.
  const label = visible(depth === 0 ? name : name.slice(parent.length)) || "(empty)";
  const isFolder = kind === "folder";
  return (
    <div
      id={`row-${at}`}
      class={`row ${isActive ? "active" : ""}`}
      role="treeitem"
      aria-level={depth + 1}
      aria-selected={isChosen}
      aria-expanded={isFolder ? row.isOpen : undefined}
      title={visible(name)}
      style={style}
      onClick={onClick}
    >
      {isFolder && (
        <span class="arrow" aria-hidden="true">
          {row.isOpen ? "▾" : "▸"}
        </span>
      )}
      <span class="name">
        {label}
        {isFolder && !row.isOpen && "…"}
      </span>
      {isFolder && <span class="soft">{keys === undefined ? "" : count(keys)}</span>}
      {kind === "key" && row.siblings > 1 && <span class="tag several">{row.siblings} values</span>}
      {kind === "key" && row.expiresAtMs !== undefined && <span class="tag">{duration(row.expiresAtMs - nowMs)} left</span>}
    </div>
  );
}

/** Which rows are in view, with some beyond the edges. */
function useRowsInView(tree: { readonly current: HTMLDivElement | null }, length: number) {
  const [view, setView] = useState({ from: 0, to: 1, rowPx: 30 });
  const look = (): void => {
    if (tree.current === null) return;
    const rowPx = ROW_REM * parseFloat(getComputedStyle(document.documentElement).fontSize);
    const { scrollTop, clientHeight } = tree.current;
    const from = Math.max(0, Math.floor(scrollTop / rowPx) - BEYOND);
    const to = Math.ceil((scrollTop + clientHeight) / rowPx) + BEYOND;
    if (from !== view.from || to !== view.to || rowPx !== view.rowPx) setView({ from, to, rowPx });
  };
  useLayoutEffect(look, [length]);
  useEffect(() => {
    const observer = new ResizeObserver(look);
    observer.observe(tree.current!);
    return () => observer.disconnect();
  });
  return { ...view, look };
}

/** Where a key of the keyboard leads to; "act" when it means the row itself, undefined when it means nothing here. */
function nextFor(pressed: string, rows: readonly Row[], at: number, page: number): number | "act" | undefined {
  const row = rows[at];
  const isFolder = row?.kind === "folder";
  switch (pressed) {
    case "ArrowDown":
      return at + 1;
    case "ArrowUp":
      return at - 1;
    case "PageDown":
      return at + page;
    case "PageUp":
      return at - page;
    case "Home":
      return 0;
    case "End":
      return rows.length - 1;
    case "Enter":
    case " ":
      return "act";
    case "ArrowRight":
      return isFolder ? (row.isOpen ? at + 1 : "act") : undefined;
    case "ArrowLeft":
      if (isFolder && row.isOpen) return "act";
      return row === undefined || row.depth === 0 ? undefined : rows.findLastIndex(({ depth }, i) => i < at && depth < row.depth);
    default:
      return undefined;
  }
}

/**
 * The key list as a virtualized tree: only the visible rows are in the DOM.
 *
 * Keyboard handling follows the ARIA tree view pattern. Because rows are added and removed while scrolling, the focus stays on the tree,
 * and `aria-activedescendant` names the active row.
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { remPx, useNow } from "../hooks.tsx";
import type { KeyList } from "./key-list.ts";
import type { Row } from "./rows.ts";
import { fineDurationText } from "../../core/durations.ts";
import { count, keyText } from "../../client/doctor/wording.ts";

/** The row height. It must match style.css. */
const ROW_REM = 2;

/** Extra rows rendered beyond each edge, so that scrolling shows no gaps. */
const OVERSCAN = 8;

export interface KeyTreeProps {
  readonly list: KeyList;
  /** The database of the rows that name none. */
  readonly db: number;
  readonly chosen: string | undefined;
  readonly onChoose: (key: string, db: number) => void;
}

export function KeyTree({ list, db, chosen, onChoose }: KeyTreeProps) {
  const tree = useRef<HTMLDivElement>(null);
  const [active, setActive] = useState(0);
  const { rows } = list;
  const { from, to, rowPx, measure } = useRowsInView(tree, rows.length);
  const nowMs = useNow();
  useEffect(() => list.see(from, to), [list, from, to, rows]);
  useEffect(() => {
    setActive(0);
    tree.current?.scrollTo(0, 0);
  }, [list]);

  const act = (at: number): void => {
    const row = list.shownAt(at);
    setActive(at);
    if (row?.kind === "folder") list.toggle(at);
    if (row?.kind === "key") onChoose(row.name, row.db ?? db);
  };
  const move = (at: number): void => {
    const next = Math.max(0, Math.min(rows.length - 1, at));
    setActive(next);
    const { scrollTop, clientHeight } = tree.current!;
    if (next * rowPx < scrollTop) tree.current!.scrollTop = next * rowPx;
    else if ((next + 1) * rowPx > scrollTop + clientHeight) tree.current!.scrollTop = (next + 1) * rowPx - clientHeight;
    measure();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const next = nextFor(event.key, rows, active, to - from - 2 * OVERSCAN);
    if (next === undefined) return;
    event.preventDefault();
    if (next === "act") act(active);
    else move(next);
  };
  const shown = rows.slice(from, to).map((_, i) => list.shownAt(from + i)!);
  return (
    <div
      ref={tree}
      class="tree"
      role="tree"
      aria-label="Keys"
      tabIndex={0}
      aria-activedescendant={active >= from && active < to ? `row-${active}` : undefined}
      onScroll={measure}
      onKeyDown={onKeyDown}
    >
      {rows.length === 0 && <p class="soft small">No matching keys.</p>}
      <div role="none" style={{ height: `${rows.length * ROW_REM}rem` }}>
        {shown.map((row, i) => (
          <TreeRow
            key={`${row.kind === "key" ? row.db : row.kind} ${row.name}`}
            {...{ row, at: from + i, nowMs }}
            isActive={from + i === active}
            isChosen={row.kind === "key" && row.name === chosen && (row.db ?? db) === db}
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
        Reading …
      </div>
    );
  }
  // Inside a folder, omit the folder's prefix.
  const label = keyText(depth === 0 ? name : name.slice(parent.length)) || "(empty)";
  const isFolder = kind === "folder";
  return (
    <div
      id={`row-${at}`}
      class={`row ${isActive ? "active" : ""}`}
      role="treeitem"
      aria-level={depth + 1}
      aria-selected={isChosen}
      aria-expanded={isFolder ? row.isOpen : undefined}
      title={keyText(name)}
      style={style}
      onClick={onClick}
    >
      {isFolder && (
        <span class="arrow" aria-hidden="true">
          {row.isOpen ? "▾" : "▸"}
        </span>
      )}
      <span class="name">
        <bdi dir="ltr">
          {label}
          {isFolder && !row.isOpen && "…"}
        </bdi>
      </span>
      {isFolder && <span class="soft">{keys === undefined ? "" : count(keys)}</span>}
      {kind === "key" && (row.db ?? 0) !== 0 && <span class="tag">db {row.db}</span>}
      {kind === "key" && row.siblings > 1 && <span class="tag several">{row.siblings} values</span>}
      {kind === "key" && row.expiresAtMs !== undefined && <span class="tag">{fineDurationText(row.expiresAtMs - nowMs)} left</span>}
      {kind === "key" && <span class={`tag type ${row.type === "string" ? "usual" : ""}`}>{row.type}</span>}
    </div>
  );
}

/** The range of visible rows, including the overscan. */
function useRowsInView(tree: { readonly current: HTMLDivElement | null }, length: number) {
  const [view, setView] = useState({ from: 0, to: 1, rowPx: 30 });
  const measure = (): void => {
    if (tree.current === null) return;
    const rowPx = ROW_REM * remPx();
    const { scrollTop, clientHeight } = tree.current;
    const from = Math.max(0, Math.floor(scrollTop / rowPx) - OVERSCAN);
    const to = Math.ceil((scrollTop + clientHeight) / rowPx) + OVERSCAN;
    if (from !== view.from || to !== view.to || rowPx !== view.rowPx) setView({ from, to, rowPx });
  };
  useLayoutEffect(measure, [length]);
  useEffect(() => {
    const observer = new ResizeObserver(measure);
    observer.observe(tree.current!);
    return () => observer.disconnect();
  });
  return { ...view, measure };
}

/** Maps a key press to the next active row, to "act" (activate this row), or to undefined (not handled). */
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

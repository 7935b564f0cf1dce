/** What components remember and wait for: the address of the view, the node's status, the time that passes. */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { jsonOf, type Asker, type Refused } from "./request.ts";
import type { NodeReport } from "./status.ts";

/** How often the node is asked how it is. */
const LOOK_MS = 2_000;

/** Of the address behind `#`: the view, and what is open in it. So the browser's buttons for back and forward work, and a view can be sent to somebody. */
export interface Place {
  readonly view: string;
  readonly item: string | undefined;
}

export function hrefOf({ view, item }: Place): string {
  return item === undefined ? `#${view}` : `#${view}/${encodeURIComponent(item)}`;
}

export function usePlace(): Place {
  const [place, setPlace] = useState(readPlace);
  useEffect(() => {
    const look = (): void => setPlace(readPlace());
    addEventListener("hashchange", look);
    return () => removeEventListener("hashchange", look);
  }, []);
  return place;
}

function readPlace(): Place {
  const [, view = "", item] = /^#([^/]*)(?:\/([^]*))?$/.exec(location.hash) ?? [];
  try {
    return { view, item: item === undefined ? undefined : decodeURIComponent(item) };
  } catch {
    return { view, item: undefined };
  }
}

export interface Watched<T> {
  /** As last heard, also when the node does not answer any more. */
  readonly value: T | undefined;
  readonly heardMs: number;
  /** Why the last question was not answered. */
  readonly problem: Refused | undefined;
  readonly again: () => void;
}

/** Asks again and again, while the page is seen. */
export function useWatched<T>(asker: Asker, path: string, everyMs = LOOK_MS): Watched<T> {
  const [state, setState] = useState<Omit<Watched<T>, "again">>({ value: undefined, heardMs: 0, problem: undefined });
  const again = useRef<() => void>(() => undefined);
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isOver = false;
    const look = async (): Promise<void> => {
      clearTimeout(timer);
      const reply = await asker.ask({ method: "GET", path });
      if (isOver) return;
      setState((before) =>
        reply.ok ? { value: jsonOf(reply) as T, heardMs: Date.now(), problem: undefined } : { ...before, problem: reply },
      );
      clearTimeout(timer);
      timer = setTimeout(() => (document.hidden ? undefined : void look()), everyMs);
    };
    const wake = (): void => (document.hidden ? undefined : void look());
    again.current = () => void look();
    document.addEventListener("visibilitychange", wake);
    void look();
    return () => {
      isOver = true;
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", wake);
    };
  }, [asker, path]);
  return { ...state, again: () => again.current() };
}

export const useStatus = (asker: Asker): Watched<NodeReport> => useWatched(asker, "status");

/** The unit in which style.css measures. */
export function remPx(): number {
  return parseFloat(getComputedStyle(document.documentElement).fontSize);
}

/** How much room an element has, in rem; 0 before it is drawn. */
export function useWidth(element: { readonly current: Element | null }): number {
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const { current } = element;
    if (current === null) return undefined;
    const measure = (): void => setWidth(current.clientWidth / remPx());
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(current);
    return () => observer.disconnect();
  }, []);
  return width;
}

/** The time, so often. */
export function useNow(everyMs = 1_000): number {
  const [nowMs, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), everyMs);
    return () => clearInterval(timer);
  }, [everyMs]);
  return nowMs;
}

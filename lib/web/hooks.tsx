/** Shared hooks: the current route, polling, element width and the clock. */
import { createContext } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { jsonOf, type ApiClient, type ApiFailure } from "./request.ts";
import type { NodeReport } from "../core/interface/node-report.ts";
import { mayDiscard } from "./unsaved.tsx";

/** One client per node, if `concord up` serves the page. A node's own page can reach only that node. */
export const AllClients = createContext<readonly ApiClient[]>([]);

/** Default polling interval. */
const POLL_MS = 2_000;

/** The route in the URL fragment: the view and the item open in it. This makes the back button and shared links work. */
export interface Place {
  readonly view: string;
  readonly item: string | undefined;
  /** The Redis database, 0 by default. */
  readonly db?: number;
}

/** "#keys/seat", or in database 3 "#keys@3/seat". */
export function hrefOf({ view, item, db = 0 }: Place): string {
  return `#${view}${db === 0 ? "" : `@${db}`}${item === undefined ? "" : `/${encodeURIComponent(item)}`}`;
}

export function useRoute(): Place {
  const [place, setPlace] = useState(readRoute);
  useLayoutEffect(() => {
    const update = ({ oldURL }: HashChangeEvent): void => (mayDiscard() ? setPlace(readRoute()) : history.replaceState(null, "", oldURL));
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return place;
}

function readRoute(): Place {
  const [, view = "", db = 0, item] = /^#([^/@]*)(?:@(1[0-5]|\d))?(?:\/([^]*))?$/.exec(location.hash) ?? [];
  try {
    return { view, db: Number(db), item: item === undefined ? undefined : decodeURIComponent(item) };
  } catch {
    return { view, item: undefined };
  }
}

export interface Polled<T> {
  /** The last successful result. It is kept when the node stops responding. */
  readonly value: T | undefined;
  readonly updatedMs: number;
  /** The error of the last poll, if it failed. */
  readonly error: ApiFailure | undefined;
  readonly reload: () => void;
}

const NOT_POLLED = { value: undefined, updatedMs: 0, error: undefined };

const LATE: ApiFailure = { ok: false, code: "away", status: 0, message: "the node is not responding" };

/** Polls a path while the tab is visible. A reply that is a second later than the next poll counts as an error, until it arrives. */
export function usePolled<T>(client: ApiClient, path: string, everyMs = POLL_MS): Polled<T> {
  const [state, setState] = useState<Omit<Polled<T>, "reload">>(NOT_POLLED);
  const reload = useRef<() => void>(() => undefined);
  useEffect(() => {
    setState(NOT_POLLED);
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stopped = new AbortController();
    const poll = async (): Promise<void> => {
      clearTimeout(timer);
      const late = setTimeout(() => setState((before) => ({ ...before, error: before.error ?? LATE })), everyMs + 1_000);
      const reply = await client.send({ method: "GET", path }, stopped.signal);
      clearTimeout(late);
      if (stopped.signal.aborted) return;
      setState((before) =>
        reply.ok ? { value: jsonOf(reply) as T, updatedMs: Date.now(), error: undefined } : { ...before, error: reply },
      );
      clearTimeout(timer);
      timer = setTimeout(wake, everyMs);
    };
    const wake = (): void => {
      if (!document.hidden) void poll();
    };
    reload.current = () => {
      void poll();
    };
    document.addEventListener("visibilitychange", wake);
    void poll();
    return () => {
      // Requests to a node that hangs would use up the browser's connections.
      stopped.abort();
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", wake);
    };
  }, [client, path]);
  return { ...state, reload: () => reload.current() };
}

export const useStatus = (client: ApiClient): Polled<NodeReport> => usePolled(client, "status");

/** A number that changes a while after each error. An effect that depends on it repeats its read until that succeeds. */
export function useRetries(error: ApiFailure | undefined): number {
  const [retries, setRetries] = useState(0);
  useEffect(() => {
    const timer = error && setTimeout(() => setRetries(retries + 1), POLL_MS);
    return () => clearTimeout(timer);
  }, [error]);
  return retries;
}

/** Runs an action, unless the previous one still waits for its reply. */
export function useAction(): readonly [isBusy: boolean, run: (action: () => Promise<unknown>) => void] {
  const [isBusy, setBusy] = useState(false);
  const run = (action: () => Promise<unknown>): void => {
    if (isBusy) return;
    setBusy(true);
    void action().finally(() => setBusy(false));
  };
  return [isBusy, run];
}

/** Text that outlasts a reload, in this tab or in all. A browser may forbid that, and it then lasts as long as the page. */
export function useStored(name: string, where: "sessionStorage" | "localStorage"): readonly [string | undefined, (text: string) => void] {
  const key = `concord ${location.pathname} ${name}`;
  const [text, setText] = useState(() => inStorage(() => window[where].getItem(key) ?? undefined));
  const store = (next: string): void => {
    setText(next);
    inStorage(() => window[where].setItem(key, next));
  };
  return [text, store];
}

function inStorage<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch {
    return undefined;
  }
}

/** Debounce delay for search fields. */
const TYPING_MS = 150;

/** The text as of the last pause in typing. */
export function useSettled(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), TYPING_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

/** The size of 1 rem, the unit of style.css. */
export function remPx(): number {
  return parseFloat(getComputedStyle(document.documentElement).fontSize);
}

/** An element's width in rem, or 0 before it is rendered. */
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

/** The current time, updated at this interval. */
export function useNow(everyMs = 1_000): number {
  const [nowMs, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), everyMs);
    return () => clearInterval(timer);
  }, [everyMs]);
  return nowMs;
}

/** What the event stream shows of agreement: the state of the etcd group, and the first agreed keys. Both are followed only on demand. */
import type { KeyRouter } from "../../core/interface/remote.ts";
import type { Agreement } from "./agreement.ts";
import { PREVIEW, showValue } from "../observability/shown-keys.ts";

interface AgreedSources {
  readonly agreement: Pick<Agreement, "view">;
  readonly router: KeyRouter | undefined;
}

export interface AgreedPreview {
  group(): object;
  /** The last keys that could be listed. Undefined before the first list. */
  readonly shown: readonly object[] | undefined;
  stop(): void;
}

/** Also limits the lists that busy keys cause. */
const POLL_MS = 200;

/** Calls `onPoll` whenever the group or the keys may have changed. */
export function followAgreed({ agreement, router }: AgreedSources, onPoll: () => void): AgreedPreview {
  let shown: readonly object[] | undefined;
  let isStale = true;
  let isListing = false;
  let isStopped = false;
  const markStale = (): void => {
    isStale = true;
  };
  const unwatch = router?.watch("", { onEvent: markStale, onGap: markStale });
  const list = async (): Promise<void> => {
    const [source] = router?.sources("") ?? [];
    if (source === undefined || !agreement.view().hasMajority) return;
    isStale = false;
    isListing = true;
    const page = await Promise.resolve(source.list(PREVIEW)).catch(markStale);
    isListing = false;
    if (page === undefined || isStopped) return;
    shown = page.entries.map(({ key, value }) => ({ key, values: [showValue(value)] }));
    onPoll();
  };
  const timer = setInterval(() => {
    if (isStale && !isListing) void list();
    onPoll();
  }, POLL_MS).unref();
  return {
    group() {
      const { mode, hasMajority, leader = "", voters, needed } = agreement.view();
      return { mode, hasMajority, leader, voters, needed };
    },
    get shown() {
      return shown;
    },
    stop() {
      isStopped = true;
      clearInterval(timer);
      unwatch?.();
    },
  };
}

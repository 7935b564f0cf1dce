/** Loads one key and its history, and keeps them up to date. The members of a collection are left to the table that shows them. */
import { useContext, useEffect, useState } from "preact/hooks";
import { AllClients, useRetries } from "../hooks.tsx";
import type { ApiClient, ApiFailure } from "../request.ts";
import { withHistoryOf } from "./history.ts";
import { hasPath, readKeyHead, readKeyState, readWhy, type KeyHead, type KeyRef, type KeyState, type Why } from "./key-state.ts";
import { isCollection } from "./key-types.ts";

const POLL_MS = 3_000;

/** The page never reads a larger collection whole. */
export const WHOLE_MEMBERS_MAX = 1_000;

interface Content {
  readonly head?: KeyHead | undefined;
  /** Missing for a collection, unless it is small and has siblings. */
  readonly held?: KeyState;
  readonly isMissing?: true;
}

interface Known extends Content {
  readonly why?: Why | undefined;
  readonly error?: ApiFailure;
}

/** `hash` changes whenever the node's data changes. */
export function useKey(client: ApiClient, ref: KeyRef, hash: string): Known & { readonly reload: () => void } {
  const [known, setKnown] = useState<Known>({});
  const [reloads, setReloads] = useState(0);
  const retries = useRetries(known.error);
  const others = useContext(AllClients).filter((other) => other !== client);
  useEffect(() => {
    let isStopped = false;
    const read = async (): Promise<void> => {
      const content = await readContent(client, ref);
      if (isStopped) return;
      // Keep showing the previous value if the node does not respond.
      setKnown((before) => ("ok" in content ? { ...before, error: content } : { ...content, why: before.why }));
      // This queries the other nodes too, so it may be slow.
      const why = hasPath(ref) ? await readWhy(client, ref) : undefined;
      if (isStopped || why === undefined) return;
      setKnown((before) => ({ ...before, why }));
      const histories = await Promise.all(others.map((other) => readWhy(other, ref)));
      const joined = withHistoryOf(
        why,
        histories.filter((one) => one !== undefined),
      );
      if (!isStopped) setKnown((before) => ({ ...before, why: joined }));
    };
    void read();
    return () => {
      isStopped = true;
    };
  }, [client, ref.key, ref.db, hash, reloads, retries]);
  const reload = (): void => setReloads((before) => before + 1);
  const token = known.head?.token;
  // A touch changes the expiry but not the store's hash, so poll the key's token as well.
  useEffect(() => {
    const poll = async (): Promise<void> => {
      const head = document.hidden ? "missing" : await readKeyHead(client, ref);
      if (head !== "missing" && !("ok" in head) && head.token !== token) reload();
    };
    const timer =
      token === undefined
        ? undefined
        : setInterval(() => {
            void poll();
          }, POLL_MS);
    return () => clearInterval(timer);
  }, [client, ref.key, ref.db, token]);
  return { ...known, reload };
}

async function readContent(client: ApiClient, ref: KeyRef): Promise<Content | ApiFailure> {
  const head = hasPath(ref) ? await readKeyHead(client, ref) : undefined;
  if (head === "missing") return { isMissing: true };
  if (head !== undefined && "ok" in head) return head;
  if (head !== undefined && !needsValue(head)) return { head };
  const held = await readKeyState(client, ref);
  if (held === "missing") return { isMissing: true };
  return "ok" in held ? held : { head, held };
}

function needsValue({ type, siblings, count }: KeyHead): boolean {
  return !isCollection(type) || (siblings > 1 && count <= WHOLE_MEMBERS_MAX);
}

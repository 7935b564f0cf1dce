/**
 * A session's memory: the last token seen for each key. Sending that token with the next request makes the node respond with data that is
 * at least as recent.
 *
 * A missing key has no token. The session marks the last token as `gone`, and treats a later response with that token as stale.
 */
import { ClientError } from "./error.ts";
import { detailsOf, type Nodes } from "./nodes.ts";
import type { SeenOfKey, SessionState } from "./types.ts";

export interface SessionMemory {
  seenOf(key: string): SeenOfKey | undefined;
  saw(key: string, token: string): void;
  /** Records that the key no longer exists. */
  sawMissing(key: string): void;
  save(): SessionState;
}

/** Each key takes 100 to 200 bytes. The least recently used key is evicted, and loses its session guarantee. */
const KEYS_MAX = 10_000;

export function createSessionMemory(state: SessionState = {}): SessionMemory {
  const seen = new Map<string, SeenOfKey>(Object.entries(state));

  const remember = (key: string, version: SeenOfKey): void => {
    seen.delete(key);
    seen.set(key, version);
    if (seen.size <= KEYS_MAX) return;
    for (const oldest of seen.keys()) {
      seen.delete(oldest);
      return;
    }
  };

  return {
    seenOf: (key) => seen.get(key),
    // Every read of an agreed key is up to date, and an old token would only make a later write fail.
    saw: (key, token) => {
      if (!token.startsWith("agreed.")) remember(key, { token });
    },
    sawMissing(key) {
      const known = seen.get(key);
      if (known !== undefined) remember(key, { token: known.token, gone: true });
    },
    save: () => Object.fromEntries(seen),
  };
}

const AFTER_RESTORE = "If the data has been restored from a backup, what this session has seen is lost for good: begin a new session.";

/** No node can tell whether the writes that it lacks will still arrive, so the error `behind` gets both cures. */
export function explainingBehind(nodes: Nodes): Nodes {
  const explain = (error: unknown): never => {
    if (!(error instanceof ClientError) || error.code !== "behind") throw error;
    const details = { ...detailsOf(error), mayBeStored: error.mayBeStored, hint: `Try again a little later. ${AFTER_RESTORE}` };
    throw new ClientError("behind", `${error.message}. ${AFTER_RESTORE}`, details);
  };
  return { ...nodes, request: (attempt) => nodes.request(attempt).catch(explain) };
}

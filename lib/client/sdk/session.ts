/**
 * A session's memory: the last token seen for each key. Sending that token with the next request makes the node respond with data that is
 * at least as recent.
 *
 * Tokens cannot be compared, so a session's calls for one key run sequentially. Otherwise a delayed response could replace a newer token.
 *
 * A missing key has no token. The session marks the last token as `gone`, and treats a later response with that token as stale.
 */
import type { SeenOfKey, SessionState } from "./types.ts";

export interface SessionMemory {
  seenOf(key: string): SeenOfKey | undefined;
  saw(key: string, token: string): void;
  /** Records that the key no longer exists. */
  sawMissing(key: string): void;
  save(): SessionState;
  /** Runs `work` after all earlier calls for these keys have finished. */
  inOrder<T>(keys: readonly string[], work: () => Promise<T>): Promise<T>;
}

/** Each key takes 100 to 200 bytes. The least recently used key is evicted, and loses its session guarantee. */
const KEYS_MAX = 10_000;

export function createSessionMemory(state: SessionState = {}): SessionMemory {
  const seen = new Map<string, SeenOfKey>(Object.entries(state));
  const last = new Map<string, Promise<unknown>>();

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
    inOrder(keys, work) {
      const before = keys.map((key) => last.get(key) ?? Promise.resolve());
      const result = Promise.all(before).then(work);
      const settled = result.then(
        () => undefined,
        () => undefined,
      );
      for (const key of keys) last.set(key, settled);
      void settled.then(() => {
        for (const key of keys) if (last.get(key) === settled) last.delete(key);
      });
      return result;
    },
  };
}

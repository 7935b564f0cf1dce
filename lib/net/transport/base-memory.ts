/**
 * Merges the key-value pairs from base-protocol peers.
 *
 * A pair sent to POST /replicate has no author and no causal context, and the simplest peers send their whole store whenever the hashes
 * differ. As an ordinary write, an hour-old copy would overwrite newer acknowledged values. This module therefore remembers what was sent
 * to these peers and received from them:
 *
 * - A value that is already stored, or that a peer merely sends back, is ignored.
 * - A value that follows their own previous value replaces it.
 * - Any other value is stored as a sibling, like a concurrent write.
 *
 * This state is bounded and is lost on restart. The result is then extra siblings, never lost data.
 */
import { hash } from "node:crypto";
import { validateJson } from "../../core/json/json.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import type { Put } from "../../core/interface/operation.ts";
import { THIS_PROCESS } from "../../core/interface/requester.ts";
import { withStored } from "../../core/routing/bulk-write.ts";
import type { Keyspace } from "../../core/routing/keyspace.ts";
import type { KeyReader } from "../../core/routing/routed-reads.ts";

/** The keys remembered per peer, about 10 MB. */
const KEYS_MAX = 50_000;

/** The maximum number of pairs in one write. */
const BATCH_MAX = 1_000;

export interface BaseMemory {
  /** Records that the peer has accepted this value. */
  recordSent(peer: string, key: string, valueText: string): void;
  /** Merges the pairs from POST /replicate. Rejects with the errors of Kv.write. */
  merge(pairs: readonly Put[]): Promise<void>;
}

export function createBaseMemory(keyspace: Keyspace): BaseMemory {
  /** For each peer and key, the digest of the last value sent. */
  const sent = new Map<string, Map<string, string>>();
  /** For each key, the token of the sibling created by the last pair received. */
  const receivedTokens = new Map<string, string>();

  /** Returns undefined if the pair should be ignored. */
  const operationOf = (kv: KeyReader, pair: Put): Put | undefined => {
    const { key } = pair;
    const held = kv.siblings(key);
    const equals = (sibling: KvValue): boolean => isSame(sibling, pair);
    const shown = kv.get(key);
    if (held.some(equals)) return undefined;
    const sentDigests = [...sent.values()].map((digests) => digests.get(key));
    if (sentDigests.includes(digestOf(pair.value))) return undefined;
    if (shown === undefined) return pair;
    const token = receivedTokens.get(key);
    if (token !== undefined) return { ...pair, token };
    const shownDigest = digestOf(shown.value);
    const allHaveSeen = sentDigests.length > 0 && held.length === 1 && sentDigests.every((digest) => digest === shownDigest);
    return { ...pair, beside: !allHaveSeen };
  };

  const mergeBatch = async (pairs: readonly Put[]): Promise<void> => {
    const keys = pairs.map(({ key }) => key);
    // Such a peer cannot ask another node, so its pairs are accepted even if a node that is being filled cannot fetch their keys.
    const fetching = keyspace.fetchIfPossible(keys);
    if (fetching !== undefined) await fetching;
    const reading = keyspace.readerOfHeld(keys, { withSiblings: true });
    const reader = reading instanceof Promise ? await reading : reading;
    const operations = pairs.map((pair) => operationOf(reader, pair)).filter((operation) => operation !== undefined);
    if (operations.length === 0) return;
    const { tokens } = await keyspace.write(operations, { local: true, client: THIS_PROCESS });
    operations.forEach(({ key }, i) => remember(receivedTokens, key, tokens[i] as string));
  };

  return {
    recordSent(peer, key, valueText) {
      let digests = sent.get(peer);
      if (digests === undefined) {
        digests = new Map<string, string>();
        sent.set(peer, digests);
      }
      remember(digests, key, digestOf(valueText));
    },
    async merge(pairs) {
      // Keep only the last pair of each key, because a batch cannot read its own writes.
      const last = [...new Map(pairs.map((pair) => [pair.key, pair])).values()];
      for (let from = 0; from < last.length; from += BATCH_MAX)
        await mergeBatch(last.slice(from, from + BATCH_MAX)).catch((error: unknown) => {
          throw withStored(error, from, `${from} pairs are stored`);
        });
    },
  };
}

/** Inserts into an LRU map. */
function remember<T>(map: Map<string, T>, key: string, value: T): void {
  map.delete(key);
  map.set(key, value);
  if (map.size <= KEYS_MAX) return;
  for (const oldest of map.keys()) {
    map.delete(oldest);
    return;
  }
}

/** JSON is stored with its white space, which a pair has lost. */
function isSame(held: KvValue, { contentType = "", value }: Put): boolean {
  if (held.contentType !== contentType) return false;
  if (Buffer.compare(held.value, value) === 0) return true;
  const minified = contentType === "" ? validateJson(Buffer.from(held.value).toString("utf8")) : undefined;
  return minified?.ok === true && Buffer.from(minified.text).equals(value);
}

function digestOf(value: string | Uint8Array): string {
  return hash("sha1", value, "base64");
}

/**
 * The cluster key: a secret shared by all nodes of a cluster. Any process that has it is trusted as a peer.
 *
 * The file contains one or two keys, one per line. The first key signs, and both are accepted. This allows rotation without downtime: add
 * the new key as the second line on all nodes, then move it to the first line on all nodes, then remove the old key.
 */
import { createSecretKey, randomBytes, type KeyObject } from "node:crypto";
import { invalid, linesOf, readTextFile } from "./secret-file.ts";
import { WITH_ROLE } from "./tokens.ts";

/** At least one key. The first signs, and all are accepted. */
export type ClusterKeys = readonly KeyObject[];

/** The random bytes in a new key. HMAC-SHA-256 gains nothing from more. */
const KEY_BYTES = 32;

/** Fits 128 random bits in hex. A shorter key is unsafe, because a captured signature can be brute-forced offline. */
const KEY_CHARS_MIN = 32;
const KEY_CHARS_MAX = 1_024;

/** Throws `invalid` if the file cannot be used or does not hold one or two valid keys. */
export function readClusterKeys(path: string): ClusterKeys {
  const what = "the cluster key file";
  const lines = linesOf(readTextFile(path, what, "owner"));
  if (lines.length === 0) throw invalid(`${what} ${path} holds no key: create one with concord keygen FILE`);
  if (lines.length > 2) throw invalid(`${what} ${path} holds ${lines.length} keys; use one, or two during a key rotation`);
  for (const { number, text } of lines) {
    // A token file used as the key would give clients the rights of peers. Other keys may contain spaces.
    if (WITH_ROLE.test(text))
      throw invalid(`${what} ${path}, line ${number}: this is a line of a token file; create a key with concord keygen FILE`);
    if (text.length < KEY_CHARS_MIN || text.length > KEY_CHARS_MAX) {
      throw invalid(
        `${what} ${path}, line ${number}: a key must have ${KEY_CHARS_MIN} to ${KEY_CHARS_MAX} characters; create one with concord keygen FILE`,
      );
    }
  }
  return lines.map(({ text }) => createSecretKey(Buffer.from(text, "utf8")));
}

export function createClusterKey(): string {
  return randomBytes(KEY_BYTES).toString("base64url");
}

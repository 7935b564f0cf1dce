/**
 * Client tokens. Each token has a role: metrics only, read-only, or read-write. Unlike the cluster key, a token does not let its holder act
 * as a peer.
 *
 * The file has one role and token per line. To lock out all clients, it must contain the single word `none`, because an empty file is
 * usually an accident. Only hashes are kept in memory. A check compares all of them in constant time, so its duration reveals nothing about
 * a guess.
 */
import { hash, randomBytes, timingSafeEqual } from "node:crypto";
import { invalid, linesOf, readTextFile } from "./secret-file.ts";

/** `metrics` allows monitoring, but no access to data. */
export type Role = "metrics" | "ro" | "rw";

const ROLES: readonly string[] = ["metrics", "ro", "rw"] satisfies readonly Role[];

/** Matches the role at the start of a line. */
export const WITH_ROLE = /^(?:metrics|ro|rw)\s+/;

/** The file contents that lock out all clients. */
const NO_CLIENTS = "none";

export interface Tokens {
  /** Undefined for an unknown token. */
  roleOf(token: string): Role | undefined;
}

/** Comparing this many tokens costs about 20 µs per request. */
const TOKENS_MAX = 64;

/** The random bytes in a new token. */
const TOKEN_BYTES = 24;

/** Shorter than a cluster key, because a token can only be guessed online. */
const TOKEN_CHARS_MIN = 16;
const TOKEN_CHARS_MAX = 512;

/** The characters that RFC 6750 allows. */
const TOKEN = /^[\w.~+/=-]+$/;

const WHAT = "the token file";

/** Throws `invalid` if the file cannot be used or is not a valid token file. */
export function readTokens(path: string): Tokens {
  const lines = linesOf(readTextFile(path, WHAT, "owner"));
  if (lines.length === 1 && lines[0]!.text === NO_CLIENTS) return { roleOf: () => undefined };
  if (lines.length === 0) {
    throw invalid(
      `${WHAT} ${path} holds no token: create some with concord keygen --tokens FILE, or write the word ${NO_CLIENTS} to lock out all clients`,
    );
  }
  if (lines.length > TOKENS_MAX) throw invalid(`${WHAT} ${path} holds ${lines.length} tokens; the limit is ${TOKENS_MAX}`);
  const known: { readonly role: Role; readonly digest: Buffer }[] = [];
  for (const { number, text } of lines) {
    const [role = "", token, ...more] = text.split(/\s+/);
    if (!isRole(role) || token === undefined || more.length > 0) {
      throw invalid(`${WHAT} ${path}, line ${number}: a line must be "ro TOKEN", "rw TOKEN" or "metrics TOKEN"`);
    }
    checkToken(token, `${WHAT} ${path}, line ${number}`);
    const digest = digestOf(token);
    if (known.some((other) => other.digest.equals(digest))) throw invalid(`${WHAT} ${path}, line ${number}: duplicate token`);
    known.push({ role, digest });
  }
  return {
    roleOf(token) {
      const digest = digestOf(token);
      let found: Role | undefined;
      for (const other of known) if (timingSafeEqual(other.digest, digest)) found = other.role;
      return found;
    },
  };
}

/** Reads the token that a client sends: the first one in the file, which may be the node's own token file. Throws `invalid`. */
export function readClientToken(path: string): string {
  const [line] = linesOf(readTextFile(path, WHAT, "owner"));
  if (line === undefined) throw invalid(`${WHAT} ${path} holds no token`);
  const token = line.text.replace(WITH_ROLE, "");
  checkToken(token, `${WHAT} ${path}, line ${line.number}`);
  return token;
}

function isRole(word: string): word is Role {
  return ROLES.includes(word);
}

export function createToken(): string {
  return randomBytes(TOKEN_BYTES).toString("base64url");
}

function checkToken(token: string, where: string): void {
  if (token.length < TOKEN_CHARS_MIN || token.length > TOKEN_CHARS_MAX) {
    throw invalid(`${where}: a token must have ${TOKEN_CHARS_MIN} to ${TOKEN_CHARS_MAX} characters`);
  }
  if (!TOKEN.test(token)) throw invalid(`${where}: a token may only contain letters, digits and - . _ ~ + / =`);
}

function digestOf(token: string): Buffer {
  return hash("sha256", token, "buffer");
}

/** The parameters that the routes outside /v1 share with it. They have the same meaning there. */
import type { KvValue, KvWriteOptions } from "../../../core/interface/kv.ts";
import { andThen, type Keyspace, type MaybePromise } from "../../../core/routing/keyspace.ts";
import { HttpError } from "../../../net/http/errors.ts";
import type { HttpContext } from "../io/context.ts";
import { millisecondsOf } from "../io/value.ts";

export function tokenIn(c: HttpContext): string | undefined {
  return c.get("query").get("token") ?? (c.env.incoming.headers["concord-token"] as string | undefined);
}

export function ttlMsIn(c: HttpContext): number | undefined {
  const ttl = c.get("query").get("ttl");
  return ttl === undefined ? undefined : millisecondsOf(ttl);
}

export function writeOptions(c: HttpContext): KvWriteOptions {
  const copies = nodesIn(c, "w", "have to store the write");
  return copies === undefined ? {} : { copies };
}

/** Reads from `r` nodes. The value is at least as new as the request's token. */
export function readValue(keyspace: Keyspace, c: HttpContext, key: string): MaybePromise<KvValue | undefined> {
  const copies = nodesIn(c, "r", "are read");
  const token = tokenIn(c);
  if (copies === undefined && token === undefined) return keyspace.get(key);
  return andThen(keyspace.reader([key], { copies: copies ?? 1, tokens: [token] }), (reader) => reader.get(key));
}

function nodesIn(c: HttpContext, name: string, role: string): number | undefined {
  const text = c.get("query").get(name);
  if (text === undefined) return undefined;
  if (/^[1-9][0-9]{0,3}$/.test(text)) return Number(text);
  throw new HttpError(400, `"${name}" is ${JSON.stringify(text)}; it must be the number of nodes that ${role}: 1 or more`);
}

/** Converts between the replies of commands and the values that are exchanged with a Lua worker. */
import { Double, ELEMENT_BYTES, LargeInteger, NestedMap, NULL_ARRAY, Pairs, CommandError, Status, type Reply } from "../reply.ts";
import { MESSAGE_BYTES_MAX, type Value } from "./messages.ts";

/** The RESP2 form of a reply. Throws CommandError before it copies more than the limit: MGET can name one large value thousands of times. */
export function toValue(whole: Reply): Value {
  let bytes = 0;
  const convert = (reply: Reply): Value => {
    bytes += ELEMENT_BYTES + (typeof reply === "string" || reply instanceof Uint8Array ? reply.length : 0);
    if (bytes > MESSAGE_BYTES_MAX) throw new CommandError(`ERR a reply to a script is limited to ${MESSAGE_BYTES_MAX} bytes`, "script");
    if (reply === null || typeof reply === "number") return reply;
    if (typeof reply === "string") return binary(reply);
    if (reply instanceof Uint8Array) return Buffer.from(reply.buffer, reply.byteOffset, reply.length).toString("latin1");
    if (reply === NULL_ARRAY) return null;
    if (reply instanceof LargeInteger) return Number(reply.text);
    if (reply instanceof Double) return reply.text;
    if (reply instanceof Status) return { ok: binary(reply.text) };
    if (reply instanceof CommandError) return { err: binary(reply.message) };
    if (reply instanceof Pairs) return reply.pairs.flat().map(convert);
    if (reply instanceof NestedMap) return [...reply].map(convert);
    if (reply instanceof Map) return [...(reply as ReadonlyMap<string, Reply>)].flatMap((pair) => pair.map(convert));
    return Array.from(reply as Iterable<Reply>, convert);
  };
  return convert(whole);
}

export function toReply(value: Value): Reply {
  if (typeof value === "string") return Buffer.from(value, "latin1");
  if (typeof value !== "object" || value === null) return value;
  if ("ok" in value) return new Status(decoded(value.ok).replace(/[\r\n]/g, " "));
  return "err" in value ? new CommandError(decoded(value.err)) : value.map(toReply);
}

function binary(text: string): string {
  return Buffer.from(text, "utf8").toString("latin1");
}

function decoded(text: string): string {
  return Buffer.from(text, "latin1").toString("utf8");
}

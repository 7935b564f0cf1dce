/** A client that keeps the wire type of each reply, which the usual libraries hide. Strings have one character for each byte. */
import { once } from "node:events";
import { connect } from "node:net";
import type { Teardown } from "../../support/teardown.ts";

/** A scalar is its type sign and its text, such as `+OK`, `:1` or `$hello`. The three nulls are `nil $`, `nil *` and `nil _`. */
export type Resp = string | { readonly type: string; readonly items: readonly Resp[] };

export type Send = (...words: readonly string[]) => Promise<Resp>;

export async function connectResp(t: Teardown, port: number): Promise<Send> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true }).setEncoding("latin1");
  await once(socket, "connect");
  t.teardown(() => socket.destroy());
  const waiting: { resolve(reply: Resp): void; reject(error: Error): void }[] = [];
  let received = "";
  socket.on("data", (text: string) => {
    received += text;
    for (let parsed = parse(received, 0); parsed !== undefined; parsed = parse(received, 0)) {
      received = received.slice(parsed.end);
      waiting.shift()!.resolve(parsed.reply);
    }
  });
  socket.on("error", () => socket.destroy());
  socket.on("close", () => waiting.splice(0).forEach((one) => one.reject(new Error("the server closed the connection"))));
  return (...words) =>
    new Promise((resolve, reject) => {
      if (socket.destroyed) return reject(new Error("the connection is closed"));
      waiting.push({ resolve, reject });
      // Commands sent in one tick share a packet.
      socket.cork();
      process.nextTick(() => socket.uncork());
      socket.write(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`, "latin1");
    });
}

export type SendLine = (line: string) => Promise<string>;

/** A client for words without spaces, whose replies are text such as `[$a :1]`. */
export async function connectLines(t: Teardown, port: number): Promise<SendLine> {
  const send = await connectResp(t, port);
  const shown = (reply: Resp): string => (typeof reply === "string" ? reply : `[${reply.items.map(shown).join(" ")}]`);
  return (line) => send(...line.split(" ")).then(shown);
}

/** The elements of an aggregate; none for a scalar. */
export function itemsOf(reply: Resp): readonly Resp[] {
  return typeof reply === "string" ? [] : reply.items;
}

export function parse(text: string, start: number): { readonly reply: Resp; readonly end: number } | undefined {
  const lineEnd = text.indexOf("\r\n", start);
  if (lineEnd < 0) return undefined;
  const type = text[start]!;
  const length = Number(text.slice(start + 1, lineEnd));
  let end = lineEnd + 2;
  if (type === "_" || ("$*".includes(type) && length < 0)) return { reply: `nil ${type}`, end };
  if (type === "$")
    return text.length < end + length + 2 ? undefined : { reply: `$${text.slice(end, end + length)}`, end: end + length + 2 };
  if (!"*~%>".includes(type)) return { reply: text.slice(start, lineEnd), end };
  const items: Resp[] = [];
  while (items.length < (type === "%" ? 2 * length : length)) {
    const item = parse(text, end);
    if (item === undefined) return undefined;
    items.push(item.reply);
    end = item.end;
  }
  return { reply: { type, items }, end };
}

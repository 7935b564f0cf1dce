/** Extras (lib/core/wire/extras.ts) are sent to nodes that can read them, and never to older nodes. */
import { createServer } from "node:http";
import test, { type ExecutionContext } from "ava";
import { decodeFrame, encodeFrame } from "../../../lib/core/wire/frame.ts";
import { EXTRAS_VERSION, type Message, type Ping } from "../../../lib/core/wire/message.ts";
import { createHttpTransport } from "../../../lib/net/transport/http.ts";
import { serveDuring } from "../../support/ports.ts";

const summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 1, context: "c".repeat(8) };
const ping: Ping = { kind: "ping", exchange: 7, name: "a", address: "http://localhost:1", instance: "aaaaaaaa", summary };
const pong: Ping = { ...ping, kind: "pong" };
const extras = { id: "abcdefgh" };

/** A peer that acts as an older or a current node, depending on `isReleased`. */
async function startPeer(t: ExecutionContext) {
  const peer = { isReleased: true, heard: [] as Buffer[], asked: [] as (string | undefined)[], url: "" };
  const server = createServer((incoming, outgoing) => {
    const chunks: Buffer[] = [];
    incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
    incoming.on("end", () => {
      const frame = Buffer.concat(chunks);
      peer.heard.push(frame);
      peer.asked.push(incoming.headers["concord-extras"] as string | undefined);
      if (!peer.isReleased) return outgoing.end(encodeFrame({ ...pong, extras }));
      if (frame[1] === EXTRAS_VERSION) return outgoing.writeHead(400).end('{"error":"protocol version 3; this node speaks 2"}');
      outgoing.end(encodeFrame(pong));
    });
  });
  peer.url = `http://localhost:${await serveDuring(t, server)}`;
  return peer;
}

function read(frame: Buffer | undefined): Message {
  const decoded = decodeFrame(frame!);
  if (!decoded.ok) throw new Error(decoded.problem);
  return decoded.message;
}

test("a peer is sent extras after it has replied with some, and no longer after a downgrade", async (t) => {
  const peer = await startPeer(t);
  const transport = createHttpTransport({ address: "http://localhost:1", timeoutMs: 5_000 });
  t.teardown(() => transport.close());
  let hear: (heard: Message | string) => void = () => undefined;
  transport.attach({
    receive: (_from, message) => hear(message),
    unreachable: (_to, why) => hear(why),
    sendToBasePeer: () => hear("base"),
  });
  const ask = () => {
    const answered = new Promise<Message | string>((resolve) => (hear = resolve));
    transport.send(peer.url, { ...ping, extras });
    return answered;
  };

  t.deepEqual(await ask(), pong);
  t.deepEqual(await ask(), pong);
  t.deepEqual(peer.heard, [encodeFrame(ping), encodeFrame(ping)], "an older node gets the old format");
  t.deepEqual(peer.asked, ["1", "1"]);

  peer.isReleased = false;
  t.deepEqual(await ask(), { ...pong, extras });
  t.deepEqual(read(peer.heard.at(-1)), ping, "the peer has not sent extras yet");
  t.deepEqual(await ask(), { ...pong, extras });
  t.deepEqual(read(peer.heard.at(-1)), { ...ping, extras });
  t.is(peer.asked.at(-1), undefined, "a request with extras needs no header");

  peer.isReleased = true;
  t.deepEqual(await ask(), pong, "after a rejection, the request is repeated without extras");
  t.deepEqual(peer.heard.at(-1), encodeFrame(ping));
});

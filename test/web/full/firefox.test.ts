/** An EventSource in Firefox, which keeps only the ids of events that have data. */
import { createServer, get, type IncomingMessage, type ServerResponse } from "node:http";
import { pipeline } from "node:stream";
import test from "ava";
import { openFirefox } from "../../support/firefox.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { serveDuring } from "../../support/ports.ts";

const PAGE = `<script>
  const source = new EventSource("/v1/watch");
  source.addEventListener("put", ({ data }) => fetch("/seen/" + JSON.parse(data).key), { once: true });
</script>`;

test("an EventSource that loses its connection before the first change still gets that change", async (t) => {
  const node = await startTestNode(t);
  const write = (key: string) => node.kv.write([{ key, value: Buffer.from("1") }]);
  const seen: string[] = [];
  let streams = 0;
  /** Ends the first stream after its opening block, and writes a key meanwhile. */
  const relay = async (events: IncomingMessage, outgoing: ServerResponse): Promise<void> => {
    outgoing.writeHead(200, events.headers);
    if (++streams > 1) return void pipeline(events, outgoing, () => undefined);
    let opening = "";
    for await (const chunk of events) if ((opening += String(chunk)).includes("\n\n")) break;
    await write("missed");
    outgoing.end(opening);
  };
  const server = createServer(({ url = "", headers }, outgoing) => {
    if (url.startsWith("/seen/")) seen.push(url.slice("/seen/".length));
    if (url === "/v1/watch") get(node.url + url, { headers }, (events) => void relay(events, outgoing));
    else outgoing.writeHead(url === "/" ? 200 : 404, { "content-type": "text/html" }).end(PAGE);
  });
  await openFirefox(t, await serveDuring(t, server));
  await until("the stream is open again", () => streams === 2);
  await write("later");
  await until("a change has arrived", () => seen.length > 0);
  t.deepEqual(seen, ["missed"]);
});

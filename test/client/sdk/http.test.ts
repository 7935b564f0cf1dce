/** The client's own `fetch`: when it takes a node for silent. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import test, { type ExecutionContext } from "ava";
import { createHttp } from "../../../lib/client/sdk/http.ts";

const SILENCE_MS = 300;

/** Answers with so much that it does not fit on the way, and goes on as it is read; at /stops it stops in the middle. */
async function startServer(t: ExecutionContext): Promise<string> {
  const part = Buffer.alloc(1024 * 1024, "x");
  const server = createServer((request, response) => {
    let left = 16;
    const write = (): void => {
      while (left-- > 0) if (!response.write(part)) return void response.once("drain", write);
      if (request.url !== "/stops") response.end();
    };
    write();
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.teardown(() => void (server.closeAllConnections(), server.close()));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function sizeOf(t: ExecutionContext, url: string): Promise<number> {
  const http = createHttp({ silenceMsMax: SILENCE_MS });
  t.teardown(() => http.close());
  const reader = (await http.fetch(url, { method: "GET" })).body!.getReader();
  let size = 0;
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return size;
    // Longer than a node may be silent.
    if (size === 0) await new Promise((resolve) => setTimeout(resolve, SILENCE_MS * 3));
    size += (value as Uint8Array).length;
  }
}

test("a reader may rest for longer than a node may be silent, which is noticed when somebody waits for it", async (t) => {
  const url = await startServer(t);
  t.is(await sizeOf(t, `${url}/`), 16 * 1024 * 1024);
  await t.throwsAsync(sizeOf(t, `${url}/stops`), { code: "timeout", message: /no answer within 0.3 s/ });
});

/** The idle timeout of the client's own `fetch`. */
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { createHttp } from "../../../lib/client/sdk/http.ts";
import { serveDuring } from "../../support/ports.ts";

const IDLE_TIMEOUT_MS = 300;

/** Sends a response larger than the socket buffers. At /stops, it stalls midway. */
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
  return `http://127.0.0.1:${await serveDuring(t, server)}`;
}

async function sizeOf(t: ExecutionContext, url: string): Promise<number> {
  const http = createHttp({ idleTimeoutMs: IDLE_TIMEOUT_MS });
  t.teardown(() => http.close());
  const reader = (await http.fetch(url, { method: "GET" })).body!.getReader();
  let size = 0;
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return size;
    // Longer than the idle timeout.
    if (size === 0) await sleep(IDLE_TIMEOUT_MS * 3);
    size += (value as Uint8Array).length;
  }
}

test("the idle timeout fires for a stalled node, but not for a slow reader", async (t) => {
  const url = await startServer(t);
  t.is(await sizeOf(t, `${url}/`), 16 * 1024 * 1024);
  await t.throwsAsync(sizeOf(t, `${url}/stops`), { code: "timeout", message: /no response within 0.3 s/ });
});

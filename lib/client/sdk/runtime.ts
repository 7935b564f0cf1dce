/** Where the client runs. */

/** True in a page or its worker. Deno has a `location` too, but none of a browser's limits. */
export function isBrowser(): boolean {
  return "location" in globalThis && !("Deno" in globalThis);
}

const { Bun, Deno } = globalThis as {
  readonly Bun?: { readonly version: string };
  readonly Deno?: { readonly version: { readonly deno: string }; createHttpClient?(options: object): { close(): void } };
};

function isBefore(first: string, version = first): boolean {
  return version.localeCompare(first, "en", { numeric: true }) < 0;
}

/** Whether the runtime may resend a write despite `fetchOnce`. Deno before 2.9 does that even on a new connection. */
export function mayResend(hasBody: boolean): boolean {
  return isBrowser() || (!hasBody && isBefore("2.9", Deno?.version.deno));
}

/**
 * Deno and Bun resend a request when a reused connection breaks, so a write could take effect twice, or be reported as not sent. They cannot
 * resend a body that was a stream. Other writes get a new connection: nodes refuse an empty stream, and Bun before 1.5 hangs with any.
 */
export async function fetchOnce(input: string, init: RequestInit): Promise<Response> {
  // Look up the global on each call, because the application may replace it.
  const send = (more: object): Promise<Response> => globalThis.fetch(input, { ...init, ...more });
  if ((Bun === undefined && Deno === undefined) || init.method === "GET" || init.method === "HEAD") return send({});
  const bytes = typeof init.body === "string" ? new TextEncoder().encode(init.body) : (init.body as Uint8Array | null);
  if (bytes !== null && !isBefore("1.5", Bun?.version)) {
    const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
      if (bytes.length > 0) controller.enqueue(bytes);
      controller.close();
    };
    return send({ body: new ReadableStream({ pull }, { highWaterMark: 0 }), duplex: "half" });
  }
  const client = Deno?.createHttpClient?.({});
  return send({ client, keepalive: false }).finally(() => client?.close());
}

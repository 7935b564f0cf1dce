/** Where the client runs. */

/** True in a page or its worker. Deno has a `location` too, but none of a browser's limits. */
export function isBrowser(): boolean {
  return "location" in globalThis && !("Deno" in globalThis);
}

/**
 * Deno and Bun resend a request when its connection breaks, so a write could take effect twice, or be reported as not sent. They cannot
 * resend a body that was a stream. Bun before 1.5 tries to, and hangs, but it resends nothing on a new connection.
 */
export function sentOnce(init: RequestInit): RequestInit {
  const { Bun, Deno } = globalThis as { readonly Bun?: { readonly version: string }; readonly Deno?: unknown };
  if ((Bun === undefined && Deno === undefined) || init.method === "GET" || init.method === "HEAD") return init;
  if (Bun !== undefined && Bun.version.localeCompare("1.5", "en", { numeric: true }) < 0) return { ...init, keepalive: false };
  const bytes = typeof init.body === "string" ? new TextEncoder().encode(init.body) : (init.body as Uint8Array | null);
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    if (bytes !== null && bytes.length > 0) controller.enqueue(bytes);
    controller.close();
  };
  const streamed = { body: new ReadableStream({ pull }, { highWaterMark: 0 }), duplex: "half" } as const;
  return { ...init, ...streamed };
}

/** Where the client runs. */

/** True in a page or its worker. Deno has a `location` too, but none of a browser's limits. */
export function isBrowser(): boolean {
  return "location" in globalThis && !("Deno" in globalThis);
}

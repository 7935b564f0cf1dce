/** What methods ask about whoever calls them. */
import { createContextKey } from "@connectrpc/connect";

export interface Caller {
  /** Whoever gets as far as a method may read. Throws ConnectError. */
  mustBeAllowed(effect: "read" | "write"): void;
  /** To be told of large values before they are sent: clients may not read them. Throws ConnectError. */
  willSend(bytes: Uint8Array): void;
}

export const CALLER = createContextKey<Caller>({ mustBeAllowed: () => undefined, willSend: () => undefined });

/** The per-call context that gRPC methods use for authorisation and for limiting unread responses. */
import { createContextKey } from "@connectrpc/connect";

export interface Caller {
  /** Read access has already been checked when a method runs. Throws ConnectError. */
  authorize(effect: "read" | "write"): void;
  /** Call before sending a value, to charge it to the budget for unread responses. Throws ConnectError. */
  willSend(bytes: Uint8Array): void;
}

export const CALLER = createContextKey<Caller>({ authorize: () => undefined, willSend: () => undefined });

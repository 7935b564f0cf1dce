/** The per-call context that gRPC methods use for authorisation and for limiting unread responses. */
import { createContextKey } from "@connectrpc/connect";
import { THIS_PROCESS, type Requester } from "../../core/interface/requester.ts";

export interface Caller {
  /** Read access has already been checked when a method runs. Throws ConnectError. */
  authorize(effect: "read" | "write"): void;
  /** Call once before sending a message, to charge its size to the budget for unread responses. Throws ConnectError. */
  willSend(bytes: number, effect: "read" | "write"): void;
  /** In a stream: the last message has been written. */
  hasSent(): void;
  readonly client: Requester;
}

export const CALLER = createContextKey<Caller>({
  authorize: () => undefined,
  willSend: () => undefined,
  hasSent: () => undefined,
  client: THIS_PROCESS,
});

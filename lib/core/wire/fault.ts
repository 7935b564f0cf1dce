/**
 * The closed list of protocol violations by a peer. Each is rejected and counted by name.
 *
 * A correct node commits none of them, so such a peer is broken or hostile. A message with a fault is discarded entirely and changes
 * nothing.
 */
import { ConcordError } from "../errors.ts";

export type FaultReason =
  /** The bytes do not match their format, or a count is too large. */
  | "malformed"
  /** A value does not match its hash. */
  | "hash"
  /** A dot of this node that it never issued, or a dot that identifies a different value here. */
  | "dot"
  /** A context that claims more dots of this node than it issued, or more than a context may hold. */
  | "context"
  /** A repair page that contains nothing new but claims that more follows. */
  | "no-progress"
  /** This node holds writes that its primary's history lacks. Not the peer's fault. */
  | "outside-history"
  /** This node has no capacity for the data. Not the peer's fault. */
  | "no-room";

export class PeerFault extends ConcordError {
  readonly reason: FaultReason;

  constructor(reason: FaultReason, message: string) {
    super("malformed", message);
    this.name = "PeerFault";
    this.reason = reason;
  }
}

/** Classifies an error that a peer's message caused. */
export function faultOf(error: ConcordError): FaultReason {
  if (error instanceof PeerFault) return error.reason;
  return error.code === "overloaded" ? "no-room" : "malformed";
}

/** Problems that a node reports. Programs, `concord doctor` and the page act on a problem's code, and only show its words. */

export type DownCause =
  /** The only cause that proves something: the peer's machine runs, and its process does not. */
  | "connection-refused"
  /** It may run on the other side of a network split. */
  | "unreachable"
  /** It has stopped polling this node, or has left the broker. */
  | "absent"
  | "other-cluster"
  | "own-address"
  | "no-voters"
  | "too-old"
  /** It calls this node, which refuses its key or certificate. */
  | "call-refused"
  | "certificate-dates"
  | "wrong-answer";

/** Why a peer counts as down. */
export interface PeerProblem {
  readonly cause: DownCause;
  /** A clause about the peer, such as "it has left the broker". */
  readonly why: string;
  /** What the peer's clock showed when it refused this node's certificate for its dates. */
  readonly clockMs?: number;
}

export const REFUSED: PeerProblem = { cause: "connection-refused", why: "connection refused" };

export const NOT_POLLING: PeerProblem = { cause: "absent", why: "it has stopped polling this node" };

export function unreachable(why: string): PeerProblem {
  return { cause: "unreachable", why };
}

export function wrongAnswer(why: string): PeerProblem {
  return { cause: "wrong-answer", why };
}

export type AttentionCode = "no-exchange" | "etcd-group" | "other";

/** A problem that needs an operator, and its fix. One that no program acts on is only its text. */
export type Attention = string | { readonly code: AttentionCode; readonly text: string };

/** The X-Requested-With of the node's own page. Its user has seen each refusal, so those need no operator's attention. */
export const PAGE_REQUESTER = "concord-page";

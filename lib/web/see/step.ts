/** The events of `concord up`, and the steps into which story.ts groups them. */
import type { ClusterSnapshot, NodeSnapshot, ShownKey } from "./cluster.ts";

export interface ClusterEvent {
  readonly id: string;
  readonly event: string;
  readonly data: ClusterEventData;
}

export interface ClusterEventData {
  readonly atMs?: number;
  readonly from?: string;
  readonly to?: string;
  readonly node?: string;
  readonly is?: string;
  readonly why?: string;
  readonly arrives?: boolean;
  readonly quiet?: boolean;
  readonly same?: boolean;
  readonly seen?: string;
  readonly entries?: number;
  readonly partition?: number | undefined;
  readonly puts?: readonly string[];
  readonly deletes?: readonly string[];
  /** Those of `puts` that lose members. */
  readonly shrunk?: readonly string[];
  readonly changed?: readonly string[];
  readonly between?: readonly [string, string];
  readonly cut?: boolean;
  readonly change?: { readonly nodes?: Readonly<Record<string, Partial<NodeSnapshot>>>; readonly wires?: ClusterSnapshot["wires"] };
}

export interface Message {
  readonly id: string;
  readonly from: string;
  readonly to: string;
  readonly label: string;
  /** `differs`: a ping that reveals different data. `ack`: the acknowledgement of a write. */
  readonly kind: "data" | "asks" | "differs" | "ack" | "ping" | "receipt";
  readonly arrives: boolean;
}

export type StepKind =
  | "begin"
  | "node"
  | "wire"
  | "write"
  | "differ"
  | "ask"
  | "answer"
  | "same"
  | "assign"
  | "move"
  | "drop"
  | "primary"
  | "agreed"
  | "leader";

export interface Step {
  readonly id: string;
  readonly kind: StepKind;
  /** The data of the step's first event. */
  readonly data: ClusterEventData;
  readonly messages: readonly Message[];
  /** The state before and after the messages arrive. */
  readonly before: ClusterSnapshot;
  readonly after: ClusterSnapshot;
  /** For a write step: the writer has reported its new state. */
  readonly isReported?: boolean;
  /** The first and last counter of the write's IDs. Each changed key or member has its own. */
  readonly counters?: readonly [number, number];
  /** For a wire step: further links of the same node that were cut or joined together with the first. */
  readonly moreLinks?: readonly (readonly [string, string])[];
  /** For the steps of rebalance.ts. */
  readonly rebalance?: Rebalance;
  readonly moves?: readonly Move[];
  /** For a change of agreed keys: what they were before. */
  readonly earlier?: readonly ShownKey[] | undefined;
}

export interface Story {
  readonly steps: readonly Step[];
  /** Recent routine pings. They are shown live, and are not steps. */
  readonly quiet: readonly Message[];
  /** Events that may yet lead to a step: for each pair of nodes, the last ping that differed and the last empty repair response. */
  readonly pending: readonly ClusterEvent[];
  /** In a ring: the node that each copy was last filled from. */
  readonly sources: Readonly<Record<string, string | undefined>>;
}

export interface Rebalance {
  readonly id: string;
  readonly atMs: number;
  readonly base: ClusterSnapshot;
}

/** A copy that a node has begun, completed or given up. */
export interface Move {
  readonly node: string;
  readonly partition: number;
}

export interface StepDescription {
  readonly what: string;
  readonly why: string;
}

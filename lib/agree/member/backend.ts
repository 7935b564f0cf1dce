/** The interface between a node and its source of agreement: its own etcd member (member.ts) or an existing cluster (external.ts). */
import type { AgreementView } from "../../core/interface/status.ts";
import type { EtcdClient } from "../client/client.ts";
import type { AgreementPeer, Report } from "./report.ts";

/** The cluster, as the node knows it. */
export interface Nodes {
  /** The node's own id in hexadecimal. */
  ownId(): string;
  peers(): readonly AgreementPeer[];
  /** Whether every known node has answered or failed to, since this one started. */
  hasTriedAll(): boolean;
  /** The ids of nodes that have left, were forgotten or were replaced. */
  goneIds(): ReadonlySet<string>;
  /** Also knows the node itself, and nodes that are gone. */
  nameOf(id: string): string | undefined;
  publish(report: Omit<Report, "prefixes">): void;
}

export interface AgreementBackend {
  /** The same for the life of the node. Its calls fail while there is no member to answer them. */
  readonly client: EtcdClient;
  /** When `--agree-cert` or one of its issuers expires. */
  readonly certificateUntilMs?: number | undefined;
  /** Does one round of work, and resolves with the time until the next. Rounds do not overlap. */
  step(nodes: Nodes): Promise<number>;
  view(nodes: Nodes): AgreementView;
  /** The names of the nodes that keep their agreed keys elsewhere. */
  rivals(nodes: Nodes): readonly string[];
  /** Call after the last round. */
  close(): Promise<void>;
}

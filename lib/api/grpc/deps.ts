/** What the gRPC services need from a node, and the interface of their lazily loaded part. */
import type { Access } from "../http/access.ts";
import type { Http2Request, Http2Response } from "../../net/listener/http2/messages.ts";
import type { Meter } from "../../net/listener/meter.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { Log } from "../../core/ports.ts";
import type { CommandRunner } from "../commands/runner.ts";

export interface GrpcDeps {
  /** The schema of `clusterpb.ClusterNode`. Defaults to "concord". */
  readonly clusterpb?: "concord" | "gokv" | undefined;
  readonly kv: Kv;
  readonly commands: CommandRunner;
  /** Undefined disables access control. */
  readonly access: Access | undefined;
  /** Calls wait until the node has contacted its peers. */
  readonly gate: { readonly isOpen: boolean; readonly opened: Promise<void> };
  readonly meter: Meter;
  readonly log: Log;
  /** Why the node is not ready for clients; undefined when it is. */
  readonly notReady: () => string | undefined;
  readonly valueBytesMax: number;
  /** Aborted when the node begins to stop. */
  readonly stopping: AbortSignal;
}

export interface Calls {
  has(path: string): boolean;
  /** `has(path)` must be true. */
  handle(path: string, incoming: Http2Request, outgoing: Http2Response): void;
}

/** What gRPC needs of a node, and what of it is loaded by the first call. */
import type { Access } from "../http/access.ts";
import type { Http2Request, Http2Response } from "../../net/listener/http2/messages.ts";
import type { Meter } from "../../net/listener/meter.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { Log } from "../../core/ports.ts";
import type { CommandRunner } from "../commands/runner.ts";

export interface GrpcDeps {
  readonly kv: Kv;
  readonly commands: CommandRunner;
  /** Undefined lets everybody in. */
  readonly access: Access | undefined;
  /** Clients wait here until the node has met its peers. */
  readonly gate: { readonly isOpen: boolean; readonly opened: Promise<void> };
  readonly meter: Meter;
  readonly log: Log;
  /** Why no client should be sent here; undefined when the node is ready. */
  readonly notReady: () => string | undefined;
  readonly valueBytesMax: number;
  /** Aborted when the node begins to stop. */
  readonly stopping: AbortSignal;
}

export interface Calls {
  has(path: string): boolean;
  /** `path` is one that there is. */
  answer(path: string, incoming: Http2Request, outgoing: Http2Response): void;
}

/** What the connections of one Redis server share. */
import type { Socket } from "node:net";
import type { Requester, RequestState } from "../../core/interface/requester.ts";
import type { Log } from "../../core/ports.ts";
import type { CommandContext } from "../commands/command.ts";
import type { ClientMemory } from "./client-memory.ts";
import type { ConnectionAccess } from "./login.ts";
import type { ReaderLimits } from "./reader.ts";
import type { NodeInfo } from "./session-types.ts";

/** Commands since startup. A failed command is counted under its kind and also in `refused`. */
export interface CommandCounts {
  read: number;
  write: number;
  /** Session commands and unknown commands. */
  other: number;
  refused: number;
}

export interface ConnectionDeps {
  readonly counts: CommandCounts;
  readonly store: CommandContext;
  /** Undefined disables access control. */
  readonly access: ConnectionAccess | undefined;
  /** Commands wait until the node has contacted its peers. */
  readonly gate: { readonly isOpen: boolean; readonly opened: Promise<void> };
  readonly about: NodeInfo;
  readonly log: Log;
  readonly limits: ReaderLimits;
  readonly memory: ClientMemory;
  readonly clientOf: (socket: Socket, state: RequestState) => Requester;
}

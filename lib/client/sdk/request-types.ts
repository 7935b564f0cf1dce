/** One request to a node and its reply, whether it travels alone or with others. */
import type { Turn } from "./queue.ts";

export interface NodeRequest {
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  /** Includes the query string. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array<ArrayBuffer> | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The expected statuses. Any other status is thrown as an error. */
  readonly accepted: readonly number[];
  /** Default: by the method. */
  readonly onlyReads?: boolean;
  /** The node may hold the request for this long. It then takes no place among the requests in flight. */
  readonly waitsMs?: number;
  readonly turn?: Turn | undefined;
}

export interface Reply {
  readonly node: string;
  readonly status: number;
  /** Header names must be in lower case. */
  readonly headers: Pick<Headers, "get">;
  readonly bytes: Uint8Array<ArrayBuffer>;
}

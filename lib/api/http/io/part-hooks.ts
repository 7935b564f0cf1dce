/** What POST /v1/each needs from the app, because its parts pass through no middleware. */
import type { HttpError } from "../../../net/http/errors.ts";
import type { HttpContext } from "./context.ts";

export interface EndedPart {
  /** Its name in the route table. */
  readonly operation: string;
  readonly key: string;
  readonly status: number;
  readonly seconds: number;
  readonly error: HttpError | undefined;
}

export interface PartHooks {
  /** Undefined if the client may write. */
  writeDenial(c: HttpContext): HttpError | undefined;
  /** Logs an error that is not meant for the client, and returns one that is. */
  explain(error: unknown): HttpError;
  /** For the metrics and the log of refusals. */
  onEnd(part: EndedPart): void;
}

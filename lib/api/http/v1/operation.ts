/**
 * One operation of the API under /v1: what it takes, as schemas, and what it does. The schemas are what a request is checked against and what
 * the OpenAPI document is made of (openapi.ts), so that the two cannot say different things. At which path it is, and who may call it, says the
 * table of routes (../routes.ts).
 *
 * What an operation does not know in a query is refused: a mistyped `ttl` would otherwise be a value that stays for ever.
 */
import * as v from "valibot";
import type { Kv, SeparateWrites } from "../../../core/interface/kv.ts";
import type { Policies } from "../../../core/policy/names.ts";
import type { Answer } from "../exchange/answer.ts";
import type { Bodies } from "../exchange/body.ts";
import type { Call, Handler } from "../exchange/call.ts";
import { ApiError } from "../exchange/problem.ts";
import type { NodeEvents } from "./node-events.ts";

export interface OperationDeps {
  readonly kv: Kv & SeparateWrites;
  readonly bodies: Bodies;
  /** Which keys have which merge policy. */
  readonly policies: Policies;
  readonly events: NodeEvents;
  /** The status of every node, each with the history of the last hour if that is wanted. */
  readonly cluster: (withHistory: boolean) => Promise<object>;
  readonly members: MemberDesk;
  /** Aborted when the node begins to stop: whoever watches is let go, or the stop would wait for them. */
  readonly stopping: AbortSignal;
}

/** The list of members, and what changes it. What cannot be done throws or rejects with ConcordError. */
export interface MemberDesk {
  list(): object;
  /** Without a name: this node. False while it is still about to. */
  leave(name: string | undefined): Promise<boolean>;
  forget(name: string): void;
}

export type Fields = Readonly<Record<string, v.GenericSchema<unknown, unknown>>>;
type Output<T extends Fields> = { readonly [K in keyof T]: v.InferOutput<T[K]> };

/** A request whose query and headers are what the schemas make of them. */
export interface Checked<Q extends Fields, H extends Fields> extends Omit<Call, "query"> {
  readonly query: Output<Q>;
  readonly headers: Output<H>;
}

/** One answer, for the document: what it is, which headers it has, and its body. */
export interface AnswerAbout {
  readonly description: string;
  readonly headers?: Fields;
  /** Media type → schema; undefined for bytes of any kind. */
  readonly content?: Readonly<Record<string, v.GenericSchema | undefined>>;
}

export interface OperationOptions<Q extends Fields, H extends Fields> {
  readonly summary: string;
  readonly description?: string;
  readonly query: Q;
  /** Names in lower case, as Node gives them. */
  readonly headers: H;
  readonly body?: AnswerAbout["content"];
  /** It does something without one as well. */
  readonly isBodyOptional?: boolean;
  readonly answers: Readonly<Record<number, AnswerAbout>>;
  /** The problems that are its own; those that every operation may answer with need no mention. */
  readonly problems: readonly number[];
  /** What to type. */
  readonly example: string;
  /** Throws ApiError. */
  handle(request: Checked<Q, H>): Answer | Promise<Answer>;
}

export interface Operation extends Omit<OperationOptions<Fields, Fields>, "handle"> {
  /** Throws ApiError. */
  readonly handle: Handler;
}

export function createOperation<const Q extends Fields, const H extends Fields>(options: OperationOptions<Q, H>): Operation {
  const querySchema = v.strictObject(options.query);
  const headersSchema = v.object(options.headers);
  return {
    ...options,
    handle({ context, incoming, outgoing, key, query, mount }) {
      const parsedQuery = parse(querySchema, Object.fromEntries(query), (name) => queryField(name, options.query));
      const parsedHeaders = parse(headersSchema, incoming.headers, (name) => ({ field: name }));
      return options.handle({ context, incoming, outgoing, key, mount, query: parsedQuery, headers: parsedHeaders });
    },
  };
}

/** The place of a fault in the words of the client, and a better hint than the usual one where there is one. */
interface Place {
  readonly field: string;
  readonly hint?: string;
}

function queryField(name: string, known: Fields): Place {
  if (Object.hasOwn(known, name)) return { field: name };
  const names = Object.keys(known);
  return { field: name, hint: names.length === 0 ? "This route takes no query parameters." : `This route takes ${names.join(", ")}.` };
}

/** Throws ApiError. */
export function parse<T extends v.GenericSchema<unknown, unknown>>(
  schema: T,
  input: unknown,
  placeOf: (path: string) => Place,
): v.InferOutput<T> {
  const result = v.safeParse(schema, input, { abortEarly: true });
  if (result.success) return result.output;
  const [issue] = result.issues;
  const path = v.getDotPath(issue) ?? "";
  const place = placeOf(path);
  const name = JSON.stringify(place.field);
  throw new ApiError("invalid", detailOf(name, issue), place);
}

function detailOf(name: string, { type, expected, message }: v.BaseIssue<unknown>): string {
  if (type !== "strict_object") return `${name}: ${message}`;
  return expected === "never" ? `${name} is not known here` : `${name} is missing`;
}

/**
 * GET /openapi.json: the OpenAPI 3.1 document, generated on first use from the schemas that validate requests.
 *
 * The usual generator libraries bring their own lenient URL decoding, which is unsafe for keys (see net/http/url.ts).
 */
import { toJsonSchema, type JsonSchema } from "@valibot/to-json-schema";
import type { GenericSchema } from "valibot";
import * as v from "valibot";
import { PROBLEM_KINDS } from "../../../../net/http/errors.ts";
import type { ResponseSpec, Fields } from "../operation.ts";
import type { Description } from "./base-routes.ts";

export interface Parameter {
  readonly name: string;
  readonly in: "path" | "query" | "header";
  readonly required: boolean;
  readonly description?: string | undefined;
  readonly schema: JsonSchema;
}

export interface DocumentedResponse {
  readonly description: string;
  readonly headers?: Readonly<Record<string, { readonly description?: string | undefined; readonly schema: JsonSchema }>>;
  readonly content?: Readonly<Record<string, { readonly schema: JsonSchema | { readonly $ref: string } }>>;
}

/** The parts of a route table row that the document needs. */
export interface DescribedRoute {
  readonly method: string;
  readonly path: string;
  /** Who may call it. */
  readonly who: string;
  readonly operation: Description;
  /** The field name in error responses. Undefined for RFC 9457 problem documents. */
  readonly errorField?: "error" | "message" | undefined;
}

export interface DocumentedRoute {
  readonly operationId: string;
  readonly summary: string;
  readonly description: string | undefined;
  readonly parameters: readonly Parameter[];
  readonly requestBody: { readonly required: boolean; readonly content: DocumentedResponse["content"] } | undefined;
  readonly responses: Readonly<Record<string, DocumentedResponse>>;
  readonly security: readonly Readonly<Record<string, readonly string[]>>[];
  readonly "x-example": string;
}

export interface OpenApi {
  readonly openapi: "3.1.0";
  readonly info: {
    readonly title: string;
    readonly version: string;
    readonly summary: string;
    readonly description: string;
    readonly license: object;
  };
  readonly servers: readonly { readonly url: string }[];
  readonly paths: Readonly<Record<string, Readonly<Record<string, DocumentedRoute>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, JsonSchema>>; readonly securitySchemes: object };
}

const DESCRIPTION = [
  "A replicated key-value store: any node accepts reads and writes, and nodes repair their differences. Errors under /v1 are RFC 9457 problem documents.",
  "An acknowledged write is synced to disk. In the default mode and on a ring, one node checks ETags and conditions, so two nodes may both",
  "accept concurrent writes, and the key then has siblings. With voters, and for agreed keys, conditions hold for the whole cluster.",
  "A key appears in the path as it is, including its slashes; other special characters are percent-encoded once, as UTF-8.",
  "The same keys are available over gRPC (with server reflection) and the Redis protocol.",
].join(" ");

const TOKEN = {
  type: "http",
  scheme: "bearer",
  description: "A token from the node's token file, with the role ro (read-only) or rw. A node without a token file needs none.",
} as const;

const problem = v.object({
  type: v.pipe(v.string(), v.description("Where this kind of problem is explained.")),
  title: v.pipe(v.string(), v.description("The kind of problem.")),
  status: v.number(),
  detail: v.pipe(v.string(), v.description("What went wrong in this request.")),
  hint: v.pipe(v.string(), v.description("What to do about it.")),
  stored: v.optional(v.pipe(v.number(), v.description("How many of the request's writes are stored although it failed."))),
  field: v.optional(v.pipe(v.string(), v.description("The query parameter, header or place in the body that is at fault."))),
});

/** Without `needsToken` the token is documented as optional, because another node may require one. */
export function describeApi(routes: readonly DescribedRoute[], version: string, needsToken: boolean): OpenApi {
  const paths: Record<string, Record<string, DocumentedRoute>> = {};
  for (const route of routes) (paths[route.path] ??= {})[route.method.toLowerCase()] = describeRoute(route, needsToken);
  return {
    openapi: "3.1.0",
    info: {
      title: "Concord",
      version,
      summary: "A replicated key-value store",
      description: DESCRIPTION,
      license: { name: "MIT", identifier: "MIT" },
    },
    servers: [{ url: "/" }],
    paths,
    components: { schemas: { Problem: schemaOf(problem) }, securitySchemes: { token: TOKEN } },
  };
}

function describeRoute({ method, path, who, operation, errorField }: DescribedRoute, needsToken: boolean): DocumentedRoute {
  const token = { token: [who === "reader" || who === "peer or reader" ? "ro" : "rw"] };
  const key: Parameter[] = path.includes("{key}")
    ? [
        {
          name: "key",
          in: "path",
          required: true,
          description: "1 to 1,024 bytes of UTF-8; slashes need no escaping.",
          schema: { type: "string" },
        },
      ]
    : [];
  return {
    operationId: `${method.toLowerCase()}${path.replace(/^\/v1|[{}]/g, "").replace(/[/.](\w)/g, (_, letter: string) => letter.toUpperCase())}`,
    summary: operation.summary,
    description: operation.description,
    parameters: [...key, ...parametersOf(operation.query, "query"), ...parametersOf(operation.headers, "header")],
    requestBody:
      operation.body === undefined ? undefined : { required: operation.isBodyOptional !== true, content: contentOf(operation.body) },
    responses: {
      ...Object.fromEntries(Object.entries(operation.responses).map(([status, about]) => [status, responseOf(about)])),
      ...problemsOf(operation, errorField),
    },
    security: who === "anybody" ? [] : needsToken ? [token] : [{}, token],
    "x-example": operation.example,
  };
}

function parametersOf(fields: Fields, place: "query" | "header"): Parameter[] {
  return Object.entries(fields)
    .filter(([name]) => name !== "content-type")
    .map(([name, field]) => {
      const { description, ...schema } = schemaOf(field);
      return { name, in: place, required: field.type !== "optional", description, schema };
    });
}

function responseOf({ description, headers, content }: ResponseSpec): DocumentedResponse {
  const described = Object.entries(headers ?? {}).map(([name, field]) => {
    const { description: what, ...schema } = schemaOf(field);
    return [name, { description: what, schema }] as const;
  });
  return {
    description,
    ...(described.length === 0 ? {} : { headers: Object.fromEntries(described) }),
    ...(content === undefined ? {} : { content: contentOf(content) ?? {} }),
  };
}

function contentOf(content: NonNullable<ResponseSpec["content"]>): DocumentedResponse["content"] {
  return Object.fromEntries(
    Object.entries(content).map(([type, schema]) => [type, { schema: schema === undefined ? {} : schemaOf(schema) }]),
  );
}

function problemsOf(operation: Description, errorField: DescribedRoute["errorField"]): Record<string, DocumentedResponse> {
  const content: DocumentedResponse["content"] =
    errorField === undefined
      ? { "application/problem+json": { schema: { $ref: "#/components/schemas/Problem" } } }
      : { "application/json": { schema: schemaOf(v.object({ [errorField]: v.string() })) } };
  const own = operation.errorStatuses.map((status) => [String(status), { description: titlesOf(status), content }]);
  return { ...(Object.fromEntries(own) as Record<string, DocumentedResponse>), default: { description: "Any other problem.", content } };
}

function titlesOf(status: number): string {
  const titles = Object.values(PROBLEM_KINDS).filter(
    (kind) => kind.status === status && kind.title !== PROBLEM_KINDS["no-such-route"].title,
  );
  return `${titles.map(({ title }) => title).join("; or: ")}.`;
}

/** Describes the input, before any transformation. */
function schemaOf(schema: GenericSchema<unknown, unknown>): JsonSchema {
  const { $schema: _, ...rest } = toJsonSchema(schema, {
    typeMode: "input",
    errorMode: "ignore",
    target: "draft-2020-12",
  });
  return rest;
}

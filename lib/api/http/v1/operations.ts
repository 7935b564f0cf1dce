/** All /v1 operations, by the names that the route table uses, and the OpenAPI document built from both. */
import type { Handler } from "../io/context.ts";
import { json, respond } from "../io/response.ts";
import { createBatch } from "./batch.ts";
import { createChanges } from "./changes/route.ts";
import { createClusterView } from "./cluster.ts";
import { createForget, createLeave, createMayStop, createMemberList, createPreview, createSynced } from "./membership.ts";
import { createConflicts } from "./conflicts.ts";
import { createCount } from "./count.ts";
import { DOCS_HEADERS, renderDocs } from "./openapi/docs.ts";
import { createEvents } from "./events.ts";
import { createEach } from "./bulk/each.ts";
import { createExport } from "./bulk/export.ts";
import { createImport } from "./bulk/import.ts";
import { createIncrement } from "./increment.ts";
import { createLocks } from "./locks.ts";
import { createList } from "./list.ts";
import { describeApi, type DescribedRoute, type OpenApi } from "./openapi/openapi.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import { BASE_ROUTES } from "./openapi/base-routes.ts";
import { createHandOver } from "./handover.ts";
import { createRead } from "./read.ts";
import { createReadMany } from "./bulk/read-many.ts";
import { createRemoveMany } from "./bulk/remove-many.ts";
import { createRingOperations } from "./ring.ts";
import { createChangeMembers, createReadMembers } from "./types/collections.ts";
import { createWatch } from "./watch.ts";
import { createWhy } from "./why.ts";
import { createWrites } from "./write.ts";

export type OperationName = keyof ReturnType<typeof createKeyAndClusterOperations> | "document" | "docs";

export type Operations = Readonly<Record<OperationName, Operation>>;

/** The parts of a route table row that the document needs. */
export interface TableRow extends Omit<DescribedRoute, "operation"> {
  readonly operation?: OperationName;
}

export interface DocumentDeps {
  readonly routes: readonly TableRow[];
  /** Concord's version. */
  readonly version: string;
  /** Clients must send a token. */
  readonly needsToken: boolean;
}

function createKeyAndClusterOperations(deps: OperationDeps) {
  const onOneKey = { read: createRead(deps), ...createWrites(deps), increment: createIncrement(deps) };
  return {
    ...onOneKey,
    each: createEach(deps, onOneKey),
    readMembers: createReadMembers(deps),
    changeMembers: createChangeMembers(deps),
    list: createList(deps),
    count: createCount(deps),
    removeMany: createRemoveMany(deps),
    readMany: createReadMany(deps),
    batch: createBatch(deps),
    export: createExport(deps),
    import: createImport(deps),
    conflicts: createConflicts(deps),
    why: createWhy(deps),
    ...createLocks(deps),
    watch: createWatch(deps),
    changes: createChanges(deps),
    events: createEvents(deps),
    cluster: createClusterView(deps),
    members: createMemberList(deps),
    mayStop: createMayStop(deps),
    synced: createSynced(deps),
    leave: createLeave(deps),
    forget: createForget(deps),
    preview: createPreview(deps),
    handOver: createHandOver(deps),
    ...createRingOperations(deps),
  };
}

export function createOperations(deps: OperationDeps, { routes, version, needsToken }: DocumentDeps): Operations {
  let described: OpenApi | undefined;
  const document = (): OpenApi => {
    return (described ??= describeApi(describeRoutes(routes, operations), version, needsToken));
  };
  const operations: Operations = {
    ...createKeyAndClusterOperations(deps),
    document: createPage("This API as an OpenAPI document", "application/json", "/openapi.json", (c) =>
      json(c, { ...document(), servers: [{ url: c.env.mount?.path || "/" }] }),
    ),
    docs: createPage("This API as a web page", "text/html", "/docs", (c) => respond(c, renderDocs(document()), 200, DOCS_HEADERS)),
  };
  return operations;
}

/** The /v1 routes first, then the other client routes. */
function describeRoutes(routes: readonly TableRow[], operations: Operations): readonly DescribedRoute[] {
  const v1Routes = routes.flatMap(({ operation, ...route }) =>
    operation === undefined ? [] : [{ ...route, operation: operations[operation] }],
  );
  const others = Object.entries(BASE_ROUTES).flatMap(([name, operation]) => {
    const route = routes.find(({ method, path }) => name === `${method} ${path}`);
    return route === undefined ? [] : [{ ...route, operation, errorField: route.errorField ?? ("error" as const) }];
  });
  return [...v1Routes, ...others];
}

function createPage(summary: string, type: string, path: string, handle: Handler): Operation {
  return createOperation({
    summary,
    query: {},
    headers: {},
    responses: { 200: { description: "The document.", content: { [type]: undefined } } },
    errorStatuses: [],
    example: `curl localhost:8001${path}`,
    handle,
  });
}

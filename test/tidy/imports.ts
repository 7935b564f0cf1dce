/**
 * The import rules. The layer table defines the architecture: core depends on nothing, and only the composition roots (server, sim, cmd)
 * combine many layers. Type-only imports count as dependencies too.
 */
import { isBuiltin } from "node:module";
import { importsOf, type Finding, type Import, type Source } from "./source.ts";

interface Layer {
  /** Layers, or single files of a layer, that this one may import, besides itself. */
  readonly from: readonly string[];
  /** Additional layers from which only types may be imported. */
  readonly typesFrom?: readonly string[];
  /** Whether the layer may import Node's built-in modules, or the allowed modules for each file. */
  readonly node: boolean | Readonly<Record<string, readonly string[]>>;
}

const PURE = ["core", "cluster/repair", "cluster/membership", "cluster/primary", "cluster/replica", "cluster/ring", "cluster/node"];

/** A layer is a folder or file of lib/, or cmd. A file belongs to the layer with the longest matching name. */
const layers: Readonly<Record<string, Layer>> = {
  core: {
    from: [],
    node: {
      "lib/core/collections/ids.ts": ["node:crypto"],
      "lib/core/data/digest.ts": ["node:crypto"],
      "lib/core/rows/row-table.ts": ["node:crypto"],
      "lib/core/wire/frame.ts": ["node:zlib"],
    },
  },
  "cluster/repair": { from: ["core"], node: false },
  "cluster/membership": { from: ["core"], node: false },
  "cluster/primary": { from: ["core", "cluster/repair", "cluster/membership"], node: false },
  "cluster/replica": { from: ["core", "cluster/repair", "cluster/membership", "cluster/primary"], node: false },
  "cluster/ring": { from: ["core", "cluster/repair", "cluster/membership", "cluster/replica"], node: false },
  "cluster/node": { from: ["core", "cluster/replica"], typesFrom: ["cluster/primary"], node: false },
  "cluster/config": { from: ["core"], typesFrom: ["cluster/replica"], node: true },
  agree: { from: ["core", "runtime", "net/auth", "lib/storage/fsync.ts", "lib/storage/atomic-file.ts"], node: true },
  storage: { from: ["core"], node: true },
  runtime: { from: ["core"], node: true },
  "net/auth": { from: ["core", "lib/storage/atomic-file.ts"], node: true },
  "net/transport": { from: ["core", "net/auth"], node: true },
  "net/listener": { from: ["core", "net/auth", "api/http"], node: true },
  "net/mqtt": {
    from: ["core", "net/auth", "lib/api/http/peer/frame-budget.ts", "lib/runtime/install-command.ts", "lib/storage/atomic-file.ts"],
    node: true,
  },
  "api/http": { from: ["core", "api/commands", "net/auth", "net/listener"], node: true },
  "api/commands": { from: ["core", "lib/runtime/install-command.ts"], node: true },
  "api/redis": { from: ["core", "api/commands", "lib/net/auth/loopback.ts"], node: true },
  "api/grpc": { from: ["core", "api/http", "api/commands", "net/listener"], node: true },
  // Also runs in browsers, except for client.ts and its imports (test/client/sdk/graph.test.ts).
  "client/sdk": {
    from: [
      "lib/net/auth/tls-reason.ts",
      "lib/core/errors.ts",
      "lib/core/json/json.ts",
      "lib/core/json/text.ts",
      "lib/core/partitions/hash-slot.ts",
    ],
    typesFrom: ["core"],
    node: { "lib/client/sdk/http.ts": ["node:http", "node:https"] },
  },
  "client/adapters": { from: ["client/sdk"], node: false },
  // Text in, text out.
  "client/formats": {
    from: ["lib/core/json/json.ts", "lib/core/json/json-parts.ts"],
    node: {
      "lib/client/formats/encoding.ts": ["node:buffer"],
      "lib/client/formats/other-stores.ts": ["node:buffer"],
      "lib/client/formats/native-format.ts": ["node:crypto"],
      "lib/client/formats/values.ts": ["node:buffer"],
    },
  },
  // Runs only in browsers, and uses only the node's HTTP API.
  web: { from: ["lib/client/sdk/json-text.ts", "lib/client/sdk/watch.ts"], node: false },
  server: {
    from: [
      ...[...PURE, "cluster/config", "storage", "runtime", "client/sdk", "agree"],
      ...["net/auth", "net/transport", "net/listener", "net/mqtt", "api/http", "api/commands", "api/redis", "api/grpc"],
    ],
    node: true,
  },
  sim: { from: ["core", "cluster/replica", "cluster/ring", "cluster/node", "cluster/config"], typesFrom: PURE, node: false },
  index: {
    from: [...PURE, "cluster/config", "storage", "runtime", "net/transport", "net/listener", "api/http", "client/sdk", "server"],
    node: false,
  },
  cmd: {
    from: [
      ...["server", "api/http", "net/listener", "net/auth", "client/sdk", "client/formats", "cluster/config", "sim"],
      ...["lib/core/errors.ts", "lib/core/policy/names.ts", "lib/core/json/json.ts", "lib/core/json/text.ts"],
      ...["lib/api/commands/cli-syntax.ts", "lib/api/redis/remote-command.ts", "lib/runtime/install-command.ts", "lib/runtime/log.ts"],
      ...["lib/core/partitions/slots.ts", "lib/core/interface/ring-status.ts", "lib/core/interface/preview.ts"],
      ...["lib/core/data/reserved-keys.ts", "lib/core/collections/member-json.ts"],
      // Backup files are read and written on the machine that runs the command.
      ...["lib/storage/backup/backup-format.ts", "lib/storage/backup/restore.ts", "lib/storage/atomic-file.ts"],
      // Settings are checked against the data folder and the installed etcd before a node starts.
      ...["lib/storage/folder.ts", "lib/agree/member/folder.ts", "lib/agree/member/program.ts"],
      // The page and `concord doctor` share their findings.
      ...["lib/web/run/findings.ts", "lib/web/run/primary.ts", "lib/web/run/verdict.ts", "lib/web/status.ts", "lib/web/format.ts"],
      "lib/web/run/layout-findings.ts",
    ],
    node: true,
  },
};

/**
 * Where each library may be imported. A single file means that replacing the library changes only that file. A folder is for libraries that
 * shape all of its files (routes, commands). Unlisted libraries may not be imported by lib or cmd.
 */
export const libraries: Readonly<Record<string, string | readonly string[]>> = {
  "@hono/node-server": "lib/net/listener/adapter.ts",
  "@peculiar/x509": "lib/net/auth/certificates.ts",
  "@valibot/to-json-schema": "lib/api/http/v1/openapi/openapi.ts",
  citty: "cmd/",
  consola: "lib/runtime/log.ts",
  hono: "lib/api/http/",
  lmdb: "lib/storage/lmdb/lmdb.ts",
  "lua-redis-wasm": "lib/api/commands/scripting/worker.ts",
  luaparse: "lib/api/commands/scripting/source.ts",
  "node-cron": "lib/runtime/cron.ts",
  "object-hash": "lib/core/data/digest.ts",
  undici: ["lib/net/transport/", "lib/agree/client/endpoint.ts"],
  ws: ["lib/net/transport/stream.ts", "lib/net/listener/peer-streams.ts"],
  valibot: ["lib/api/http/v1/", "lib/server/forwarding/schemas.ts"],
  "@bufbuild/protobuf": "lib/api/grpc/",
  "@connectrpc/connect": "lib/api/grpc/",
  "@connectrpc/connect-node": "lib/api/grpc/server.ts",
  papaparse: "lib/client/formats/csv/rows.ts",
  "prom-client": "lib/runtime/metrics.ts",
};

/** Libraries that users install themselves for optional features. They are loaded on demand. */
export const optionalLibraries: Readonly<Record<string, string>> = {
  aedes: "lib/net/mqtt/packages.ts",
  mqtt: "lib/net/mqtt/packages.ts",
  redis: "cmd/commands/files/redis.ts",
};

/** Libraries that are bundled into the web page, so users do not install them. */
export const pageLibraries: Readonly<Record<string, string>> = { preact: "lib/web/" };

/** Finds imports in lib and cmd that the tables do not allow. */
export function checkImports(sources: readonly Source[]): Finding[] {
  return sources.flatMap((source) => {
    const name = layerOf(source.path);
    const layer = name === undefined ? undefined : layers[name];
    if (name === undefined || layer === undefined) {
      return [{ path: source.path, message: `belongs to no layer: add it to the layer table in test/tidy/imports.ts` }];
    }
    return importsOf(source).flatMap((imported) => {
      const message = violationOf(source.path, name, layer, imported);
      return message === undefined ? [] : [{ path: source.path, line: imported.line, message }];
    });
  });
}

/** Entry points: the package exports, the web page and the command line. */
const roots: readonly string[] = [
  "lib/index.ts",
  "lib/client/sdk/connect.ts",
  "lib/client/adapters/keyv.ts",
  "lib/client/adapters/unstorage.ts",
  "lib/web/main.tsx",
  "cmd/bin.ts",
];

/**
 * Finds files in lib that are not reachable from an entry point, an example or a test. A file's own test does not count, because code that
 * only its test calls is still dead.
 */
export function checkDeadFiles(sources: readonly Source[]): Finding[] {
  const edges = new Map(sources.map((source) => [source.path, pathsImportedBy(source)]));
  const alive = [...edges.keys()].filter((path) => roots.includes(path) || path.startsWith("examples/") || path.endsWith(".test.ts"));
  return (
    [...edges.keys()]
      // The compiler loads declaration files without an import.
      .filter((path) => path.startsWith("lib/") && !path.endsWith(".d.ts") && !isReachable(alive, path, edges))
      .map((path) => ({ path, message: "is imported only by its own test, or not at all: use it or remove it" }))
  );
}

function violationOf(path: string, name: string, layer: Layer, imported: Import): string | undefined {
  if (imported.path !== undefined) return fileViolation(name, layer, imported.path, imported.typeOnly);
  if (isBuiltin(imported.specifier)) return builtinViolation(path, name, layer, imported.specifier);
  const library = imported.specifier.split("/", imported.specifier.startsWith("@") ? 2 : 1).join("/");
  const owner = libraries[library] ?? optionalLibraries[library] ?? pageLibraries[library];
  if (owner === undefined)
    return `imports ${library}, which is not in the library table: add it to test/tidy/imports.ts, or remove the import`;
  const owners = [owner].flat();
  const isOwner = owners.some((place) => (place.endsWith("/") ? path.startsWith(place) : path === place));
  return isOwner ? undefined : `imports ${library}, which only ${owners.join(" and ")} may import`;
}

function fileViolation(name: string, layer: Layer, target: string, typeOnly: boolean): string | undefined {
  const other = layerOf(target);
  if (other === name) return undefined;
  const allowed = typeOnly ? [...layer.from, ...(layer.typesFrom ?? [])] : layer.from;
  if (allowed.includes(target) || (other !== undefined && allowed.includes(other))) return undefined;
  const list = [name === "cmd" ? "itself" : `${name} itself`, ...allowed].join(", ");
  return `${name} may not import ${target}: it may import ${list}`;
}

function builtinViolation(path: string, name: string, layer: Layer, specifier: string): string | undefined {
  if (layer.node === true) return undefined;
  if (layer.node !== false && layer.node[path]?.includes(specifier) === true) return undefined;
  return `imports ${specifier}: ${name} may do I/O only through the ports of lib/core/ports.ts`;
}

function layerOf(path: string): string | undefined {
  if (path.startsWith("cmd/")) return "cmd";
  const matching = Object.keys(layers).filter((name) => path.startsWith(`lib/${name}/`) || path === `lib/${name}.ts`);
  return matching.sort((a, b) => b.length - a.length)[0];
}

function pathsImportedBy(source: Source): string[] {
  return importsOf(source).flatMap(({ path, specifier }) => path ?? (specifier === "concord" ? ["lib/index.ts"] : []));
}

function isReachable(starts: readonly string[], target: string, edges: ReadonlyMap<string, readonly string[]>): boolean {
  const isOwnTest = ownTestsOf(target);
  const seen = new Set(starts.filter((root) => !isOwnTest(root)));
  for (const path of seen) {
    if (path === target) return true;
    for (const next of edges.get(path) ?? []) if (!seen.has(next) && !isOwnTest(next)) seen.add(next);
  }
  return false;
}

/** A file's own tests mirror its path, with an optional suffix: test/core/data/dot.test.ts for lib/core/data/dot.ts. */
function ownTestsOf(path: string): (test: string) => boolean {
  const stem = path.replace(/^lib\//, "test/").replace(/\.ts$/, "");
  return (test) => test.startsWith(stem) && ".-".includes(test[stem.length]!);
}

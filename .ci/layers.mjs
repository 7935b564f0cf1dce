/**
 * The architecture, as a configuration of the linter: `oxlint -c .ci/layers.mjs lib cmd`. Core needs only the size of the memory, and only the composition
 * roots (server, sim, cmd) combine many layers. Type-only imports count as dependencies too.
 *
 * `no-restricted-imports` matches an import as it is written, so each file gets its own list of relative paths. That needs a script, which
 * .oxlintrc.json cannot extend. A JavaScript plugin would crash the linter on machines with little memory.
 */
import assert from "node:assert";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, relative } from "node:path/posix";

const PURE = [
  "core",
  ...["repair", "push", "membership", "expiry", "primary", "replica", "ring", "node", "kv"].map((name) => `cluster/${name}`),
];

/** All protocols share the event loop and the memory through these. */
const PACING = ["lib/runtime/turns.ts", "lib/runtime/fan-out.ts", "lib/runtime/memory.ts", "lib/runtime/body-budget.ts"];

/**
 * A layer is a folder or file of lib/, or cmd. Besides its own files it may import:
 * - `from`: these layers, or single files;
 * - `typesFrom`: only types from these layers;
 * - `node`: all of Node's built-in modules, or the listed ones in the listed files.
 */
const layers = {
  core: {
    from: ["lib/runtime/memory.ts"],
    node: {
      "lib/core/collections/groups/group-members.ts": ["node:crypto"],
      "lib/core/collections/ids.ts": ["node:crypto"],
      "lib/core/data/digest.ts": ["node:crypto"],
      "lib/core/data/reserved-keys.ts": ["node:buffer"],
      "lib/core/rows/row-table.ts": ["node:crypto"],
      "lib/core/wire/frame.ts": ["node:zlib"],
    },
  },
  "cluster/repair": { from: ["core"] },
  "cluster/push": { from: ["core", "cluster/repair"] },
  "cluster/membership": { from: ["core"] },
  "cluster/expiry": { from: ["core", "cluster/membership"] },
  "cluster/primary": { from: ["core", "cluster/repair", "cluster/push", "cluster/membership"] },
  "cluster/replica": { from: ["core", "cluster/repair", "cluster/push", "cluster/membership", "cluster/expiry", "cluster/primary"] },
  "cluster/ring": { from: ["core", "cluster/repair", "cluster/push", "cluster/membership", "cluster/replica"] },
  "cluster/node": { from: ["core", "cluster/replica"], typesFrom: ["cluster/primary"] },
  "cluster/kv": { from: ["core", "cluster/replica"], typesFrom: ["cluster/node"] },
  "cluster/maintenance": { from: ["core", "cluster/replica", "cluster/ring"], typesFrom: ["cluster/node", "cluster/kv"] },
  "cluster/config": { from: ["core"], typesFrom: ["cluster/replica"], node: true },
  agree: { from: ["core", "runtime", "net/auth", "lib/storage/fsync.ts", "lib/storage/atomic-file.ts"], node: true },
  storage: { from: ["core", "lib/runtime/memory.ts"], node: true },
  runtime: { from: ["core"], node: true },
  "net/auth": {
    from: ["core", "lib/runtime/text-file.ts", "lib/storage/atomic-file.ts", "lib/storage/fsync.ts", "lib/storage/make-folders.ts"],
    node: true,
  },
  "net/transport": { from: ["core", "net/auth"], node: true },
  "net/http": { from: ["core"] },
  "net/listener": { from: ["core", "net/auth", "net/http", ...PACING], node: true },
  "net/mqtt": {
    from: ["core", "net/auth", "lib/net/http/frame-budget.ts", "lib/runtime/install-command.ts", "lib/storage/atomic-file.ts"],
    node: true,
  },
  "api/http": { from: ["core", "api/commands", "net/auth", "net/http", "net/listener", "lib/runtime/suggest.ts", ...PACING], node: true },
  "api/commands": { from: ["core", "lib/runtime/install-command.ts", ...PACING], node: true },
  "api/redis": { from: ["core", "api/commands", "lib/net/auth/loopback.ts", ...PACING], typesFrom: ["net/listener"], node: true },
  "api/grpc": { from: ["core", "api/http", "api/commands", "net/http", "net/listener", ...PACING], node: true },
  // Also runs in browsers, except for client.ts and its imports (test/client/sdk/gate/graph.test.ts).
  "client/sdk": {
    from: [
      "lib/net/auth/tls-reason.ts",
      "lib/net/auth/proxy-reason.ts",
      "lib/core/bounded-map.ts",
      "lib/core/data/binary-keys.ts",
      "lib/core/durations.ts",
      "lib/core/json/json.ts",
      "lib/core/json/json-slices.ts",
      "lib/core/json/text.ts",
      "lib/core/partitions/hash-slot.ts",
      "lib/core/secrets.ts",
      "lib/runtime/unknown-options.ts",
    ],
    typesFrom: ["core"],
    node: { "lib/client/sdk/http.ts": ["node:http", "node:https"] },
  },
  "client/adapters": { from: ["client/sdk"] },
  // Also runs in browsers.
  "client/doctor": { from: ["lib/core/durations.ts", "lib/core/interface/voters.ts"], typesFrom: ["core"] },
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
  web: {
    from: [
      "client/doctor",
      "lib/core/durations.ts",
      "lib/core/json/json-slices.ts",
      ...["error", "node-request", "signals", "watch"].map((name) => `lib/client/sdk/${name}.ts`),
      ...["voters", "status", "problems", "node-report"].map((name) => `lib/core/interface/${name}.ts`),
    ],
  },
  server: {
    from: [
      ...[...PURE, "cluster/maintenance", "cluster/config", "storage", "runtime", "client/sdk", "agree"],
      ...["net/auth", "net/transport", "net/http", "net/listener", "net/mqtt"],
      ...["api/http", "api/commands", "api/redis", "api/grpc"],
    ],
    node: true,
  },
  sim: {
    from: ["core", "cluster/replica", "cluster/ring", "cluster/node", "cluster/kv", "cluster/maintenance", "cluster/config"],
    typesFrom: ["cluster/repair", "cluster/push", "cluster/membership", "cluster/primary"],
  },
  index: {
    from: [...PURE, "cluster/config", "storage", "runtime", "net/transport", "net/listener", "api/http", "client/sdk", "server"],
  },
  cmd: {
    from: [
      ...[
        "server",
        "api/http",
        "net/http",
        "net/listener",
        "net/auth",
        "client/sdk",
        "client/doctor",
        "client/formats",
        "cluster/config",
        "sim",
      ],
      ...["lib/core/errors.ts", "lib/core/system-errors.ts", "lib/core/policy/names.ts", "lib/core/json/json.ts", "lib/core/json/text.ts"],
      ...["lib/api/commands/cli-syntax.ts", "lib/api/redis/remote-command.ts", "lib/runtime/install-command.ts", "lib/runtime/log.ts"],
      ...["lib/runtime/log-queue.ts", "lib/runtime/gc-flags.ts", "lib/api/commands/key-patterns.ts"],
      ...["lib/core/collections/groups/json.ts", "lib/core/collections/groups/group-members.ts", "lib/core/collections/stream-records.ts"],
      ...["lib/core/partitions/slots.ts", "lib/core/interface/ring-status.ts", "lib/core/interface/preview.ts"],
      ...["lib/core/interface/status.ts", "lib/core/interface/voters.ts"],
      ...["lib/core/data/reserved-keys.ts", "lib/core/collections/member-json.ts"],
      ...["lib/core/data/binary-keys.ts", "lib/core/collections/stream-records.ts", "lib/core/json/json-parts.ts"],
      "lib/core/json/json-slices.ts",
      "lib/runtime/suggest.ts",
      "lib/runtime/text-file.ts",
      ...["lib/core/durations.ts", "lib/core/secrets.ts", "lib/core/data/layout.ts"],
      // Backup files are read and written on the machine that runs the command.
      ...[
        "lib/storage/backup/backup-format.ts",
        "lib/storage/backup/restore.ts",
        "lib/storage/backup/rescue.ts",
        "lib/storage/backup/contents.ts",
        "lib/storage/atomic-file.ts",
        "lib/storage/fsync.ts",
      ],
      // Settings are checked against the data folder and the installed etcd before a node starts.
      ...["lib/storage/folder.ts", "lib/agree/member/folder.ts", "lib/agree/member/program.ts"],
    ],
    node: true,
  },
};

/**
 * Where each library may be imported. A single file means that replacing the library changes only that file. A folder is for libraries that
 * shape all of its files (routes, commands). Unlisted libraries may not be imported by lib or cmd.
 */
const libraries = {
  "@hono/node-server": "lib/net/listener/adapter.ts",
  "@peculiar/x509": "lib/net/auth/certificates.ts",
  "reflect-metadata": "lib/net/auth/certificates.ts",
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
  valibot: ["lib/api/http/v1/", "lib/server/forwarding/schemas.ts", "lib/server/embedding/"],
  "@bufbuild/protobuf": "lib/api/grpc/",
  "@connectrpc/connect": "lib/api/grpc/",
  "@connectrpc/connect-node": "lib/api/grpc/server.ts",
  dotenv: "cmd/cli/env-file.ts",
  "@exodus/bytes": ["lib/client/formats/encoding.ts", "lib/runtime/text-file.ts"],
  papaparse: "lib/client/formats/csv/rows.ts",
  "prom-client": "lib/runtime/metrics.ts",
};

/** Libraries that users install themselves for optional features. They are loaded on demand. */
const optionalLibraries = {
  aedes: "lib/net/mqtt/packages.ts",
  mqtt: "lib/net/mqtt/packages.ts",
  redis: "cmd/commands/files/redis.ts",
};

/** Libraries that are bundled into the web page, so users do not install them. */
const pageLibraries = { preact: "lib/web/" };

const { dependencies } = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"));
assert.deepStrictEqual(Object.keys(dependencies).sort(), Object.keys(libraries).sort());

const files = ["cmd", "lib"]
  .flatMap((root) => readdirSync(root, { recursive: true }).map((name) => `${root}/${name.replaceAll("\\", "/")}`))
  .filter((path) => /\.tsx?$/.test(path));

function layerOf(path) {
  const name = Object.keys(layers).find((layer) =>
    [`${layer}/`, `lib/${layer}/`, `lib/${layer}.ts`].some((start) => path.startsWith(start)),
  );
  if (name === undefined) throw new Error(`${path} belongs to no layer: add it to .ci/layers.mjs`);
  return name;
}

const filesOf = new Map(Object.keys(layers).map((name) => [name, []]));
for (const path of files) filesOf.get(layerOf(path)).push(path);

/** The globs of a layer or file. They name each folder, because `../**` would also match `../../other-layer/`. */
function globsOf(place) {
  return [...new Set(filesOf.get(place)?.map((path) => (path === `lib/${place}.ts` ? path : `${dirname(path)}/*`)) ?? [place])];
}

function packagesOf(path) {
  const owned = Object.entries({ ...libraries, ...optionalLibraries, ...pageLibraries });
  return owned.filter(([, owners]) => [owners].flat().some((owner) => path.startsWith(owner))).map(([name]) => `{${name},${name}/**}`);
}

function overrideOf(path) {
  const name = layerOf(path);
  const { from, typesFrom = [], node = {} } = layers[name];
  const builtins = node === true ? ["node:*", "node:*/*"] : (node[path] ?? []);
  const spell = (target) => relative(dirname(path), target).replace(/^(?!\.)/, "./");
  const places = [name, ...from, ...typesFrom].flatMap(globsOf);
  const allowed = [...places.map(spell), ...builtins, ...packagesOf(path)];
  const patterns = [{ group: ["**", ...allowed.map((glob) => `!${glob}`)], message: `Not allowed in ${name}: see .ci/layers.mjs.` }];
  // These cannot be a second pattern, because a `!` in one pattern exempts an import from all patterns.
  const paths = typesFrom
    .flatMap((layer) => filesOf.get(layer))
    .filter((target) => !from.includes(target))
    .map((target) => ({ name: spell(target), allowTypeImports: true, message: `Only its types are allowed in ${name}.` }));
  return { files: [`**/${path}`], rules: { "no-restricted-imports": ["error", { paths, patterns }] } };
}

export default {
  plugins: ["typescript", "unicorn"],
  categories: { correctness: "off" },
  // These forbid the spellings that get past `no-restricted-imports`: `import("x").T`, `import { type T }` and `export {} from`.
  rules: {
    "typescript/consistent-type-imports": "error",
    "typescript/no-import-type-side-effects": "error",
    "unicorn/require-module-specifiers": "error",
  },
  overrides: files.map(overrideOf),
};

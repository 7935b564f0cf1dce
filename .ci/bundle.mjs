/**
 * The last step of `npm run build`: puts some libraries into the files of dist/ that use them. A library brings tests, types and what else it needs; what is used of it is a
 * fiftieth of that. Their licences are in dist/LICENSES.txt.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const root = fileURLToPath(new URL("..", import.meta.url));

/** Each with the files of its folder that only it imports. */
const entries = ["dist/lib/api/grpc/server.js", "dist/lib/runtime/metrics.js", "dist/lib/client/formats/csv/rows.js"];

/** Libraries in the older form ask for Node's modules in this way. */
const banner =
  'import { createRequire as createRequireForLibraries } from "node:module";\nconst require = createRequireForLibraries(import.meta.url);';

/** What is beside the folder of an entry is there already, and must not be there twice. */
const besideIsThere = {
  name: "beside",
  setup: ({ onResolve }) =>
    onResolve({ filter: /^\.\.\// }, ({ path, importer }) => (importer.includes("node_modules") ? undefined : { path, external: true })),
};

const inputs = new Set();
for (const entry of entries) {
  const { metafile, outputFiles } = await build({
    ...{ entryPoints: [join(root, entry)], bundle: true, write: false, metafile: true, absWorkingDir: root, plugins: [besideIsThere] },
    ...{
      platform: "node",
      format: "esm",
      target: "es2023",
      minify: true,
      legalComments: "none",
      logLevel: "error",
      banner: { js: banner },
    },
  });
  const used = Object.entries(Object.values(metafile.outputs)[0].inputs).filter(([, { bytesInOutput }]) => bytesInOutput > 0);
  for (const path of Object.keys(metafile.inputs)) if (path.startsWith("dist/")) rmSync(join(root, path));
  for (const [path] of used) inputs.add(path);
  writeFileSync(join(root, entry), outputFiles[0].text);
}
rmSync(join(root, "dist/lib/api/grpc/generated"), { recursive: true });
writeFileSync(join(root, "dist/LICENSES.txt"), licensesOf([...inputs].filter((path) => path.includes("node_modules/"))));

/** Of each library its licence, and what its files say of who wrote them. */
function licensesOf(paths) {
  const libraries = new Map();
  for (const path of paths) {
    const name = /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path);
    const notices = libraries.get(name[0]) ?? new Set();
    libraries.set(name[0], notices);
    const head = /^(?:\/\/.*\n)+/.exec(readFileSync(join(root, path), "utf8"))?.[0] ?? "";
    if (/copyright/i.test(head)) notices.add(head.replace(/^\/\/ ?/gm, ""));
  }
  const texts = [...libraries].sort().map(([folder, notices]) => {
    const { name, version, license } = JSON.parse(readFileSync(join(root, folder, "package.json"), "utf8"));
    const file = ["LICENSE", "LICENSE.md", "LICENSE.txt"].map((one) => join(root, folder, one)).find(existsSync);
    const text = file === undefined ? "" : readFileSync(file, "utf8");
    return [`${name} ${version}: ${license}`, ...notices, text].filter((part) => part !== "").join("\n\n");
  });
  // Some name it and leave the text away.
  const apache = readFileSync(join(root, "node_modules/typescript/LICENSE.txt"), "utf8");
  const title = "Parts of these libraries are in files of this folder.";
  return [title, ...texts, `The Apache License 2.0, where it is named above\n\n${apache}`].join(`\n\n${"=".repeat(80)}\n\n`);
}

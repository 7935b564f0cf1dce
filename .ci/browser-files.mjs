/** Builds the files that a node serves to browsers: the page, and the client with its types. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { generateDtsBundle } from "dts-bundle-generator";
import { buildSync } from "esbuild";

const CLIENT = "lib/client/sdk/connect.ts";
const { version, license } = JSON.parse(readFileSync("package.json", "utf8"));

export function buildBrowserFiles() {
  for (const folder of ["dist/client", "dist/page"]) mkdirSync(folder, { recursive: true });
  const title = `// Concord ${version} client, for browsers and any other runtime with fetch. License: ${license}.`;
  writeFileSync("dist/client/client.js", `${title}\n// @ts-self-types="./client.d.ts"\n${bundle(CLIENT)}\n`);
  const entry = { filePath: CLIENT, output: { noBanner: true, exportReferencedTypes: false } };
  const [types] = generateDtsBundle([entry], { preferredConfigPath: ".ci/tsconfig.commonjs.json" });
  writeFileSync("dist/client/client.d.ts", `${title}\n\n${types}`);
  writeFileSync("dist/page/index.html", page());
}

/** One self-contained file, so that the page works offline and under a strict Content-Security-Policy. */
function page() {
  // The classic JSX transform is 2 kB smaller than the automatic one.
  const jsx = { jsx: "transform", jsxFactory: "h", jsxFragment: "Fragment", inject: ["node_modules/preact/dist/preact.mjs"] };
  const preact = JSON.parse(readFileSync("node_modules/preact/package.json", "utf8"));
  const preactLicense = readFileSync("node_modules/preact/LICENSE", "utf8");
  return `<!doctype html>
<!-- Concord ${version}. Includes preact ${preact.version}. ${preactLicense.slice(preactLicense.indexOf("Copyright"))}-->
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>Concord</title><link rel="icon" href="data:,"><style>${bundle("lib/web/style.css")}</style></head>
<body><noscript>This page needs JavaScript. These do not: <a href="docs">docs</a>, <a href="status">status</a>.</noscript>
<script type="module">${bundle("lib/web/main.tsx", jsx)}</script></body></html>
`;
}

function bundle(entry, options = {}) {
  const common = { bundle: true, minify: true, write: false, format: "esm", target: "es2022", legalComments: "none", tsconfigRaw: "{}" };
  return buildSync({ ...common, entryPoints: [entry], ...options }).outputFiles[0].text.trim();
}

/** Builds the files that a node serves to browsers: the page, and the client with its types. */
import { readFileSync } from "node:fs";
import { buildSync } from "esbuild";
import { save } from "./bundle.mjs";

const { version, license } = JSON.parse(readFileSync("package.json", "utf8"));
const TITLE = `// Concord ${version} client, for browsers and any other runtime with fetch. License: ${license}.`;

export function buildBrowserFiles() {
  save("dist/client/client.js", `${TITLE}\n// @ts-self-types="./client.d.ts"\n${bundle("lib/client/sdk/connect.ts")}\n`);
  save("dist/page/index.html", page());
}

/** Joins the declarations that the compiler has written. */
export async function buildClientTypes() {
  const { generateDtsBundle } = await import("dts-bundle-generator");
  const entry = { filePath: "dist/lib/client/sdk/connect.d.ts", output: { noBanner: true, exportReferencedTypes: false } };
  save("dist/client/client.d.ts", `${TITLE}\n\n${generateDtsBundle([entry], { preferredConfigPath: ".ci/tsconfig.build.json" })[0]}`);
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

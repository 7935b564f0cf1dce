/**
 * Makes the page that a node shows in a browser: lib/web/main.tsx with all that it imports, and the styles, as one HTML file.
 *
 *   node .ci/page-file.mjs write FILE      as `npm run build` does for the package
 *   node .ci/page-file.mjs print           for a node that runs from the sources
 *
 * The page loads nothing else, so that it works offline and under a policy that names what may run. The libraries in it ask that their licences go with
 * them: all of them are MIT, so the text stands there once, with the names of the owners.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";

const root = fileURLToPath(new URL("..", import.meta.url));
const LIBRARIES = ["preact"];
const { version } = readJson("package.json");
/** Elements as calls of `h`: shorter than those of the automatic way, by 2 kB in all. */
const elements = {
  jsx: "transform",
  jsxFactory: "h",
  jsxFragment: "Fragment",
  inject: [join(root, "node_modules/preact/dist/preact.mjs")],
};

function makePage() {
  const style = bundle("lib/web/style.css", {});
  const script = bundle("lib/web/main.tsx", { format: "esm", target: "es2022", ...elements });
  return [
    "<!doctype html>",
    `<!-- The page of Concord ${version}.\n${licences()}\n-->`,
    '<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">',
    `<title>Concord</title><link rel="icon" href="data:,"><style>${style}</style></head>`,
    '<body><noscript>This page needs JavaScript. The same without: <a href="docs">docs</a>, <a href="status">status</a>.</noscript>',
    `<script type="module">${script}</script></body></html>\n`,
  ].join("\n");
}

function bundle(path, options) {
  const common = { bundle: true, minify: true, write: false, logLevel: "error", legalComments: "none", absWorkingDir: root };
  const [file] = buildSync({ ...common, tsconfigRaw: "{}", entryPoints: [join(root, path)], ...options }).outputFiles;
  return file.text.trim();
}

function licences() {
  const owners = LIBRARIES.map((name) => {
    const text = readFileSync(join(root, "node_modules", name, "LICENSE"), "utf8");
    return `In it ${name} ${readJson(`node_modules/${name}/package.json`).version}. ${/^Copyright.*$/im.exec(text)[0]}`;
  });
  const [, terms] = /^(Permission is hereby granted[\s\S]*)$/m.exec(readFileSync(join(root, "LICENSE"), "utf8"));
  return [...owners, "", terms.trim()].join("\n");
}

function readJson(path) {
  return JSON.parse(readFileSync(join(root, path), "utf8"));
}

const [order, target] = process.argv.slice(2);
if (order === "print") process.stdout.write(makePage());
else {
  mkdirSync(dirname(target), { recursive: true });
  writeFileSync(target, makePage());
}

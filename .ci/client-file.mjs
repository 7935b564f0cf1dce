/**
 * Makes the client for browsers: lib/client/sdk/connect.ts with all that it imports as one module, client.js, and its types, client.d.ts.
 *
 *   node .ci/client-file.mjs write FOLDER      both, as `npm run build` does for the package
 *   node .ci/client-file.mjs print client.js   one of them, for a node that runs from the sources
 *
 * The types are what the compiler declares of each module, and of that only what can be reached from what lib/client/sdk/connect.ts exports.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";

const root = fileURLToPath(new URL("..", import.meta.url));
const entry = join(root, "lib/client/sdk/connect.ts");
const { version, license } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const title = `// The client of Concord ${version}, for browsers and everything else that has fetch. License: ${license}.`;

const makers = { "client.js": makeModule, "client.d.ts": makeTypes };
const [order, target] = process.argv.slice(2);
/** Only the types need it, and it takes half a second to load; twice that by `import`. */
const ts = order === "write" || target === "client.d.ts" ? createRequire(import.meta.url)("typescript") : undefined;
if (order === "print") process.stdout.write(makers[target]());
else {
  mkdirSync(target, { recursive: true });
  for (const [name, make] of Object.entries(makers)) writeFileSync(join(target, name), make());
}

function makeModule() {
  const options = { entryPoints: [entry], bundle: true, format: "esm", target: "es2022", minify: true, write: false, logLevel: "error" };
  const [file] = buildSync({ ...options, absWorkingDir: root }).outputFiles;
  return `${title}\n// Its types are in client.d.ts, beside it.\n// @ts-self-types="./client.d.ts"\n${file.text}`;
}

function makeTypes() {
  const modules = new Map();
  const moduleAt = (path) => {
    if (!modules.has(path)) modules.set(path, readModule(path));
    return modules.get(path);
  };
  const told = new Map();
  /** Adds the declaration of that name, and those of the names in it. */
  const tell = (path, name) => {
    const { declared, imported } = moduleAt(path);
    const elsewhere = imported.get(name);
    if (elsewhere !== undefined) return tell(elsewhere.path, elsewhere.name);
    const declaration = declared.get(name);
    if (declaration === undefined) return;
    const known = told.get(name);
    if (known !== undefined && known.path !== path)
      throw new Error(`two types of the client have the name ${name}: ${known.path}, ${path}`);
    if (known !== undefined) return;
    told.set(name, { path, text: declaration.text });
    for (const used of declaration.names) tell(path, used);
  };
  const { exported } = moduleAt(entry);
  for (const { path, name } of exported) tell(path, name);
  const names = exported.map(({ name, isType }) => (isType ? `type ${name}` : name));
  return `${title}\n\n${[...told.values()].map(({ text }) => text).join("\n\n")}\n\nexport { ${names.join(", ")} };\n`;
}

/** What a module declares by name, what it has from elsewhere, and what it exports. */
function readModule(path) {
  const { outputText } = ts.transpileDeclaration(readFileSync(path, "utf8"), {
    fileName: path,
    compilerOptions: { target: ts.ScriptTarget.ES2023 },
  });
  const source = ts.createSourceFile(path, outputText, ts.ScriptTarget.ES2023, true);
  const [declared, imported, exported] = [new Map(), new Map(), []];
  const pathOf = (node) => join(dirname(path), node.moduleSpecifier.text);
  for (const statement of source.statements) {
    if (ts.isImportDeclaration(statement)) {
      for (const one of statement.importClause?.namedBindings?.elements ?? [])
        imported.set(one.name.text, { path: pathOf(statement), name: (one.propertyName ?? one.name).text });
    } else if (ts.isExportDeclaration(statement)) {
      for (const one of statement.exportClause?.elements ?? [])
        exported.push({ path: pathOf(statement), name: one.name.text, isType: statement.isTypeOnly || one.isTypeOnly });
    } else if (statement.name !== undefined) {
      const name = statement.name.text;
      // A function that can be called in several ways is declared once for each.
      const before = declared.get(name);
      const [text, names] = [textOf(statement, source), namesIn(statement)];
      declared.set(name, before === undefined ? { text, names } : { text: `${before.text}\n${text}`, names: [...before.names, ...names] });
      if (before === undefined && statement.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword))
        exported.push({ path, name, isType: ts.isInterfaceDeclaration(statement) || ts.isTypeAliasDeclaration(statement) });
    }
  }
  return { declared, imported, exported };
}

/** With the comment above it, and without `export`: the file says at its end what it exports. */
function textOf(statement, source) {
  const comment = ts.getLeadingCommentRanges(source.text, statement.getFullStart())?.at(-1);
  // The first comment of a file is about the file.
  const isItsOwn = comment !== undefined && comment.pos > 0;
  const text = statement
    .getText(source)
    .replace(/^export (declare )?/, ts.isInterfaceDeclaration(statement) || ts.isTypeAliasDeclaration(statement) ? "" : "declare ");
  return isItsOwn ? `${source.text.slice(comment.pos, comment.end)}\n${text}` : text;
}

function namesIn(node) {
  const names = new Set();
  const visit = (part) => {
    if (ts.isIdentifier(part)) names.add(part.text);
    ts.forEachChild(part, visit);
  };
  visit(node);
  return names;
}

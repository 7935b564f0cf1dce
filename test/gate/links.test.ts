/** Checks that all links and paths in the README pages exist. tidy.test.ts checks that the index reaches every page. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, posix } from "node:path";
import test from "ava";
import { ROOT as root } from "../support/launch.ts";
import { commandBlocksOf, hazardsIn } from "../tidy/commands.ts";
import { linksIn, pages, resolve, withoutFences } from "../tidy/pages.ts";
import { listFiles, readText } from "../tidy/tree.ts";

test("every relative link leads to a file and a heading that exist", (t) => {
  t.true(pages.length > 15, "the pages are found");
  const broken = pages.flatMap((page) => brokenLinks(page, readText(page)).map((link) => `${page}: ${link}`));
  t.deepEqual(broken, []);
});

test("every repository path that a page mentions exists", (t) => {
  const names = (page: string) =>
    [...withoutFences(readText(page)).matchAll(/`((?:cmd|lib|test|examples)\/[\w./-]*)`/g)].map(([, path]) => path!);
  t.deepEqual(
    pages.flatMap((page) => names(page).map((path) => [page, path])).filter(([, path]) => !existsSync(`${root}/${path}`)),
    [],
  );
});

test("every page that a message or a comment names exists, also in released messages", (t) => {
  const named = ["cmd", "lib"].flatMap(listFiles).flatMap((path) => readText(path).match(/examples\/manual\/[\w-]+\.md/g) ?? []);
  const released = ["operating-voters", "restarting", "rotating-secrets", "settings"].map((name) => `examples/manual/${name}.md`);
  t.deepEqual(
    [...named, ...released].filter((path) => !existsSync(join(root, path))),
    [],
  );
});

test("every source file that a page names with a folder exists", (t) => {
  const names = (page: string) =>
    [...withoutFences(readText(page)).matchAll(/`([\w.-]+\/[\w./-]+\.(?:tsx?|mjs))`/g)].map(([, path]) => path!);
  const exists = (page: string, path: string) => [posix.dirname(page), "."].some((folder) => existsSync(join(root, folder, path)));
  const manuals = pages.filter((page) => !/^examples\/(?!manual\/)/.test(page));
  t.deepEqual(
    manuals.flatMap((page) => names(page).flatMap((path) => (exists(page, path) ? [] : [`${page}: ${path}`]))),
    [],
  );
});

test("every relative link of a shipped page leads to a file that the package ships too", (t) => {
  // npm would build the package even for a dry run, so it lists a copy that has no scripts.
  const copy = mkdtempSync(join(tmpdir(), "concord-pack-"));
  t.teardown(() => rmSync(copy, { recursive: true, force: true }));
  for (const path of ["README.md", "LICENSE", ...["cmd", "lib", "test", "examples"].flatMap(listFiles)])
    cpSync(join(root, path), join(copy, path));
  writeFileSync(join(copy, "package.json"), JSON.stringify({ ...(JSON.parse(readText("package.json")) as object), scripts: {} }));
  const listing = execFileSync("npm", ["pack", "--dry-run", "--json", "--offline"], { cwd: copy, encoding: "utf8" });
  // A list until npm 11, and an object by package name since npm 12.
  const packages = JSON.parse(listing) as Record<string, { files: { path: string }[]; unpackedSize: number }>;
  const { files, unpackedSize } = Object.values(packages)[0]!;
  const shipped = files.map(({ path }) => path);
  const isShipped = (path: string): boolean => shipped.some((one) => one === path || one.startsWith(path.replace(/\/?$/, "/")));
  t.deepEqual(shipped.filter((path) => path.endsWith(".md")).sort(), pages.toSorted(), "all pages are shipped");
  t.deepEqual(
    pages.flatMap((page) => linksIn(readText(page)).flatMap((link) => (isShipped(resolve(page, link).path) ? [] : [`${page}: ${link}`]))),
    [],
    "the package has no sources: name a source file in backticks, without a link",
  );
  t.true(unpackedSize < 1_500_000, `the files outside dist/ take ${unpackedSize} bytes`);
});

test("the link checker detects broken links and headings", (t) => {
  const text = [
    "[a](#two-words)",
    "[b](#three)",
    "[c](package.json)",
    "[d](no.md#x)",
    "[e](https://example.org/x)",
    "[f](lib/README.md#zz)",
  ];
  t.deepEqual(brokenLinks("README.md", ["## Two `words`!", ...text, "```", "[g](in-code)", "```"].join("\n")), [
    "#three",
    "no.md#x",
    "lib/README.md#zz",
  ]);
  t.deepEqual(headingsOf("# A, b_c-d\n## It's `x=1`\n## Same\n### Same\n```sh\n# none\n```"), ["a-b_c-d", "its-x1", "same", "same-1"]);
});

function brokenLinks(page: string, text: string): string[] {
  return linksIn(text).filter((link) => {
    const { path, heading } = resolve(page, link);
    // A file that exists locally may not be part of the repository.
    if (!existsSync(`${root}/${path}`) || !readdirSync(root).includes(path.split("/")[0]!)) return true;
    if (heading === undefined) return false;
    if (statSync(`${root}/${path}`).isDirectory()) return true;
    return !headingsOf(path === page ? text : readText(path)).includes(heading);
  });
}

/** The anchors that GitHub generates for headings. */
function headingsOf(text: string): string[] {
  const counts = new Map<string, number>();
  return [...withoutFences(text).matchAll(/^#+ (.*)$/gm)].map(([, heading]) => {
    const name = heading!
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, "")
      .replaceAll(" ", "-");
    const count = counts.get(name) ?? 0;
    counts.set(name, count + 1);
    return count === 0 ? name : `${name}-${count}`;
  });
}

test("no command of a page has a comment or an unquoted pattern, which zsh would misread", (t) => {
  t.deepEqual(
    pages.flatMap((page) => commandBlocksOf(page).flatMap((block) => hazardsIn(block).map((line) => `${page}: ${line}`))),
    [],
  );
  const wrong = ["npm start # three nodes", "curl a/b?c", "ls *.log", "curl [::1]:8001", 'echo "hi!you"'];
  t.is(hazardsIn([...wrong, "curl 'a?b#c' \"*\" && [ $? = 0 ]"].join("\n")).length, wrong.length);
});

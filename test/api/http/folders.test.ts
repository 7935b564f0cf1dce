/** Who may know whom within lib/api: routes stand on http/, and the table on the routes. So each folder can be read without those above it. */
import test from "ava";
import { importsOf } from "../../tidy/source.ts";
import { readSources } from "../../tidy/tree.ts";

const MAY_KNOW: Readonly<Record<string, readonly string[]>> = { http: [], peer: ["http"], store: ["http"], v1: ["http"] };

function folderOf(path: string): string {
  return /^lib\/api\/(\w+)\//.exec(path)?.[1] ?? "lib/api itself";
}

test("each folder of lib/api imports only what it stands on", (t) => {
  const sources = readSources(["lib/api"]);
  t.true(sources.length > 30);
  const wrong = sources.flatMap((source) => {
    const folder = folderOf(source.path);
    const allowed = MAY_KNOW[folder];
    if (allowed === undefined) return [];
    const targets = importsOf(source).flatMap(({ path }) => (path?.startsWith("lib/api/") === true ? [path] : []));
    return targets.filter((path) => ![folder, ...allowed].includes(folderOf(path))).map((path) => `${source.path} imports ${path}`);
  });
  t.deepEqual(wrong, []);
});

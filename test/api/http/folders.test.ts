/** The layering of the API folders: each can be read without the folders that depend on it. */
import test from "ava";
import { importsOf } from "../../tidy/source.ts";
import { readSources } from "../../tidy/tree.ts";

const MAY_KNOW: Readonly<Record<string, readonly string[]>> = { http: ["commands"] };

function folderOf(path: string): string {
  return /^lib\/api\/(\w+)\//.exec(path)?.[1] ?? "lib/api itself";
}

test("each API folder imports only from the layers below it", (t) => {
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

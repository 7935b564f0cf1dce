/** Runs the linter with .ci/layers.mjs. Its patterns fail silently if the linter changes how it matches them, so some are tried here. */
import { spawnSync } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import test from "ava";
import { ROOT } from "../support/launch.ts";
import { temporaryFolder } from "../support/teardown.ts";

function lint(cwd: string) {
  const args = [`${ROOT}/node_modules/oxlint/bin/oxlint`, "-c", `${ROOT}/.ci/layers.mjs`, "--format=unix", "lib", "cmd"];
  return spawnSync(process.execPath, args, { cwd, encoding: "utf8" });
}

test("the linter rejects a higher layer, a built-in module, a library out of place, and a value where only types are allowed", async (t) => {
  const planted = {
    "cmd/a.ts": 'await import("../lib/core/a.ts");',
    "lib/cluster/repair/a.ts": 'import "node:fs";',
    "lib/core/a.ts": 'import type { A } from "../cluster/repair/a.ts";',
    "lib/net/listener/a.ts": 'import type { A } from "../../api/http/a.ts";',
    "lib/sim/a.ts": 'export { a } from "../cluster/repair/a.ts";',
    "lib/storage/a.ts": 'import "lmdb";',
  };
  const folder = await temporaryFolder(t);
  // A layer without files would be missing from the allowed paths anyway.
  for (const [path, code] of Object.entries({ ...planted, "lib/api/http/a.ts": "" })) {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    await writeFile(join(folder, path), code);
  }
  t.deepEqual(
    lint(folder)
      .stdout.match(/^[^:\n]+(?=:.*no-restricted-imports)/gm)
      ?.sort(),
    Object.keys(planted),
  );
});

/** Nodes are upgraded before the command line, so today's nodes must refuse nothing that the last release's command sends. */
import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import test from "ava";
import { startProcessCluster } from "../support/process-clusters.ts";
import { plainEnvironment } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

const SESSION: readonly (readonly [line: string, output: RegExp])[] = [
  ['put user/1 {"name":"Ada"} --ttl=600', /^/],
  ["put note hello --database=3", /^/],
  ["increment visits 5", /5/],
  ["get user/1", /Ada/],
  ["ls", /user\/1/],
  ["why user/1", /Ada/],
  ["conflicts", /^/],
  ["import people.csv --key=id --under=people/", /2 new/],
  ["export --out=all.jsonl", /^/],
  ["del --prefix=people/", /2/],
  ["del visits", /^/],
  ["put newer 1", /^/],
  ["import all.jsonl --replace", /1 deleted/],
  ["export --format=csv --prefix=people/ --database=0", /people\/b/],
  ["get visits", /5/],
  ["get note --database=3", /hello/],
  ["status", /^/],
  ["members", /^/],
  ["may-stop", /^/],
  ["scrub", /^/],
  ["compact", /^/],
  ["doctor", /^/],
  ["leave --dry-run", /^/],
];

test("the last release's command works with today's nodes", async (t) => {
  const [program, cwd] = [await releasedProgram(t, NEWEST), await temporaryFolder(t)];
  const { nodes } = await startProcessCluster(t, { count: 2 });
  await writeFile(join(cwd, "people.csv"), "id,name\na,Ann\nb,Bo\n");
  // Rejects for any exit code but 0.
  const run = (line: string) =>
    promisify(execFile)(process.execPath, [...program, ...line.split(" "), `--node=${nodes[0]!.url}`], { cwd, env: plainEnvironment() });
  for (const [line, output] of SESSION) {
    const { stdout, stderr } = await run(line);
    t.regex(stdout + stderr, output, line);
  }
  await run(`repair --peer=${nodes[1]!.url}`);
  await t.throwsAsync(run("backup all.backup"), { message: /needs Concord 0\.15\.0 or newer/ }, "it cannot verify the new format");
});

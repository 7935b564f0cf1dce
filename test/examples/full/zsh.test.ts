/** An interactive zsh passes the same words to each program of the README and the lessons as bash does. The programs do not run. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import { PATIENCE_MS } from "../../support/patience.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { commandBlocksOf } from "../../tidy/commands.ts";
import { pages } from "../../tidy/pages.ts";
import { needTool } from "../../torture/tools.ts";

needTool("zsh");

/** `tee` reads its input, or SIGPIPE would end the loop before it at a random point. */
const RECORD_ONLY = `PATH=/nonexistent
record() { local IFS='|'; printf '%s\\n' "$*" >>"$HOME/calls"; }
command_not_found_handle() { record "$@"; }
command_not_found_handler() { record "$@"; }
kill() { record kill "$@"; }
cd() { record cd "$@"; }
tee() { record tee "$@"; while read -r line; do :; done; }
record start`;

/** Sorted, because the programs of a pipe start in any order. */
async function callsIn(t: ExecutionContext, shell: readonly [string, ...string[]], commands: string): Promise<string[]> {
  const home = await temporaryFolder(t);
  const running = promisify(execFile)(shell[0], shell.slice(1), {
    cwd: home,
    env: { HOME: home, PATH: process.env["PATH"] },
    timeout: PATIENCE_MS,
    killSignal: "SIGKILL",
  });
  running.child.stdin!.end(`${RECORD_ONLY}\n${commands}\nwait\nexit 0\n`);
  await running;
  return readFileSync(join(home, "calls"), "utf8").replaceAll(home, "~").split("\n").sort();
}

const inBoth = (t: ExecutionContext, commands: string) =>
  Promise.all([callsIn(t, ["zsh", "-f", "-i", "+m", "+Z"], commands), callsIn(t, ["bash", "--norc"], commands)]);

for (const page of pages.filter((one) => /^(?:examples\/(?:\d\d-[^/]*\/|build-your-own\/.*)?)?README\.md$/.test(one)))
  test.serial(`${page} can be pasted`, async (t) => {
    // Some loops write until Ctrl-C.
    const commands = commandBlocksOf(page).join("\n").replaceAll("; done | tee", "; break; done | tee");
    t.deepEqual(...(await inBoth(t, commands)));
  });

test.serial("a comment and an unquoted question mark are noticed", async (t) => {
  for (const line of ["npm start # three nodes", "curl localhost:8001/store?w=3"]) t.notDeepEqual(...(await inBoth(t, line)));
});

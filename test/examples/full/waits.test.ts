/** The lessons' scripts when something is wrong. The lessons themselves cover the usual case. */
import test from "ava";
import { startNode } from "../../../lib/server/serve.ts";
import { cloneFor } from "../test-lesson.ts";

test("a wait ends with the command's last output, also if the command hangs", async (t) => {
  const clone = await cloneFor(t, { compiles: false });
  const wait = (words: string) => clone.run(`WAIT_SECONDS=6 sh examples/wait.sh ${words} 2>&1; echo $?; exit`);
  const [failing, hanging, missing, unwanted] = await Promise.all(
    ["'echo no primary >&2; false'", "'sleep 1000'", "'echo a' a b", "'echo a b' a '!b'"].map(wait),
  );
  t.deepEqual(failing, ["Gave up after 6 s: echo no primary >&2; false", "  expected: success", "  got: no primary", "1"]);
  t.deepEqual(hanging!.slice(2), ["  got: no output", "1"]);
  t.deepEqual(missing!.slice(1), ["  expected: a b", "  got: a", "1"]);
  t.deepEqual(unwanted!.slice(1), ["  expected: a !b", "  got: a b", "1"]);
});

test("absent nodes are not equal, and a wrong mode is named", async (t) => {
  const clone = await cloneFor(t, { compiles: false });
  const port = clone.firstPort;
  const run = async (command: string) => (await clone.run(`WAIT_SECONDS=6 sh examples/${command} 2>&1; echo $?`)).join("\n");
  t.regex(await run(`same-hash.sh ${port} ${port + 1}`), /^Gave up.*curl: \(7\).*\n1$/s);
  t.regex(await run(`mode.sh ${port} default`), /No node answers.*\n1$/);
  const node = await startNode({ memory: true, port, peers: [], log: { silent: true } });
  t.teardown(() => node.stop());
  t.is(await run(`mode.sh ${port} default`), "0");
  t.regex(await run(`mode.sh ${port} primary`), /mode "default", but this lesson needs "primary".*\n1$/s);
});

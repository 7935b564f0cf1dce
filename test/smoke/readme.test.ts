/** The README's session. `npm test` must not need curl, so fetch sends its requests; test/examples.test.ts runs it as written. */
import { readFileSync } from "node:fs";
import test from "ava";
import { makeClone } from "../examples/clone.ts";
import { parseLesson } from "../examples/lesson.ts";
import { runSteps, type Difference } from "../examples/run.ts";

const CURL = /^curl (?:-X (?<method>\w+) )?'?(?<url>localhost:[^\s']+)'?(?: -d '(?<body>[^']*)')?$/;

async function sendLikeCurl(command: string): Promise<string[]> {
  const { url, body, method = body === undefined ? "GET" : "POST" } = CURL.exec(command)?.groups ?? {};
  if (url === undefined) throw new Error(`this test does not know the options of: ${command}`);
  const text = await fetch(`http://${url}`, { method, body: body ?? null }).then((response) => response.text(), String);
  return text.trimEnd().split("\n");
}

test("the README's session prints what it shows", async (t) => {
  const steps = parseLesson(readFileSync("README.md", "utf8"), "A session");
  t.true(steps.length > 3);
  const clone = await makeClone({ compiles: false });
  t.teardown(() => clone.remove());
  const run = (command: string) => (command.startsWith("curl ") ? sendLikeCurl(command) : clone.run(command));
  const differences: Difference[] = [];
  await runSteps(steps, { clone: { ...clone, run }, onDifference: (difference) => (differences.push(difference), false) });
  t.deepEqual(differences, []);
});

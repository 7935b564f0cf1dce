/** The README's session. `npm test` must not need curl, so fetch sends its requests; test/gate/examples.test.ts runs it as written. */
import test from "ava";
import { makeClone } from "../examples/clone.ts";
import { checkSession } from "../examples/readme.ts";

const CURL = `#!/usr/bin/env node
import { parseArgs } from "node:util";
const [text, flag] = [{ type: "string" }, { type: "boolean" }];
const { values, positionals } = parseArgs({ options: { X: text, d: text, w: text, s: flag, S: flag }, allowPositionals: true });
for (const url of positionals) {
  const response = await fetch("http://" + url, { method: values.X ?? (values.d ? "POST" : "GET"), body: values.d });
  console.log((await response.text()).trimEnd());
}`;

test("the README's session prints what it shows", async (t) => {
  const clone = await makeClone({ compiles: false });
  t.teardown(() => clone.remove());
  clone.write("bin/curl", CURL);
  await checkSession(t, clone, 'chmod +x bin/curl; PATH="$PWD/bin:$PATH"');
});

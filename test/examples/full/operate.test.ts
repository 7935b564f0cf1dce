import test from "ava";
import { flagNames } from "../../../cmd/cli/arguments.ts";
import { SERVE_ARGS } from "../../../cmd/commands/serve.ts";
import { readText, testPage } from "../test-lesson.ts";
import { compared } from "../../support/explained.ts";

testPage("examples/drills/rotating-secrets.md", { section: "Rehearsal" });

test("the deployment and container files use only flags that exist", (t) => {
  const variables = flagNames(SERVE_ARGS).map((name) => `CONCORD_${name.toUpperCase().replaceAll("-", "_")}`);
  for (const file of ["operate/node.env", "operate/rehearsal.env", "containers/compose.yaml"]) {
    const set = [...readText(`examples/${file}`).matchAll(/^ *(CONCORD_\w+)[=:]/gm)].map(([, name]) => name);
    t.true(...compared(set.length, ">", 5));
    t.deepEqual(
      set.filter((name) => !variables.includes(name!)),
      [],
    );
  }
});

/** Runs each recipe of rotating-secrets.md after each other one, and after itself. operate.test.ts runs the page once, with nodes. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { readTlsFiles } from "../../../lib/net/auth/tls-files.ts";
import { tryCertificate } from "../../../lib/net/auth/tls-trial.ts";
import { cloneFor, readText } from "../test-lesson.ts";

const blocksIn = (text: string): string[] => [...text.matchAll(/^```sh\n([^]*?)^```$/gm)].map(([, block]) => block!);
const [setup = "", ...parts] = readText("examples/drills/rotating-secrets.md").split(/^(?=\*\*|No write failed)/m);
const RECIPES = parts.slice(0, 4).map(blocksIn);
const SECRETS = "data/rotation/secrets";

/** The file that each recipe must change. */
const CHANGED = ["cluster.key", "localhost.crt", "ca.key", "tokens"];

/** Has every pair of the four as neighbours. */
const ORDER = [0, 0, 1, 0, 2, 0, 3, 1, 1, 2, 1, 3, 2, 2, 3, 3, 0];

test("every recipe works after every other, and the certificate is valid after each step", async (t) => {
  const clone = await cloneFor(t, { compiles: false });
  const run = async (block: string) => t.is((await clone.run(`( set -e\n${block}); echo "exit $?"`)).at(-1), "exit 0", block);
  await run(blocksIn(setup)[0]!);
  const [cert = "", key = "", ca = ""] = ["localhost.crt", "localhost.key", "ca.crt"].map((name) => join(clone.folder, SECRETS, name));
  const files = () => readdirSync(join(clone.folder, SECRETS));
  const first = files();
  for (const recipe of ORDER) {
    await run(`echo "ro a-token-to-be-revoked" >> ${SECRETS}/tokens\n`);
    const before = clone.read(`${SECRETS}/${CHANGED[recipe]}`);
    for (const block of RECIPES[recipe]!) {
      await run(block);
      t.deepEqual(await tryCertificate(readTlsFiles({ cert, key, ca }), "localhost"), {
        server: undefined,
        client: undefined,
        name: undefined,
      });
    }
    t.not(clone.read(`${SECRETS}/${CHANGED[recipe]}`), before);
    t.deepEqual(files(), first, "no retired secret is left");
  }
});

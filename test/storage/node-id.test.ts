/** The node id of a data folder is created once, kept, and replaced if invalid. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { NODE_ID_FILE, readNodeId, writeNodeId } from "../../lib/storage/node-id.ts";
import { createRandom } from "../support/deterministic.ts";
import { temporaryFolder } from "../support/teardown.ts";

test("a folder keeps its node id until a new one is written", async (t) => {
  const folder = await temporaryFolder(t);
  const [first, second] = [createRandom(1), createRandom(2)];
  const id = await readNodeId(folder, first);
  t.is(id.length, 8);
  t.is(await readNodeId(folder, second), id);
  t.is((await readFile(join(folder, NODE_ID_FILE), "utf8")).trim(), Buffer.from(id, "latin1").toString("hex"));
  await writeNodeId(folder, "another-");
  t.is(await readNodeId(folder, second), "another-");
  await writeFile(join(folder, NODE_ID_FILE), "somebody's notes");
  const anew = await readNodeId(folder, second);
  t.not(anew, "another-");
  t.is(await readNodeId(folder, first), anew);
});

test("an unwritable folder is reported", async (t) => {
  await t.throwsAsync(writeNodeId(join(await temporaryFolder(t), "missing"), "another-"), { name: "ConcordError" });
});

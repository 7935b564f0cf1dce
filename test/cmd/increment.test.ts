/** `concord increment` against a node. */
import test from "ava";
import { increment } from "../../cmd/commands/increment.ts";
import { startTestNode } from "../support/nodes.ts";
import { runCommand } from "./terminal.ts";
import { compared } from "../support/explained.ts";

test("increment adds, keeps the expiry, and rejects amounts that are not whole numbers", async (t) => {
  const { url, kv } = await startTestNode(t);
  const run = (...argv: string[]) => runCommand(increment, [...argv, `--node=${url}`]);
  t.deepEqual(await run("a/b", "--ttl=60"), { exitCode: 0, stdout: "1\n", failure: "" });
  t.is((await run("a/b", "41")).stdout, "42\n");
  t.is((await run("a/b", "-2")).stdout, "40\n");
  t.true(...compared(kv.get("a/b")!.expiresInMs!, "<=", 60_000));
  const { etag } = JSON.parse((await run("a/b", "--json")).stdout) as { readonly etag: string };
  t.is((await run("a/b", `--if-match=${etag.replaceAll('"', "")}`)).stdout, "42\n");
  const late = await run("a/b", `--if-match=${etag}`);
  t.not(late.exitCode, 0);
  t.regex(late.failure, /a\/b|key/);
  for (const by of ["1.5", "x", ""]) t.is((await run("a/b", by)).exitCode, 2, by);
  t.is((await run("a/b", "0")).stdout, "42\n");
});

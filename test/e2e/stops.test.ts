/** Every stop of the listener ends, whatever its connections do. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import test from "ava";
import { ROOT, scriptOf } from "../support/launch.ts";
import { certificatesFor } from "../support/secrets.ts";
import { needTool } from "../torture/tools.ts";

needTool("curl");

test("200 stops with TLS end, and no ended connection keeps its socket", async (t) => {
  const { cert, key, ca } = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const { stdout } = await promisify(execFile)(process.execPath, [...scriptOf("test/e2e/stops-child.ts"), cert, key, ca, "200"], {
    cwd: ROOT,
  });
  t.is(stdout, "200 stops have ended\n");
});

/** Every stop of the listener ends, whatever its connections do. Node.js 24 closes HTTP/2 connections differently from Node.js 20. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import test from "ava";
import { ROOT, scriptOf } from "../support/launch.ts";
import { certificatesFor } from "../support/secrets.ts";
import { needTool } from "../torture/tools.ts";

needTool("curl");

for (const [name, node] of [
  ["this Node.js", process.execPath],
  ["Node.js 24", needTool("node24")],
] as const)
  test.serial(`200 stops with TLS end, and no ended connection keeps its socket, on ${name}`, async (t) => {
    const { cert, key, ca } = (await certificatesFor(t, ["localhost"])).paths("localhost");
    const { stdout } = await promisify(execFile)(node, [...scriptOf("test/e2e/stops-child.ts"), cert, key, ca, "200"], { cwd: ROOT });
    t.is(stdout, "200 stops have ended\n");
  });

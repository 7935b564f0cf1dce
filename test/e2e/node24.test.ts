/** The README's session and two failovers, with nodes that run on Node.js 24. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import test from "ava";
import "../smoke/failover.test.ts";
import "../smoke/readme.test.ts";
import { needTool } from "../torture/tools.ts";

const folder = mkdtempSync(join(tmpdir(), "concord-node24-"));
const [node, logger, log] = [join(folder, "node"), join(folder, "log.cjs"), join(folder, "log")];
writeFileSync(logger, `require("node:fs").appendFileSync(${JSON.stringify(log)}, [process.version, ...process.argv].join(" ") + "\\n");`);
writeFileSync(node, `#!/bin/sh\nexec '${needTool("node24")}' --require='${logger}' "$@"\n`, { mode: 0o755 });

// The session finds Node.js on the PATH, and NodeProcess starts `process.execPath`.
process.env["PATH"] = folder + delimiter + process.env["PATH"];
process.execPath = node;

test.after("the three nodes of each test ran on Node.js 24", (t) => {
  const ports = Array.from(readFileSync(log, "utf8").matchAll(/^v24\..* --port=(\d+)/gm), ([, port]) => port);
  t.is(new Set(ports).size, 9);
});

test.after.always(() => rmSync(folder, { recursive: true }));

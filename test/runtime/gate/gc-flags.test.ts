import { execFileSync } from "node:child_process";
import test from "ava";
import { gcFlagsFor } from "../../../lib/runtime/gc-flags.ts";

test("this V8 has been measured, and knows each flag", (t) => {
  const flags = gcFlagsFor({ v8Version: process.versions.v8, memoryBytes: Infinity, given: [] });
  t.not(flags.length, 0, `measure the flags on V8 ${process.versions.v8}`);
  // Node.js refuses an unknown flag.
  t.is(execFileSync(process.execPath, [...flags, "--print", "'started'"], { encoding: "utf8" }), "started\n");
});

/** Loaded into the process of each test file. Appends the file's duration to the list that test.mjs prints. */
import { appendFileSync } from "node:fs";
import test from "ava";

const source = test.meta.file.replace(/^.*\/dist\/(test\/.*)\.js$/, "$1.ts");
process.on("exit", () => appendFileSync(process.env.TEST_TIMES, `${process.uptime().toFixed().padStart(5)} s  ${source}\n`));

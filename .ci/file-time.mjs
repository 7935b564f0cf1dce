/** Loaded into the process of each test file. Logs the file's start and its duration, so test.mjs can name slow and unfinished files. */
import { appendFileSync } from "node:fs";
import test from "ava";

const source = test.meta.file.replace(/^.*\/dist\/(test\/.*)\.js$/, "$1.ts");
const log = (seconds) => appendFileSync(process.env.TEST_TIMES, `${JSON.stringify([source, seconds])}\n`);
log(null);
process.on("exit", () => log(Math.round(process.uptime())));

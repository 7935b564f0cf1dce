/** Logs many lines to standard output, for terminal.test.ts. */
import { createLog } from "../../lib/runtime/log.ts";

const log = createLog("n", { form: "json" });
for (let i = 1; i <= 20_000; i++) log.write("info", String(i));
process.stderr.write("written");

/** Runs one cell of the results table in its own process, so that it can be killed on a timeout and frees its memory. */
import { runCell, type CellTask } from "./cell.ts";

await runCell(JSON.parse(process.argv[2] ?? "{}") as CellTask, (report) => process.send?.(report));
process.disconnect?.();

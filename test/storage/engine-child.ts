/** The entry point of the process that child.ts describes. */
import { main, say } from "./child.ts";

process.on("unhandledRejection", (reason) => say({ unhandled: String(reason) }));
await main(process.argv[2], process.argv[3] ?? "", process.argv[4] === "lmdb" ? "lmdb" : "disk");

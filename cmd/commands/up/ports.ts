/** Checks that a port is free before a node is started on it, so that the user gets one clear error. */
import { createServer } from "node:net";
import { EXIT, Failure } from "../../cli/exit.ts";

/** Rejects with a Failure if this user has no permission to use the port. */
export function isTaken(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE") resolve(true);
      else if (error.code === "EACCES")
        reject(new Failure(EXIT.usage, `no permission to use port ${port}: choose one above 1023 with --port`));
      else reject(error);
    });
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(false)));
  });
}

/** Whether a port of this machine can be had, asked before a node is started on it: that is one clear line instead of what a node says when it fails. */
import { createServer } from "node:net";
import { EXIT, Failure } from "../../cli/exit.ts";

/** Rejects with Failure for a port that this user may not have. */
export function isTaken(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE") resolve(true);
      else if (error.code === "EACCES")
        reject(new Failure(EXIT.usage, `port ${port} may not be used by this user: choose one over 1023 with --port`));
      else reject(error);
    });
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(false)));
  });
}

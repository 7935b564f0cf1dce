/** The module that cuts the links of `concord up`, in a process of its own. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import test from "ava";
import { IS_COMPILED, ROOT } from "../support/launch.ts";

const CUTTER = IS_COMPILED ? "./dist/cmd/wire-cutter.js" : "./cmd/commands/up/wire-cutter.ts";

/** The cut arrives after the attempt has begun, and before the socket knows its remote port. */
const PROGRAM = `
  const { connect, createServer } = require("node:net");
  const server = createServer().listen(0, "127.0.0.1", () => {
    const { port } = server.address();
    const end = (text) => process.stdout.write(text, () => process.exit());
    connect(port, "127.0.0.1")
      .on("connectionAttempt", () => process.nextTick(() => process.emit("message", { cutPorts: [port] })))
      .on("connect", () => end("connected"))
      .on("error", ({ code }) => end(code));
  });`;

test("a cut also ends a connection that is still being opened", async (t) => {
  const { stdout } = await promisify(execFile)(process.execPath, [`--import=${CUTTER}`, "-e", PROGRAM], { cwd: ROOT });
  t.is(stdout, "EHOSTUNREACH");
});

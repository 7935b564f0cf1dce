/**
 * A node that runs in the process of its test, with the flags of `concord serve`, real sockets, a real folder and the real clock, and is asked like
 * one that is a process of its own (support.ts). It is for tests that end no node by force and read no exit code: a process takes half a second of
 * processor time until it has done its first work.
 */
import { createCommand } from "../../cmd/cli/command.ts";
import { readOptions, SERVE_ARGS } from "../../cmd/commands/serve.ts";
import { startNode, type RunningNode } from "../../lib/server/serve.ts";
import { runCommand } from "../cmd/terminal.ts";
import { logInto } from "../support/nodes.ts";
import { TestNode, type Exit, type LaunchOptions } from "./support.ts";

export class NodeHere extends TestNode {
  #running: RunningNode | undefined;

  override async launch({ extra = [], wrap = [] }: LaunchOptions = {}): Promise<void> {
    if (wrap.length > 0) throw new Error(`${this.name} has no process to put ${wrap[0]} before`);
    const serve = createCommand({
      ...{ name: "serve", summary: "", details: [], examples: [], args: SERVE_ARGS },
      run: async (values) => {
        this.#running = await startNode({ ...readOptions(values), log: logInto(this.lines) });
        return 0;
      },
    });
    const { exitCode, failure } = await runCommand(serve, [...this.flags(), ...extra]);
    if (exitCode !== 0) throw new Error(`${this.name} does not start: ${failure}`);
  }

  /** Whatever the signal, it stops in order. */
  override async end(): Promise<Exit> {
    const running = this.#running;
    this.#running = undefined;
    await running?.stop();
    return { code: null, signal: null };
  }

  override get pid(): number {
    throw new Error(`${this.name} has no process of its own`);
  }
}

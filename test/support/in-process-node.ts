/**
 * A node that runs inside the test's process, with the flags of `concord serve` and real sockets, files and clock. It has the same
 * interface as NodeProcess. Use it in tests that neither kill a node nor check an exit code: it saves half a second of CPU time per start.
 */
import { createCommand } from "../../cmd/cli/command.ts";
import { readOptions, SERVE_ARGS } from "../../cmd/commands/serve.ts";
import { startNode, type RunningNode } from "../../lib/server/serve.ts";
import { runCommand } from "../cmd/terminal.ts";
import { logInto } from "./nodes.ts";
import { NodeProcess, type Exit, type LaunchOptions } from "./processes.ts";

export class InProcessNode extends NodeProcess {
  #running: RunningNode | undefined;

  override async launch({ extra = [], wrap = [] }: LaunchOptions = {}): Promise<void> {
    if (wrap.length > 0) throw new Error(`${this.name} runs in the test's process and cannot be wrapped in ${wrap[0]}`);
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

  /** Always shuts down cleanly, whatever the signal. */
  override async end(_signal?: NodeJS.Signals): Promise<Exit> {
    const running = this.#running;
    this.#running = undefined;
    await running?.stop();
    return { code: null, signal: null };
  }

  override get pid(): number {
    throw new Error(`${this.name} has no process of its own`);
  }
}

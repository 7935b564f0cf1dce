/** Runs clients in other languages. They print `acknowledged N` and `done N`. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { Teardown } from "../../support/teardown.ts";
import type { PrimaryCluster } from "./cluster.ts";
import type { Ledger } from "./scenario.ts";

export const FOLDER = "test/interop/failover";

export type CommandLine = readonly [program: string, ...args: string[]];

/** Runs a program until the teardown. */
export function startProgram(t: Teardown, ledger: Ledger, [program, ...args]: CommandLine, env: NodeJS.ProcessEnv = {}): void {
  const child = spawn(program, args, { env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
  const closed = once(child, "close");
  child.once("exit", (code) => ledger.note(`${args.join(" ")} has ended with code ${code}`));
  const onLine = (line: string): void => {
    const [, word, job] = /^(acknowledged|done) (\d+)$/.exec(line) ?? [];
    if (word === "acknowledged") ledger.acknowledged.push(Number(job));
    else if (word === "done") ledger.done.add(Number(job));
    else ledger.note(line);
  };
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on("line", onLine);
  t.teardown(() => {
    child.kill("SIGKILL");
    return closed;
  });
}

export function environmentOf({ name, sentinels }: Pick<PrimaryCluster, "name" | "sentinels">): NodeJS.ProcessEnv {
  const addresses = sentinels.map(({ host, port }) => `${host}:${port}`).join(",");
  return { MASTER: name, SENTINELS: addresses, PYTHONPATH: FOLDER, PYTHONDONTWRITEBYTECODE: "1" };
}

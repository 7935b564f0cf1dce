/** The store with a console, gossip and vector clocks. */
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { startNode } from "../../../lib/server/serve.ts";
import { startTimedNode } from "../../support/nodes.ts";
import { freeRange } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { openShell, type Started } from "../shell.ts";
import { someOf } from "../../support/explained.ts";

/** Repeats a command that only reads, until the console gives this reply. */
function replies(node: Started, command: string, reply: string | RegExp): Promise<unknown> {
  node.lines.length = 0;
  return waitFor(`the reply ${reply}`, () => {
    node.type(`${command}\n`);
    return node.lines.find((line) => (typeof reply === "string" ? line === reply : reply.test(line)));
  });
}

/** The commands that start node1 to node3 as consoles, on ports of their own. */
async function openConsoles(t: ExecutionContext) {
  const shell = await openShell(t);
  const first = await freeRange(4);
  const command = (n: number): string => `CONCORD_FIRST_PORT=${first} concord --port=${first + n - 1} --id=node${n}`;
  /** Runs one console alone, and returns its replies. */
  const session = async (n: number, lines: readonly string[]): Promise<string[]> => {
    const { exitCode, output } = await shell.run(`${command(n)} --cli-only`, lines.join("\n"));
    t.is(exitCode, 0);
    const greeting = `^concord console: node${n} shares its data with node\\d on port \\d+ and node3 on port ${first + 2};`;
    t.regex(output, new RegExp(greeting, "m"));
    return output.split("\n").filter((line) => !line.startsWith("concord console: "));
  };
  return { ...shell, first, command, session };
}

test.serial("a console stores values, and the help names the command that reopens them", async (t) => {
  const { run, session } = await openConsoles(t);
  const dialogue = [
    ["put chave valor", "OK"],
    ["get chave", "Value: valor, VectorClock: map[node1:1]"],
    ["set frase duas palavras ", "OK"],
    ["get frase", "Value: duas palavras, VectorClock: map[node1:2]"],
    ["get falta", "Key not found."],
    ["sair", "Exiting..."],
  ] as const;
  const afterTheEnd = "get chave\n";
  const answers = await session(1, [...dialogue.map(([line]) => line), afterTheEnd]);
  t.deepEqual(
    answers,
    dialogue.map(([, reply]) => reply),
  );
  const help = await run("concord");
  const [, reopening] = /^ {2}data\/node1: (concord .*)$/m.exec(help.output) ?? [];
  t.regex((await run(reopening!, "get chave\n")).output, /^Value: valor/m);
});

test.serial("consoles find each other without a flag, and merge what they wrote apart", async (t) => {
  const { start, first, command, session } = await openConsoles(t);
  await session(1, ["put chave valor"]);
  t.deepEqual(await session(2, ["put chave outro", "put x 1", "delete x", "delete x"]), ["OK", "OK", "OK", "Key not found."]);
  const one = start(command(1));
  await replies(one, "get chave", "Value: valor, VectorClock: map[node1:1]");
  const [two, three] = [start(command(2)), start(`${command(3)} --cli-only`)] as const;
  await one.prints(`Peer http://localhost:${first + 1} is up`);
  for (const node of [one, two, three]) await replies(node, "get chave", "Value: outro, VectorClock: map[node1:1 node2:1]");

  await startTimedNode(t, { port: first + 3, name: "node4", peers: [`http://localhost:${first}`], log: { silent: true } });
  await replies(three, "nodes", "Node: node4, Status: alive");
  await replies(one, "help", /^\s*nodes /);
  two.type("quit\n");
  t.is(await two.exitCode, 0);
  await replies(one, "nodes", "Node: node2, Status: dead");
  three.type("exit\n");
  await three.prints("Exiting...");
  // With --cli-only, the log does not disturb the console.
  t.false(...someOf(three.lines, (line) => line.includes("Peer ")));
});

test.serial("a console looks for no peers if its folder was created with other flags", async (t) => {
  const { run, folder, command } = await openConsoles(t);
  const separate = await startNode({ port: 0, peers: [], folder: join(folder, "older"), log: { silent: true } });
  await separate.stop();
  const { output } = await run(`${command(3)} --cli-only --data=older`, "nodes\n");
  t.regex(output, /node3 does not look for node1 on port \d+ and node2 on port \d+, because older is a separate store; --peers=/);
  t.notRegex(output, /^Node: http/m);
});

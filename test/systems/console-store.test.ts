/** The store with a console, gossip and vector clocks. */
import { join } from "node:path";
import test from "ava";
import { startNode } from "../../lib/server/serve.ts";
import { startTimedNode } from "../support/nodes.ts";
import { freeRange } from "../support/ports.ts";
import { waitFor } from "../support/wait.ts";
import { openShell, type Started } from "./shell.ts";
import { someOf } from "../support/explained.ts";

/** Repeats a command that only reads, until the console gives this reply. */
function replies(node: Started, command: string, reply: string | RegExp): Promise<unknown> {
  node.lines.length = 0;
  return waitFor(`the reply ${reply}`, () => {
    node.type(`${command}\n`);
    return node.lines.find((line) => (typeof reply === "string" ? line === reply : reply.test(line)));
  });
}

test("consoles keep their values, find each other without a flag, and merge what they wrote apart", async (t) => {
  const { start, run, folder } = await openShell(t);
  const first = await freeRange(4);
  const command = (n: number): string => `CONCORD_FIRST_PORT=${first} concord --port=${first + n - 1} --id=node${n}`;
  const session = async (n: number, input: string): Promise<string[]> => {
    const { exitCode, output } = await run(`${command(n)} --cli-only`, input);
    t.is(exitCode, 0);
    t.regex(
      output,
      new RegExp(`^concord console: node${n} shares its data with node\\d on port \\d+ and node3 on port ${first + 2};`, "m"),
    );
    return output.split("\n").filter((line) => !line.startsWith("concord console: "));
  };
  t.deepEqual(await session(1, "put chave valor\nget chave\nset frase duas palavras \nget frase\nget falta\nsair\nget chave\n"), [
    ...["OK", "Value: valor, VectorClock: map[node1:1]", "OK", "Value: duas palavras, VectorClock: map[node1:2]"],
    ...["Key not found.", "Exiting..."],
  ]);
  const [, reopening] = /^ {2}data\/node1: (concord .*)$/m.exec((await run("concord")).output) ?? [];
  t.regex((await run(reopening!, "get chave\n")).output, /^Value: valor/m, "the help names the command that reopens the folder");
  t.deepEqual(await session(2, "put chave outro\nput x 1\ndelete x\ndelete x"), ["OK", "OK", "OK", "Key not found."]);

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
  t.false(...someOf(three.lines, (line) => line.includes("Peer ")));

  // A folder that was created with other flags may hold a store that its owner keeps separate.
  await (await startNode({ port: 0, peers: [], folder: join(folder, "older"), log: { silent: true } })).stop();
  await three.exitCode;
  const { output } = await run(`${command(3)} --cli-only --data=older`, "nodes\n");
  t.regex(output, /node3 does not look for node1 on port \d+ and node2 on port \d+, because older is a separate store; --peers=/);
  t.notRegex(output, /^Node: http/m);
});

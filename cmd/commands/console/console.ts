/**
 * `concord console`: an interactive prompt for a node in the same process, or for a remote node.
 *
 * On a terminal it offers history and completion. With piped input it prints only the replies, so that a program can parse them. The
 * console exits at the end of the input.
 */
import { createInterface, type Interface } from "node:readline";
import { createCommand, type Sources, type Terminal, type Values } from "../../cli/command.ts";
import { complete, execute, type ConsoleStore } from "./commands.ts";
import { remoteBackend, localBackend } from "./backends.ts";
import { EXIT, Failure, nodeFailure, usageFailure } from "../../cli/exit.ts";
import { withClient } from "../../cli/client.ts";
import { readOptions, SERVE_ARGS, SERVE_GROUPS } from "../serve.ts";
import { findNeighbours, FIRST_PORT, rememberNeighbours } from "./neighbours.ts";
import { rememberCommand } from "../../cli/last-command.ts";
import { mergeLines } from "../../cli/merge-lines.ts";
import { readCount } from "../../cli/settings.ts";
import { listenForStop } from "../../cli/signals.ts";

/** No --log flag: the console always prints a human-readable log above the prompt. */
const { log: _, ...NODE_ARGS } = SERVE_ARGS;

const FIRST_PORT_MAX = 65_533;

const args = {
  ...NODE_ARGS,
  port: { ...SERVE_ARGS.port, required: false, description: "The port to listen on." },
  peers: { ...SERVE_ARGS.peers, required: false, default: "", description: "Comma-separated URLs of the other nodes." },
  "cli-only": { type: "boolean", description: "Hides the node's log." },
  "first-port": {
    type: "string",
    valueHint: "8081",
    default: String(FIRST_PORT),
    description: "Without --peers, node1 on this port and node2 and node3 on the next two find each other.",
  },
  node: { type: "string", valueHint: "URL", description: "Connects to this running node instead of starting one." },
} as const;

export const consoleCommand = createCommand({
  name: "console",
  summary: "runs a node with a prompt",
  details: [
    "Starts a node like concord serve and reads commands: put KEY VALUE (or set), get KEY, delete KEY, nodes, help, exit (or quit, " +
      "sair). A value may contain spaces. Valid JSON is stored as JSON, anything else as a string. The vector clock lists each node " +
      "that wrote one of the key's values, with the counter of that write.",
    "Redis commands such as hset, sadd, incr, expire and scan also work, and print their replies like redis-cli. In those commands, " +
      "put quotes around values that contain spaces.",
    "On a terminal, the console has history and completes commands and keys with Tab. With piped input, it reads one command per " +
      "line, shows no prompt, and exits at the end of the input.",
  ],
  args,
  groups: SERVE_GROUPS,
  conflicts: [["data", "memory"]],
  lists: ["peers", "join", "merge", "allow-origin"],
  examples: [
    ["concord console --port=8081 --id=node1 --cli-only", "start a node that finds node2 on port 8082 and node3 on 8083"],
    ["concord console --port=8084 --id=node4 --peers=http://localhost:8081", "add a node, which discovers the others through node1"],
    ["concord console --node=http://localhost:8001", "connect to a running node"],
    ["echo 'get hello' | concord console --node=http://localhost:8001", "read commands from a pipe"],
  ],
  run: runConsole,
});

async function runConsole(values: Values<typeof args>, terminal: Terminal, sources: Sources): Promise<number> {
  // CONCORD_NODE may be set for other commands, and the command line takes precedence.
  if (values.node !== undefined && !(sources.get("port") === "--port" && sources.get("node") !== "--node")) {
    if (values.port !== undefined)
      throw usageFailure("--node connects to a running node and --port starts a new one: use only one of them");
    return withClient({ ...values, node: values.node }, async (client, connection) => {
      const { name } = await client.status();
      return runPrompt(remoteBackend(client, name, connection), terminal);
    });
  }
  const { port } = values;
  if (port === undefined) throw usageFailure("--port is missing: add --port=8081, or --node=URL to connect to a running node");
  return withOwnNode({ ...values, port }, terminal, sources);
}

async function withOwnNode(values: Values<typeof args> & { readonly port: string }, terminal: Terminal, sources: Sources): Promise<number> {
  let prompt: Interface | undefined;
  // Print log lines above the input line, then redraw the input line.
  const stream = {
    isTTY: terminal.stdout.isTTY === true,
    write(text: string): void {
      const isTyping = prompt !== undefined && terminal.stdout.isTTY === true;
      terminal.stdout.write(isTyping ? `\r\u001b[K${text}` : text);
      if (isTyping) prompt?.prompt(true);
    },
  };
  const { startNode } = await import("../../../lib/server/serve.ts");
  const given = readOptions(values, sources);
  const neighbours = findNeighbours(given, readCount("first-port", values["first-port"], 1, FIRST_PORT_MAX), sources);
  const options = { ...given, peers: neighbours?.peers ?? given.peers, log: { silent: values["cli-only"], stream } };
  const node = await startNode(options).catch((error: unknown) => {
    throw nodeFailure(error);
  });
  if (given.folder !== undefined && neighbours?.peers[0] !== undefined) rememberNeighbours(given.folder);
  if (given.folder !== undefined) rememberCommand(given.folder, "console", values, sources);
  // On standard error, so that piped output holds only replies.
  for (const line of [...(neighbours === undefined ? [] : [neighbours.line]), ...(values["cli-only"] ? [] : mergeLines(given.merge))])
    terminal.stderr.write(`concord console: ${line}\n`);
  let hasInput = terminal.stdin.isTTY === true;
  const onOpen = (opened: Interface): void => {
    prompt = opened.once("line", () => (hasInput = true));
  };
  try {
    const failed = node.failed.then((error): never => {
      throw new Failure(EXIT.storage, `the node has stopped: ${error.message}`, { cause: error });
    });
    const exitCode = await Promise.race([failed, runPrompt(localBackend(node), terminal, onOpen)]);
    // A service or a background job has empty input, and would otherwise end at once without a message.
    if (!hasInput)
      terminal.stderr.write("concord console: stopped without any input; to run a node without a prompt, use concord serve with --peers\n");
    return exitCode;
  } finally {
    prompt = undefined;
    await node.stop();
  }
}

/** Executes commands one at a time, until the input ends, the user types exit, or a signal arrives. */
async function runPrompt(
  backend: ConsoleStore,
  { stdin, stdout, stderr, exit }: Terminal,
  onOpen?: (prompt: Interface) => void,
): Promise<number> {
  const isInteractive = stdin.isTTY === true && stdout.isTTY === true;
  const input = stdin as unknown as NodeJS.ReadableStream;
  const output = stdout as unknown as NodeJS.WritableStream;
  const completer = (line: string, done: (error: null, found: [string[], string]) => void): void => {
    void complete(backend, line).then((found) => done(null, found));
  };
  const prompt = createInterface({ input, prompt: "> ", ...(isInteractive ? { output, completer, terminal: true } : { terminal: false }) });
  onOpen?.(prompt);
  const stop = listenForStop(() => {
    stderr.write("concord console: forced to stop; acknowledged writes are safe\n");
    exit(EXIT.interrupted);
  });
  void stop.requested.then(() => prompt.close());
  prompt.on("SIGINT", () => prompt.close());
  try {
    if (isInteractive) prompt.prompt();
    for await (const line of prompt) {
      const answer = await execute(backend, line);
      if (answer.text !== "") stdout.write(`${answer.text}\n`);
      if (answer.ends) return EXIT.done;
      if (isInteractive) prompt.prompt();
    }
    if (isInteractive) stdout.write("\nExiting...\n");
    return EXIT.done;
  } finally {
    prompt.close();
    stop.dispose();
  }
}

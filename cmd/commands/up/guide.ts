/** The guide that `concord up` prints: the nodes' addresses, and commands to paste into another terminal. */
import { table, type Paint } from "../../cli/terminal.ts";
import type { ChildNode, Ended } from "./child.ts";
import type { Program } from "./plan.ts";

const WORDS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"];

export function renderGuide(
  children: readonly ChildNode[],
  program: Program,
  page: string,
  paint: Paint,
  mode: readonly string[] = [],
): string {
  const alone = children.length === 1;
  const nodes = children.map(({ plan, pid }) => [`  ${plan.name}`, plan.url, `pid ${pid}`, plan.folder ?? "in memory"]);
  const steps = alone ? stepsAlone(children, program) : stepsTogether(children, program, page);
  return [
    "",
    ...mode,
    alone ? "One node is up:" : `${capitalise(WORDS[children.length] ?? String(children.length))} nodes are up and see each other:`,
    ...table(nodes),
    "",
    `View ${alone ? "it" : "them"} in a browser: ${paint("bold", page)}`,
    "",
    "Try these commands in another terminal, in this folder:",
    ...steps.flatMap(({ description, commands }) => [
      `  ${paint("gray", `# ${description}`)}`,
      ...commands.map((command) => `  ${command}`),
    ]),
    "",
    `Ctrl-C stops ${alone ? "it" : "all of them"}.`,
    "",
  ].join("\n");
}

interface Step {
  readonly description: string;
  readonly commands: readonly string[];
}

function stepsAlone([child]: readonly ChildNode[], { shown }: Program): Step[] {
  const at = `localhost:${child?.plan.port}`;
  return [
    { description: "write a key and read it back", commands: [writeCommand(at, "hello", "world"), readCommand(at, "hello")] },
    { description: "show the node's status", commands: [`${shown} status --node=http://${at}`] },
  ];
}

function stepsTogether(children: readonly ChildNode[], { shown }: Program, page: string): Step[] {
  const [first, second] = children;
  const last = children.at(-1);
  if (first === undefined || second === undefined || last === undefined) return [];
  const [here, away, there] = [first, second, last].map(({ plan }) => `localhost:${plan.port}`) as [string, string, string];
  const copies = Number(first.plan.argv.find((flag) => flag.startsWith("--copies="))?.split("=")[1] ?? Infinity);
  const [w, who] = copies < children.length ? [copies, "every holder of the key"] : [children.length, "every node"];
  return [
    {
      description: `write on one node and read on another (w=${w} waits until ${who} has the write)`,
      commands: [writeCommand(here, "hello", "world", `?w=${w}`), readCommand(there, "hello")],
    },
    ...lockSteps(first.plan.argv, here, there),
    {
      description: `kill ${second.plan.name} and write while it is down`,
      // After SIGTERM it could still answer the read below, if the commands are pasted together.
      commands: [`kill -9 ${second.pid}`, writeCommand(here, "missed", "while away")],
    },
    {
      description: "start it again and read the write that it missed",
      // Through this process, so that Ctrl-C stops it too.
      commands: [
        `curl -fsS -o /dev/null -X POST ${page}/up/nodes/${second.plan.name}/start`,
        readCommand(away, "missed", "-s --retry 30 --retry-delay 1 --retry-connrefused "),
      ],
    },
    ...(copies === Infinity
      ? []
      : [{ description: "see which nodes hold which partitions", commands: [`${shown} ring --node=${first.plan.url}`] }]),
    { description: "check which nodes are up and in sync", commands: [`${shown} status --node=http://${here}`] },
  ];
}

/** Only for a cluster whose keys under lock: are agreed. */
function lockSteps(argv: readonly string[], here: string, there: string): Step[] {
  if (!argv.some((flag) => /^--merge=(?:.*,)?lock:=agreed(?:,|$)/.test(flag))) return [];
  const commands = [here, there].map((at, i) => `curl -X PUT '${at}/v1/locks/lock:hello?holder=worker${i + 1}&ttl=60'`);
  return [{ description: "take a lock on two nodes: only the first succeeds", commands }];
}

function writeCommand(at: string, key: string, value: string, query = ""): string {
  return `curl ${query === "" ? `${at}/store` : `'${at}/store${query}'`} -d '{"key":"${key}","value":"${value}"}'`;
}

function readCommand(at: string, key: string, flags = ""): string {
  return `curl ${flags}'${at}/store/key?key=${key}'`;
}

/** Reports a node that exited unexpectedly. */
export function endedLine({ plan, pid }: ChildNode, end: Ended): string {
  return `${plan.name} (pid ${pid}) ${reasonOf(end)}; to start it again: ${plan.commandLine}`;
}

export function reasonOf({ exitCode, signal }: Ended): string {
  if (signal !== null) return `was killed by ${signal}`;
  if (exitCode === null) return "could not be started";
  return exitCode === 0 ? "has stopped" : `has stopped with exit code ${exitCode}`;
}

function capitalise(word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1);
}

/** `concord lesson`: lists the lessons and checks their exercises. Those checks are read-only; a step's checks start nodes of their own. */
import { CLIENT_FLAGS, withClient, type ClientValues } from "../../cli/client.ts";
import { createCommand, withTrailingWords, type Command } from "../../cli/command.ts";
import { EXIT, usageFailure } from "../../cli/exit.ts";
import { checkStep } from "./build/check-step.ts";
import { LESSONS, type Lesson } from "./course.ts";
import { viewOf, type Missing } from "./cluster-view.ts";
import { checkOwnRule, OWN_RULE_GOALS } from "./own-rule.ts";
import { createPaint, printable, table, type Output, type Paint } from "../../cli/terminal.ts";

const withWords = withTrailingWords(withProgram);

export const lesson: Command = {
  flags: withWords.flags,
  run(argv, terminal) {
    // Otherwise the program's words would be taken for arguments of this command.
    const lacksDashes =
      argv.some((word) => /^--?step\b/.test(word)) && !argv.includes("--") && !argv.some((word) => /^--?h(?:elp)?$/.test(word));
    return withWords.run(lacksDashes ? argv.filter((word) => /^--?step\b|^(?:\d|all)$/.test(word)) : argv, terminal);
  },
};

function withProgram(command: readonly string[]): Command {
  return createCommand({
    name: "lesson",
    summary: "lists the lessons and checks their exercises",
    details: [
      "Without a number, lists the lessons and their paths in the repository. With a number, shows that lesson's exercises. With " +
        "--check, inspects the running nodes and reports what is still missing for each goal.",
      "With --step, checks a node that you have written in any language (examples/build-your-own/README.md). It runs the command after " +
        "-- three times, and then writes, kills, restarts and cuts. A step includes the steps before it, and --step=all prints a score.",
      "Exit code 1: a goal is not reached yet.",
    ],
    args: {
      number: { type: "positional", required: false, description: "The number of the lesson." },
      check: { type: "boolean", description: "Checks the exercises against the running nodes. Changes nothing." },
      rule: { type: "string", valueHint: "FILE", isPath: true, default: "data/rule.ts", description: "For lesson 11: your merge rule." },
      step: { type: "string", valueHint: "1", description: "Checks your own node against this step of the course: 1 to 5, or all." },
      only: { type: "string", valueHint: "NAME", description: "With --step: runs only the checks with these names, separated by commas." },
      json: { type: "boolean", description: "With --step: prints the score and all results as one line of JSON." },
      seed: { type: "string", valueHint: "42", description: "With --step: repeats the requests of an earlier run." },
      wait: { type: "string", valueHint: "6", default: "6", description: "With --step: seconds that an answer or a repair may take." },
      ...CLIENT_FLAGS,
    },
    conflicts: [["step", "check"]],
    typed: ["only", "json"],
    examples: [
      ["concord lesson", "list all lessons"],
      ["concord lesson 1 --check", "check lesson 1 against the node on port 8001 and its peers"],
      ["concord lesson 11 --check --rule=data/rule.ts", "test your merge rule in the simulator"],
      ["concord lesson --step=3 -- python3 node.py", "check your own node against step 3"],
      ["concord lesson --step=all --json -- ./node", "grade a node"],
    ],
    async run({ step, only, seed, wait, json, ...values }, terminal) {
      if (step !== undefined && values.number === undefined) return checkStep({ step, only, seed, wait, json, command }, terminal);
      if (step !== undefined || only !== undefined || json || command.length > 0)
        throw usageFailure("to check your own node, write: concord lesson --step=1 -- COMMAND");
      return runLesson(values, terminal.stdout);
    },
  });
}

type LessonValues = ClientValues & { readonly number: string | undefined; readonly check: boolean; readonly rule: string };

async function runLesson({ number, check, rule, ...connection }: LessonValues, stdout: Output): Promise<number> {
  const paint = createPaint(stdout);
  if (number === undefined) {
    if (check) throw usageFailure("--check needs the number of a lesson, such as: concord lesson 1 --check");
    stdout.write(`${list(paint).join("\n")}\n`);
    return EXIT.done;
  }
  const chosen = /^\d+$/.test(number) ? LESSONS[Number(number)] : undefined;
  if (chosen === undefined) throw usageFailure(`there is no lesson ${JSON.stringify(number)}; the lessons are 0 to ${LESSONS.length - 1}`);
  const goals = chosen.exercises?.map(({ goal }) => goal) ?? OWN_RULE_GOALS;
  if (!check) {
    stdout.write(`${[...heading(number, chosen, paint), "", ...goals.map((goal, i) => `  ${i + 1}. ${goal}`)].join("\n")}\n`);
    return EXIT.done;
  }
  const { exercises } = chosen;
  const missing = exercises === undefined ? await checkOwnRule(rule) : await checkAll(exercises, connection);
  stdout.write(`${results(goals, missing, paint).join("\n")}\n`);
  return missing.every((gap) => gap === undefined) ? EXIT.done : EXIT.checkFailed;
}

function checkAll(exercises: NonNullable<Lesson["exercises"]>, connection: ClientValues): Promise<Missing[]> {
  return withClient(connection, async (client) => {
    const view = await viewOf(client, (node, use) => withClient({ ...connection, node }, use));
    return Promise.all(exercises.map(({ check }) => check(view)));
  });
}

function list(paint: Paint): string[] {
  const rows = LESSONS.map(({ title, folder }, i) => [String(i).padStart(2), title, `examples/${folder}/README.md`]);
  return [
    ...table(rows),
    "",
    paint("gray", "The paths refer to a clone of the repository. Each lesson starts with a guess and ends with two exercises."),
    paint("gray", "To write a node yourself, follow examples/build-your-own/README.md."),
  ];
}

function heading(number: string, { title, folder }: Lesson, paint: Paint): string[] {
  return [paint("bold", `${number}. ${title}`), `examples/${folder}/README.md`];
}

function results(goals: readonly string[], missing: readonly Missing[], paint: Paint): string[] {
  return goals.flatMap((goal, i) => {
    const gap = missing[i];
    if (gap === undefined) return [`${paint("green", "✓")} ${goal}`];
    return [`${paint("yellow", "✗")} ${goal}`, `  Missing: ${printable(gap)}.`];
  });
}

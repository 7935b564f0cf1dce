/** `concord lesson`: lists the lessons and checks their exercises. Checks are read-only, so they can be run at any time. */
import { CLIENT_FLAGS, withClient, type ClientValues } from "../../cli/client.ts";
import { createCommand } from "../../cli/command.ts";
import { EXIT, usageFailure } from "../../cli/exit.ts";
import { LESSONS, type Lesson } from "./course.ts";
import { viewOf, type Missing } from "./cluster-view.ts";
import { checkOwnRule, OWN_RULE_GOALS } from "./own-rule.ts";
import { createPaint, printable, table, type Paint } from "../../cli/terminal.ts";

export const lesson = createCommand({
  name: "lesson",
  summary: "lists the lessons and checks their exercises",
  details: [
    "Without a number, lists the lessons and their paths in the repository. With a number, shows that lesson's exercises. With " +
      "--check, inspects the running nodes and reports what is still missing for each goal.",
    "Exit code 1: a goal is not reached yet.",
  ],
  args: {
    number: { type: "positional", required: false, description: "The number of the lesson." },
    check: { type: "boolean", description: "Checks the exercises against the running nodes. Changes nothing." },
    rule: { type: "string", valueHint: "FILE", default: "data/rule.ts", description: "For lesson 11: your merge rule." },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord lesson", "list all lessons"],
    ["concord lesson 1 --check", "check lesson 1 against the node on port 8001 and its peers"],
    ["concord lesson 11 --check --rule=data/rule.ts", "test your merge rule in the simulator"],
  ],
  async run({ number, check, rule, ...connection }, { stdout }) {
    const paint = createPaint(stdout);
    if (number === undefined) {
      if (check) throw usageFailure("--check needs the number of a lesson, such as: concord lesson 1 --check");
      stdout.write(`${list(paint).join("\n")}\n`);
      return EXIT.done;
    }
    const chosen = /^\d+$/.test(number) ? LESSONS[Number(number)] : undefined;
    if (chosen === undefined)
      throw usageFailure(`there is no lesson ${JSON.stringify(number)}; the lessons are 0 to ${LESSONS.length - 1}`);
    const goals = chosen.exercises?.map(({ goal }) => goal) ?? OWN_RULE_GOALS;
    if (!check) {
      stdout.write(`${[...heading(number, chosen, paint), "", ...goals.map((goal, i) => `  ${i + 1}. ${goal}`)].join("\n")}\n`);
      return EXIT.done;
    }
    const { exercises } = chosen;
    const missing = exercises === undefined ? await checkOwnRule(rule) : await checkAll(exercises, connection);
    stdout.write(`${results(goals, missing, paint).join("\n")}\n`);
    return missing.every((gap) => gap === undefined) ? EXIT.done : EXIT.checkFailed;
  },
});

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

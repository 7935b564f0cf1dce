/**
 * `concord lesson`: the lessons of the course, and whether the goals of a lesson's exercises are reached.
 *
 * It looks at the nodes as they are and changes nothing, so that it can be asked as often as one likes, on the way there as well.
 */
import { CLIENT_FLAGS, withClient } from "../../cli/client.ts";
import { createCommand } from "../../cli/command.ts";
import { EXIT, usageFailure } from "../../cli/exit.ts";
import { LESSONS, type Lesson } from "./course.ts";
import { viewOf, type Missing } from "./cluster-view.ts";
import { checkOwnRule, OWN_RULE_GOALS } from "./own-rule.ts";
import { createPaint, printable, table, type Paint } from "../../cli/terminal.ts";

export const lesson = createCommand({
  name: "lesson",
  summary: "the lessons, and whether you have solved their exercises",
  details: [
    "Without a number it lists the lessons, and where to read them in a clone of the repository. With one it says what the exercises of that lesson are, and with --check " +
      "whether their goals are reached at the nodes that run, and what is missing.",
    "Exit code 1: something is missing.",
  ],
  args: {
    number: { type: "positional", required: false, description: "Of the lesson." },
    check: { type: "boolean", description: "Looks at the nodes, and changes nothing." },
    rule: { type: "string", valueHint: "FILE", default: "data/rule.ts", description: "For lesson 11: your merge rule." },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord lesson", "all of them"],
    ["concord lesson 1 --check", "at the node on 8001, and those that it knows"],
    ["concord lesson 11 --check --rule=data/rule.ts", "has the simulator judge a merge rule"],
  ],
  async run({ number, check, rule, ...asking }, { stdout }) {
    const paint = createPaint(stdout);
    if (number === undefined) {
      if (check) throw usageFailure("--check needs the number of a lesson, such as: concord lesson 1 --check");
      stdout.write(`${list(paint).join("\n")}\n`);
      return EXIT.done;
    }
    const chosen = /^\d+$/.test(number) ? LESSONS[Number(number)] : undefined;
    if (chosen === undefined) throw usageFailure(`there is no lesson ${JSON.stringify(number)}; there are 0 to ${LESSONS.length - 1}`);
    const goals = chosen.exercises?.map(({ goal }) => goal) ?? OWN_RULE_GOALS;
    if (!check) {
      stdout.write(`${[...heading(number, chosen, paint), "", ...goals.map((goal, i) => `  ${i + 1}. ${goal}`)].join("\n")}\n`);
      return EXIT.done;
    }
    const { exercises } = chosen;
    const missing = exercises === undefined ? await checkOwnRule(rule) : await withClient(asking, (client) => checkAll(exercises, client));
    stdout.write(`${results(goals, missing, paint).join("\n")}\n`);
    return missing.every((what) => what === undefined) ? EXIT.done : EXIT.notYet;
  },
});

async function checkAll(exercises: NonNullable<Lesson["exercises"]>, client: Parameters<typeof viewOf>[0]): Promise<Missing[]> {
  const view = await viewOf(client);
  return Promise.all(exercises.map(({ check }) => check(view)));
}

function list(paint: Paint): string[] {
  const rows = LESSONS.map(({ title, folder }, i) => [String(i).padStart(2), title, `examples/${folder}/README.md`]);
  return [
    ...table(rows),
    "",
    paint("gray", "They are in a clone of the repository. Each begins with a guess, and ends with two exercises."),
  ];
}

function heading(number: string, { title, folder }: Lesson, paint: Paint): string[] {
  return [paint("bold", `${number}. ${title}`), `examples/${folder}/README.md`];
}

function results(goals: readonly string[], missing: readonly Missing[], paint: Paint): string[] {
  return goals.flatMap((goal, i) => {
    const what = missing[i];
    if (what === undefined) return [`${paint("green", "✓")} ${goal}`];
    return [`${paint("yellow", "✗")} ${goal}`, `  Missing: ${printable(what)}.`];
  });
}

/** Command lines of released versions are still accepted and have the same meaning. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import type { Command, Terminal } from "../../cmd/cli/command.ts";
import { ROOT } from "../support/launch.ts";
import { flagsLost, parseHelp, type Commands } from "./flags.ts";
import { unintended } from "./intended-changes.ts";
import { readRecorded, releases } from "./releases.ts";

test("every released command, flag and default still exists, and no new argument is required", async (t) => {
  const today = await commandsOfToday();
  t.true(Object.keys(today).length >= 15, Object.keys(today).join(" "));
  t.deepEqual(
    unintended(
      releases.flatMap((release) => flagsLost(readRecorded(release, "flags.json"), today)),
      "concord",
    ),
    [],
  );
});

test("flagsLost reports removed, changed and newly required arguments, but not optional ones", (t) => {
  const help = (flags: string, words = "KEY") =>
    `concord x: y\n\nUsage\n  concord x ${words} [flags]\n\nFlags\n${flags}\n  --help  Shows this.\n\nEach`;
  const port = "  --port=8001  The port. Default:\n               80.";
  const then = { x: parseHelp(help(`${port}\n  --json       Prints JSON; see --port=1.`)) };
  t.deepEqual(then.x, {
    words: ["KEY"],
    flags: { port: { hasValue: true, required: false, default: "80" }, json: { hasValue: false, required: false } },
  });
  const lost = (flags: string, words?: string) => flagsLost(then, { x: parseHelp(help(flags, words)) });
  const json = "  --json  Prints JSON.";
  t.deepEqual(lost(`${port}\n${json}\n  --more=1  More.`, "KEY [VALUE]"), []);
  t.deepEqual(lost(`${port}\n${json}`, "[KEY]"), [], "an argument may become optional");
  t.deepEqual(lost(port), ["concord x --json is gone"]);
  t.regex(lost(`  --port=8001  The port. Default: 81.\n${json}`).join(), /^concord x --port is .*81.* it was .*80/);
  t.deepEqual(lost(`${port}\n${json}\n  --id=a  The name. Required.`), ["concord x --id is required; it was not"]);
  t.deepEqual(lost(`${port}\n${json}`, "KEY VALUE"), ["concord x takes KEY VALUE; it took KEY"]);
  t.deepEqual(flagsLost(then, {}), ["concord x is gone"]);
});

/** The help of every command that a file in cmd/commands exports. */
async function commandsOfToday(): Promise<Commands> {
  const files = readdirSync(join(ROOT, "cmd/commands"), { recursive: true, encoding: "utf8" }).filter(
    (name) => name.endsWith(".ts") && readFileSync(join(ROOT, "cmd/commands", name), "utf8").includes("createCommand({"),
  );
  const modules = await Promise.all(
    files.map((file) => import(`../../cmd/commands/${file.slice(0, -3)}.ts`) as Promise<Record<string, unknown>>),
  );
  const commands = modules.flatMap((module) => Object.values(module)).filter(isCommand);
  const helps = await Promise.all(commands.map(helpOf));
  return Object.fromEntries(helps.map((help) => [/^USAGE concord (\S+)/m.exec(help)?.[1], parseHelp(help)]));
}

function isCommand(value: unknown): value is Command {
  return typeof value === "object" && value !== null && "run" in value;
}

async function helpOf(command: Command): Promise<string> {
  let text = "";
  const output = { write: (more: string) => void (text += more) };
  await command.run(["--help"], { stdout: output, env: {} } as unknown as Terminal);
  return text;
}

/** A slip in a right settings file either changes nothing, or keeps the node from starting. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import * as fc from "fast-check";
import { createCommand } from "../../cmd/cli/command.ts";
import { loadEnvFiles } from "../../cmd/cli/env-file.ts";
import { refuseMisspelt, unknownVariables } from "../../cmd/cli/environment.ts";
import { Failure } from "../../cmd/cli/exit.ts";
import { readOptions, SERVE_ARGS, SERVE_RULES } from "../../cmd/commands/serve.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import { checkOptions, type ServeOptions } from "../../lib/server/options.ts";
import { holds } from "../support/property.ts";
import { temporaryFolder } from "../support/teardown.ts";

const RIGHT = [
  "CONCORD_PORT=8001",
  "CONCORD_ID=n1",
  "LANG=C",
  "CONCORD_DATA=/srv/store",
  "https_proxy=none",
  'CONCORD_CLUSTER_KEY_FILE="/etc/concord/cluster key"',
  'GREETING="hello"',
  "CONCORD_TOKEN_FILE=/etc/concord/tokens",
  "CONCORD_PEERS=http://localhost:8002,http://localhost:8003",
  "CONCORD_MERGE=tags/=union",
  "CONCORD_SCRUB=0 3 * * 0",
  "CONCORD_EVERY=1d",
  "CONCORD_BACKUPS=/srv/backups",
];

/** The steps of `concord serve` up to its start. */
async function optionsOf(path: string, lines: readonly string[], others: Record<string, string> = {}): Promise<ServeOptions> {
  writeFileSync(path, lines.join("\n"));
  let options!: ServeOptions;
  const serve = createCommand({
    ...{ name: "serve", summary: "", examples: [], args: SERVE_ARGS, ...SERVE_RULES },
    async run(values, _, sources) {
      options = readOptions(values, sources);
      checkOptions(options);
      return 0;
    },
  });
  const env = { ...others };
  loadEnvFiles([`--env-file=${path}`], env, serve.flags);
  refuseMisspelt(env, unknownVariables(env, serve.flags), serve.flags);
  await serve.run([], { stdin: process.stdin, stdout: process.stdout, stderr: process.stderr, env, exit: () => undefined });
  return options;
}

const QUOTES = ['""', "''", "``", "“”", "‘’", "„“", "«»"];

/** Each changes the first of two neighbouring lines, or joins them. `n` picks the place or the kind. */
const SLIPS: Readonly<Record<string, (line: string, next: string, n: number) => string[]>> = {
  drop: inName((name, at) => name.slice(0, at) + name.slice(at + 1)),
  double: inName((name, at) => name.slice(0, at + 1) + name.slice(at)),
  swap: inName((name, at) => name.slice(0, at) + name.charAt(at + 1) + name.charAt(at) + name.slice(at + 2)),
  join: (line, next, n) => [line + ["", " ", "\t", ";", ", "][n % 5]! + next],
  "join a comment": (line, next, n) => [n % 2 === 0 ? `# The next setting${line}` : `${line}# The next setting`, next],
  "quote the line": (line, next, n) => [inQuotes(line, n), next],
  "quote the name": (line, next, n) => [line.replace(/^\w+/, (name) => inQuotes(name, n)), next],
  "quote the value": (line, next, n) => [line.replace(/="?(.*?)"?$/, (_, value: string) => `=${inQuotes(value, n)}`), next],
};

/** The name includes its `=`. */
function inName(edit: (name: string, at: number) => string): (typeof SLIPS)[string] {
  return (line, next, n) => [line.replace(/^\w+=/, (name) => edit(name, n % name.length)), next];
}

/** Both quotes, or only one of them. */
function inQuotes(text: string, n: number): string {
  const [open, close] = QUOTES[n % QUOTES.length]!;
  return [`${open}${text}${close}`, `${open}${text}`, `${text}${close}`][n % 3]!;
}

test("a slip does what was meant, or stops the start with its cause", async (t) => {
  const path = join(await temporaryFolder(t), "settings");
  const meant = await optionsOf(path, RIGHT);
  const orders = fc.shuffledSubarray(RIGHT, { minLength: RIGHT.length });
  const slips = fc.constantFrom(...Object.keys(SLIPS));
  let refused = 0;
  const property = fc.asyncProperty(orders, slips, fc.nat(RIGHT.length - 2), fc.nat(839), async (lines, slip, at, n) => {
    const slipped = lines.toSpliced(at, 2, ...SLIPS[slip]!(lines[at]!, lines[at + 1]!, n));
    const outcome = await optionsOf(path, slipped).catch((error: unknown) => error);
    if (!(outcome instanceof Failure || outcome instanceof ConcordError)) return assert.deepEqual(outcome, meant, slipped.join("\n"));
    assert.match(outcome.message, /line \d+|CONCORD_|--\w+|scrub/);
    refused++;
  });
  await holds(t, property, { numRuns: 1_200 });
  t.not(refused, 0);
});

test("the variables of Kubernetes, Docker and other programs pass", async (t) => {
  const path = join(await temporaryFolder(t), "settings");
  const lines = ["CONCORD_PEERS=", "CONCORD_PORT=1", "PASSWORD=a#b", "TITLE=“x”", "DATA_DIR=/x", "DISCORD_TOKEN_FILE=x"];
  const others = {
    ...{ CONCORD_SERVICE_HOST: "10.0.0.1", CONCORD_PORT_8001_TCP: "tcp://10.0.0.1:8001", CONCORD_PEERS_PORT: "tcp://10.0.0.1:8001" },
    ...{ CONCORD_NAME: "/app/concord", CONCORD_ENV_HOST: "x", CONCORD_UID: "1000", CONCORD_IP: "10.0.0.1", CONCORD_LOCK: "job" },
    SUDO_COMMAND: "env CONCORD_PORT=1 concord",
  };
  t.like(await optionsOf(path, lines, others), { port: 1 });
});

/** Parsing of the command line and the environment into a command's values. */
import { homedir } from "node:os";
import test from "ava";
import type { ArgsDef } from "citty";
import type { ArgumentRules } from "../../cmd/cli/arguments.ts";
import { createCommand, type CommandOptions } from "../../cmd/cli/command.ts";
import { unknownVariables } from "../../cmd/cli/environment.ts";
import { usageFailure } from "../../cmd/cli/exit.ts";
import { editDistance, suggest } from "../../lib/runtime/suggest.ts";
import { runCommand } from "./terminal.ts";

type Rules = ArgumentRules & Partial<Omit<CommandOptions<ArgsDef>, "args">>;
type Env = Readonly<Record<string, string>>;

const serve: Rules = {
  args: {
    port: { type: "string", valueHint: "8001", required: true },
    peers: { type: "string", valueHint: "URL" },
    pingfreq: { type: "string", valueHint: "10" },
    data: { type: "string", valueHint: "DIR", isPath: true },
    memory: { type: "boolean" },
    file: { type: "positional", required: false },
  },
  conflicts: [["data", "memory"]],
  lists: ["peers"],
};

const put: Rules = {
  args: { key: { type: "positional", required: true }, value: { type: "positional", required: false }, json: { type: "boolean" } },
};

/** Runs a command that prints its values, omitting unset and false ones. Returns the output, or the exit code and error. */
async function run(line: string, env: Env = {}, rules = serve): Promise<string> {
  const command = createCommand({
    name: "demo",
    summary: "prints its values",
    examples: [["concord demo --port=1", "an example"]],
    async run(values, { stdout }) {
      const set = Object.entries<unknown>(values).filter(([, value]) => value !== undefined && value !== false);
      stdout.write(set.map(([name, value]) => `${name}=${String(value)}`).join(" "));
      return 0;
    },
    ...rules,
  });
  const { exitCode, stdout, failure } = await runCommand(command, line === "" ? [] : line.split(" "), { env });
  return exitCode === 0 ? stdout : `${exitCode}: ${failure}`;
}

const accepted: readonly (readonly [line: string, values: string])[] = [
  ["--port=8001", "port=8001"],
  ["--port 8001", "port=8001"],
  ["-port=8001", "port=8001"],
  ["-port 8001 -memory", "port=8001 memory=true"],
  ["--port=1 --peers=", "port=1 peers="],
  ["--port=1 --peers=a --peers b,c", "port=1 peers=a,b,c"],
  ["--port=1 --data=a=b", "port=1 data=a=b"],
  ["--port -1 --peers --no-thing", "port=-1 peers=--no-thing"],
  ["--memory file --port=1", "port=1 memory=true file=file"],
  ["--memory=off --port=1 --data=d", "port=1 data=d"],
  ["--no-memory --port=1", "port=1"],
  ["--port=1 -- --no-memory", "port=1 file=--no-memory"],
  ["--port=1 -- --help", "port=1 file=--help"],
];

for (const [line, values] of accepted) test(`accepted: ${line}`, async (t) => t.is(await run(line), values));

const rejected: readonly (readonly [line: string, message: RegExp])[] = [
  ["", /^--port is missing: add --port=8001$/],
  ["--port", /^--port needs a value, such as --port=8001$/],
  ["--port --memory", /^--port needs a value/],
  ["--prot=1", /^unknown flag --prot; did you mean --port\?$/],
  ["-prot=1", /^unknown flag -prot; did you mean --port\?$/],
  ["--ping-freq=1", /did you mean --pingfreq\?$/],
  ["--pingFreq=1", /did you mean --pingfreq\?$/],
  ["--ping=1", /did you mean --pingfreq\?$/],
  ["--colour", /^unknown flag --colour; the flags are --port, --peers, --pingfreq, --data, --memory$/],
  ["--toString", /^unknown flag --toString/],
  ["--file=x --port=1", /^unknown flag --file/],
  ["--no-port", /^unknown flag --no-port/],
  ["--port=1 --port=2", /^--port is given twice$/],
  ["--port=1 --memory --data=d", /^--data and --memory cannot be used together/],
  ["--port=1 --memory=perhaps", /^--memory must be true or false, not "perhaps"$/],
  ["--port=1 a b", /^unexpected argument "b"/],
];

for (const [line, message] of rejected) {
  test(`rejected: ${line}`, async (t) => {
    const result = await run(line);
    t.is(result.slice(0, 3), "2: ");
    t.regex(result.slice(3), message);
  });
}

test("positionals: a negative number is a value, a dash is standard input, a missing one is named", async (t) => {
  t.is(await run("temperature -5.5", {}, put), "key=temperature value=-5.5");
  t.is(await run("k -", {}, put), "key=k value=-");
  t.is(await run("--json -- -k --v", {}, put), "key=-k value=--v json=true");
  t.is(await run("", {}, put), "2: the KEY is missing");
  t.is(await run("k big world", {}, put), '2: unexpected argument "world": put quotes around values that contain spaces');
});

test("a variable overrides a default, and a flag overrides a variable", async (t) => {
  const rules: Rules = { args: { "max-size": { type: "string", default: "1" }, "dry-run": { type: "boolean", default: true } } };
  const env = { CONCORD_MAX_SIZE: "2", CONCORD_DRY_RUN: "no" };
  t.is(await run("", {}, rules), "max-size=1 dry-run=true");
  t.is(await run("--no-dry-run", {}, rules), "max-size=1");
  t.is(await run("", env, rules), "max-size=2");
  t.is(await run("--max-size=1 --dry-run", env, rules), "max-size=1 dry-run=true");
});

test("help is shown before anything is checked", async (t) => {
  for (const line of ["--help --prot=1", "-h", "--port=1 -help", "--help=x"])
    t.regex(await run(line), /^USAGE concord demo \[OPTIONS\] --port=<8001> \[FILE\]$[^]*CONCORD_PORT[^]*# an example\n {2}concord demo/m);
});

test("quotes and a Windows line end are removed from a variable; ~ is expanded in paths only; a path has no control characters", async (t) => {
  t.is(await run("", { CONCORD_PORT: "8001\r", CONCORD_DATA: '"/data"' }), "port=8001 data=/data");
  t.is(await run("--port=1 --data=~/x"), `port=1 data=${homedir()}/x`);
  t.is(await run("--port=1", { CONCORD_DATA: "~" }), `port=1 data=${homedir()}`);
  t.is(await run("--port=1 --peers=~/x --data=a~"), "port=1 peers=~/x data=a~");
  t.is(await run("--port=1 --data=x\r"), '2: --data="x\\r" is not a valid path: it contains a control character');
});

test("unknown variables are found, and Kubernetes service variables are ignored", async (t) => {
  const kubernetes = {
    CONCORD_SERVICE_HOST: "10.0.0.1",
    CONCORD_PORT_8001_TCP: "tcp://10.0.0.1:8001",
    CONCORD_PORT: "tcp://10.0.0.1:8001",
    CONCORD_SENTINEL_PORT: "tcp://10.0.0.2:26379",
  };
  const env = { CONCORD_PINGFRQ: "3", CONCORD_ZZ: "1", CONCORD_DATA: "d", HOME: "/", ...kubernetes };
  t.deepEqual(unknownVariables(env, ["pingfreq", "data"]), ["CONCORD_PINGFRQ", "CONCORD_ZZ"]);
  t.regex(await run("", kubernetes), /--port is missing/);
});

test("variables supply missing flags and are validated like flags", async (t) => {
  t.is(await run("", { CONCORD_PORT: "1", CONCORD_PEERS: "" }), "port=1 peers=");
  t.is(await run("--port=2", { CONCORD_PORT: "1", CONCORD_MEMORY: "1" }), "port=2 memory=true");
  t.is(await run("--port=2 --memory", { CONCORD_DATA: "d" }), "port=2 memory=true", "a flag overrides a conflicting variable");
  t.is(await run("--port=2 --data=d", { CONCORD_MEMORY: "yes" }), "port=2 data=d");
  t.is(await run("--port=2", { CONCORD_DATA: "d" }, { ...serve, typed: ["data"] }), "port=2");
  t.regex(await run("--port=2", { CONCORD_MEMORY: "perhaps" }), /^2: CONCORD_MEMORY must be true or false/);
  t.regex(await run("--port=2", { CONCORD_MEMORY: "1", CONCORD_DATA: "d" }), /cannot be used together/);
});

test("an error about a flag names the variable that set it", async (t) => {
  const rules: Rules = { ...serve, run: () => Promise.reject(usageFailure("--port is not a number")) };
  t.is(await run("", { CONCORD_PORT: "x" }, rules), "2: CONCORD_PORT is not a number");
  t.is(await run("--port=x", { CONCORD_PORT: "1" }, rules), "2: --port is not a number");
});

test("only similar names are suggested", (t) => {
  const known = ["serve", "up", "put", "get", "del", "ls", "status", "simulate"];
  t.is(suggest("sreve", known), "serve");
  t.is(suggest("stat", known), "status");
  t.is(suggest("simlate", known), "simulate");
  t.is(suggest("STATUS", known), "status");
  t.is(suggest("delete", known), undefined);
  t.is(suggest("frobnicate", known), undefined);
  t.is(suggest("", known), undefined);
});

test("edit distance: one for each insertion, deletion, replacement and swap", (t) => {
  t.is(editDistance("", "abc"), 3);
  t.is(editDistance("port", "port"), 0);
  t.is(editDistance("prot", "port"), 1);
  t.is(editDistance("pot", "port"), 1);
  t.is(editDistance("kitten", "sitting"), 3);
});

test("all missing flags are named, unless another flag or variable makes them optional", async (t) => {
  const rules: Rules = {
    args: { port: serve.args["port"]!, peers: { type: "string", valueHint: "URL", required: true }, mqtt: { type: "string" } },
    unless: { peers: ["mqtt"] },
  };
  t.is(await run("", {}, rules), "2: --port and --peers are missing: add --port=8001 --peers=URL");
  t.is(await run("--port=1", {}, rules), "2: --peers is missing: add --peers=URL");
  t.is(await run("--port=1 --mqtt=embedded", {}, rules), "port=1 peers= mqtt=embedded");
  t.is(await run("--port=1", { CONCORD_MQTT: "embedded" }, rules), "port=1 peers= mqtt=embedded");
  t.is(await run("--port=1 --mqtt=embedded --peers=a", {}, rules), "port=1 peers=a mqtt=embedded");
});

test("flags that npm has kept for itself are refused with the right command, but npm's own settings are not", async (t) => {
  const npm = { npm_lifecycle_event: "start", npm_lifecycle_script: "node cmd/concord demo" };
  const kept = { ...npm, npm_config_port: "1", npm_config_data: "true", npm_config_memory: "true" };
  t.regex(await run("folder", kept), /^2: .*: npm start -- --port=1 --data=VALUE --memory$/);
  t.is(await run("--port=2", { ...npm, npm_config_port: "1" }), "port=2");
  t.is(await run("--port=2", { ...kept, npm_lifecycle_script: "node app.js" }), "port=2");
  t.is(await run("", { ...npm, npm_config_timeout: "60000" }, { args: { timeout: { type: "string" } } }), "");
});

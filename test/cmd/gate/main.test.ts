/** Runs the executable as a process and checks its output streams and exit codes. */
import { spawn } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { testWithNamespaces } from "../../support/conditions.ts";
import { freePort } from "../../support/ports.ts";
import { NodeProcess } from "../../support/processes.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { startTimedNode } from "../../support/nodes.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { including } from "../../support/explained.ts";

const concord = [process.execPath, ...MAIN].join(" ");

interface Result {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

function shell(line: string, env: Readonly<Record<string, string>> = {}): Promise<Result> {
  const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(CONCORD_|FORCE_COLOR$)/.test(name)));
  const child = spawn("sh", ["-c", line], { cwd: ROOT, env: { ...inherited, ...env }, stdio: ["ignore", "pipe", "pipe"] });
  const texts = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const) child[name].on("data", (chunk: Buffer) => (texts[name] += chunk.toString()));
  return new Promise((resolve) => child.once("close", (code) => resolve({ code, ...texts })));
}

test("--version, --help: on standard output, plain, exit code 0", async (t) => {
  const { version } = JSON.parse(readFileSync(`${ROOT}/package.json`, "utf8")) as { version: string };
  t.deepEqual(await shell(`${concord} --version`), { code: 0, stdout: `${version}\n`, stderr: "" });
  const help = await shell(`${concord} --help`);
  t.is(help.code, 0);
  t.is(help.stderr, "");
  for (const command of ["serve", "up", "put", "get", "del", "ls", "status", "repair", "keygen", "certs", "scrub", "simulate"])
    t.regex(help.stdout, new RegExp(`^ {2}${command} +\\w`, "m"));
  t.false(...including(help.stdout, "\u001b"));
  t.deepEqual(await shell(`${concord} help serve`), await shell(`${concord} serve --help`));
});

for (const [command, basics, advanced] of [
  ["", "up serve put get del ls status lesson", /^SECURITY\n\n {2}keygen /m],
  ["serve", "--port --peers --pingfreq --timeout --id --data --memory", /^BACKUPS\n\n {2}--every=/m],
  ["up", "--nodes --port --data --memory --pingfreq --timeout", /^RING\n\n {2}--copies=/m],
] as const)
  test(`the help of ${command || "concord"} has an example and the basics in its first 24 lines, and the rest under headings`, async (t) => {
    const { stdout } = await shell(`${concord} ${command} --help`);
    const screen = stdout.split("\n").slice(0, 24).join("\n");
    t.regex(screen, /^ {2}# .*\n {2}concord /m);
    t.regex(screen.match(/(?<=^ {2})[\w-]+(?==| {2})/gm)!.join(" "), new RegExp(`^${basics}`));
    t.regex(stdout, advanced);
  });

test("a misspelt variable prints a warning, but another command's variable does not", async (t) => {
  const { stderr } = await shell(`${concord} keygen /nowhere/key`, { CONCORD_TOKNS: "1", CONCORD_PINGFREQ: "3" });
  t.deepEqual(stderr.trimEnd().split("\n"), [
    "concord keygen: the variable CONCORD_TOKNS belongs to no flag and is ignored; did you mean CONCORD_TOKENS?",
    "concord keygen: /nowhere/key cannot be written: there is no such folder",
  ]);
});

test("a command loads no other command, and the list of commands loads none", async (t) => {
  const loaded = async (argv: string): Promise<string[]> => {
    // V8's coverage files list every script that ran, and the sources of each bundled one.
    const folder = await temporaryFolder(t);
    await shell(`${concord} ${argv}`, { NODE_V8_COVERAGE: folder, CONCORD_PINGFREQ: "3" });
    const coverage = readdirSync(folder).map((file) => readFileSync(join(folder, file), "utf8"));
    return [...new Set(Array.from(coverage.join().matchAll(/"file:[^"]*\/cmd\/commands\/([\w/-]+)\.ts"/g), ([, name]) => name!))];
  };
  t.deepEqual(await Promise.all([loaded("keygen --help"), loaded("--help")]), [["keygen"], []]);
});

test("the stack trace of an internal error names the source files", async (t) => {
  const fault = join(await temporaryFolder(t), "fault.cjs");
  writeFileSync(fault, 'process.stdout.write = (text, done) => { if (text !== "") throw new Error("planted"); done(); };');
  const { stderr } = await shell(`${concord} keygen --help`, { NODE_OPTIONS: `--require=${fault}` });
  t.regex(stderr, /internal error: .*Error: planted\n.*\/cmd\/cli\/command\.ts:\d+/s);
});

test("without a command, help goes to standard error and the exit code is 2", async (t) => {
  const { code, stdout, stderr } = await shell(concord);
  t.is(code, 2);
  t.is(stdout, "");
  t.regex(stderr, /\nUSAGE concord <command>/);
});

const rejected: readonly (readonly [argv: string, line: string])[] = [
  ["sreve", 'concord: unknown command "sreve"; did you mean serve? (concord --help)'],
  ["set k v", 'concord: unknown command "set"; did you mean put? (concord --help)'],
  ["rm k", 'concord: unknown command "rm"; did you mean del? (concord --help)'],
  ["toString", /* not looked up on Object.prototype */ 'concord: unknown command "toString"; the commands are up, serve,'],
  ["get k -_", "concord get: unknown flag -_;"],
  ["-prt=8001", "concord: unknown flag -prt=8001: put the command first; the commands are up, serve,"],
  ["-port=8001 --peers= --pingfrq=3", "concord serve: unknown flag --pingfrq; did you mean --pingfreq? (concord serve --help)"],
  ["--port=8001 --cli-only --ide=n1", "concord console: unknown flag --ide; did you mean --id? (concord console --help)"],
  ["serve -port=8001 --peers= --pingfrq=3", "concord serve: unknown flag --pingfrq; did you mean --pingfreq? (concord serve --help)"],
  [
    "serve --port=8001",
    "concord serve: --peers is missing: add --peers=http://localhost:8002,http://localhost:8003 (concord serve --help)",
  ],
  ["serve --port=8001 --peers= --host=0.0.0.0", "concord serve: --host=0.0.0.0 would let anyone on that network read and change the data:"],
  ["serve --port=8001 --peers= --host=0.0.0.0 --insecure", "concord serve: with --host=0.0.0.0 the peers need an address for this node:"],
  [
    "serve --port=8001 --peers= --tls-cert=a.crt",
    "concord serve: --tls-cert, --tls-key and --tls-ca must be used together; concord certs creates the three files (concord serve --help)",
  ],
  ["serve --port=8001 --peers= --cluster-key-file=none", "concord serve: the cluster key file none cannot be read: there is no such file"],
  ["up --cluster-key-file=none", "concord up: the cluster key file none cannot be read: there is no such file"],
  [
    "get k --token=hunter2",
    "concord get: --token is not supported, because other programs can read the command line; put the secret in a file and use --token-file=FILE",
  ],
  ["serve --port=1 --peers= --cluster-key hunter2", "concord serve: --cluster-key is not supported, because other programs can read"],
  ["get k --token-file=none", "concord get: the token file none cannot be read: there is no such file"],
  ["certs --hosts=http://a:1", 'concord certs: --hosts: "http://a:1" is not a host name or IP address: leave out http:// and the port'],
  ["serve --port=0 --peers=", "concord serve: with --port=0 there is no default data folder: add --data=DIR, --id=NAME or --memory"],
  [
    "serve --port=0 --peers= --memory --scrub=nightly",
    'concord serve: scrub is "nightly", which is not a cron expression: write "0 3 * * *" for every day at 03:00 UTC',
  ],
  ["up --nodes=0", 'concord up: --nodes must be a whole number from 1 to 16, not "0"'],
];

for (const [argv, line] of rejected) {
  test(`rejected in one line: concord ${argv}`, async (t) => {
    const { code, stdout, stderr } = await shell(`${concord} ${argv}`);
    t.is(code, 2);
    t.is(stdout, "");
    t.true(stderr.startsWith(line), stderr);
    t.is(stderr.split("\n").length, 2);
  });
}

test("a closed pipe is not an error: ls | head", async (t) => {
  const node = await startTimedNode(t, { log: { silent: true } });
  const write = (from: number): Promise<unknown> =>
    node.kv.write(Array.from({ length: 5_000 }, (_, i) => ({ key: `key ${from + i} ${"x".repeat(100)}`, value: Buffer.from("1") })));
  for (let from = 0; from < 20_000; from += 5_000) await write(from);
  const env = { CONCORD_NODE: `http://127.0.0.1:${node.port}` };
  const all = await shell(`${concord} ls | wc -l`, env);
  t.is(all.stdout.trim(), "20000");
  const { stdout, stderr } = await shell(`{ ${concord} ls; echo "exit code $?" >&2; } | head -n 1`, env);
  t.regex(stdout, /^key 0 x+\n$/);
  t.is(stderr, "exit code 0\n");
});

test("a command that changes data finishes although its output is closed", async (t) => {
  const [node, folder] = [await startTimedNode(t, { log: { silent: true } }), await temporaryFolder(t)];
  await node.kv.write(Array.from({ length: 3_000 }, (_, i) => ({ key: `key ${i}`, value: Buffer.from(`"${"x".repeat(2_000)}"`) })));
  const env = { CONCORD_NODE: node.url, TMPDIR: folder };
  await shell(`${concord} backup ${folder}/backup && ${concord} export --out=${folder}/export`, env);
  for (const command of [`restore ${folder}/backup --list`, `import ${folder}/export`]) {
    await node.command("FLUSHALL");
    await shell(`{ ${concord} ${command} --node=${node.url} 2>&1; echo $? > ${folder}/code; } | true`, env);
    t.deepEqual([readFileSync(`${folder}/code`, "utf8"), await node.command("DBSIZE")], ["0\n", "(integer) 3000"], command);
  }
  t.deepEqual(readdirSync(folder).sort(), ["backup", "code", "export"]);
});

testWithNamespaces("the folder of a running node is refused also from another PID namespace", async (t) => {
  const home = await temporaryFolder(t);
  const node = await new NodeProcess(t, await freePort(), { folder: `${home}/data` }).start();
  const command = `unshare --user --map-root-user --pid --fork --mount-proc ${concord} backup ${home}/file --data=${home}/data`;
  t.regex((await shell(command)).stderr, new RegExp(`is open in process ${node.pid}: stop that node`));
  await node.end("SIGKILL");
  t.like(await shell(command), { code: 0 });
});

test("a settings file that misspells a variable gets a warning", async (t) => {
  const file = join(await temporaryFolder(t), "settings");
  writeFileSync(file, "concord_token_file=tokens\n");
  t.regex((await shell(`${concord} --version --env-file=${file}`)).stderr, /for the flag --token-file, write CONCORD_TOKEN_FILE/);
});

test("a missing key is exit code 1, a missing node 3, each in one line", async (t) => {
  const node = await startTimedNode(t, { log: { silent: true } });
  t.deepEqual(await shell(`${concord} get nobody --node=http://127.0.0.1:${node.port}`), {
    code: 1,
    stdout: "",
    stderr: "concord get: key not found: nobody\n",
  });
  const { code, stderr } = await shell(`${concord} get k --node http://127.0.0.1:1`);
  t.is(code, 3);
  t.regex(stderr, /^concord get: no node answers at http:\/\/127\.0\.0\.1:1 \(connection refused\); choose another node .*\n$/);
});

test("JSON without a newline, binary data and an empty file survive a round trip with < and >", async (t) => {
  const node = await startTimedNode(t, { log: { silent: true } });
  const folder = await temporaryFolder(t);
  const files = { json: Buffer.from('{ "a": 1 }'), bytes: Buffer.from([0xff, 0, 0x0a]), empty: Buffer.alloc(0) };
  for (const [name, bytes] of Object.entries(files)) {
    writeFileSync(join(folder, name), bytes);
    const line = `${concord} put ${name} < ${folder}/${name} && ${concord} get ${name} > ${folder}/back`;
    t.is((await shell(line, { CONCORD_NODE: `http://127.0.0.1:${node.port}` })).stdout, "OK\n");
    t.deepEqual(readFileSync(join(folder, "back")), bytes, name);
  }
});

test("a node does not start with a variable that misspells an unset flag, or with a path that was not expanded", async (t) => {
  const refusals = [
    [{ CONCORD_TOKENS_FILE: "tokens" }, /CONCORD_TOKENS_FILE sets nothing; for the flag --token-file, write CONCORD_TOKEN_FILE/],
    [{ CONCORD_TOKENS: "tokens" }, /write CONCORD_TOKEN_FILE/],
    [{ concord_token_file: "tokens" }, /write CONCORD_TOKEN_FILE/],
    [{ CONCORD_DATA: "/vol # disk" }, /CONCORD_DATA contains " #"/],
    [{ CONCORD_DATA: "$HOME/store" }, /CONCORD_DATA contains "\$H"/],
  ] as const;
  for (const [env, message] of refusals) {
    const { code, stderr } = await shell(`${concord} serve --port=0 --peers=`, env);
    t.is(code, 2);
    t.regex(stderr, message);
  }
  const service = { CONCORD_PORT: "tcp://10.0.0.1:8001", CONCORD_SERVICE_HOST: "10.0.0.1", CONCORD_DATA_PORT: "tcp://10.0.0.1:1" };
  const harmless = { ...service, CONCORD_NAME: "/app/concord", CONCORD_LOCK: "job", CONCORD_TOKEN: "", CONCORD_PEERS_FILE: "x" };
  t.regex((await shell(`${concord} serve --port=x --peers=`, harmless)).stderr, /--port must be/);
});

test("no message shows the password or the token in an address", async (t) => {
  const lines = [
    "serve --port=0 --memory --join=me:PW@host:1",
    "get k '--node=http://host:1?token=PW'",
    "import redis://:PW@host",
    "import https://me:PW@host/file.csv",
    "status http://me:PW@host",
  ];
  for (const line of lines) {
    const { code, stderr } = await shell(`${concord} ${line}`);
    t.not(code, 0);
    t.regex(stderr, /^(?!.*PW).*…/s, line);
  }
});

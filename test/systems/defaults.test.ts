/** The default ports of the five stores, and the variables' effects, messages and warnings. No test here opens a port. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { createCommand } from "../../cmd/cli/command.ts";
import { loadEnvFiles } from "../../cmd/cli/env-file.ts";
import { unusedVariableLines } from "../../cmd/cli/seed-variables.ts";
import { findNeighbours, FIRST_PORT } from "../../cmd/commands/console/neighbours.ts";
import { readOptions, SERVE_ARGS, SERVE_RULES } from "../../cmd/commands/serve.ts";
import { runWithStreams } from "../cmd/terminal.ts";
import { temporaryFolder } from "../support/teardown.ts";

/** Parses the settings as `concord serve` does, without starting a node. */
async function settingsOf(variables: string, ...argv: string[]) {
  const env = Object.fromEntries(variables.split(" ").map((pair) => pair.split("="))) as Record<string, string>;
  let found: (ReturnType<typeof readOptions> & { readonly lines: string[] }) | undefined;
  const command = createCommand({
    ...{ name: "serve", summary: "", examples: [], args: SERVE_ARGS, ...SERVE_RULES },
    run(values, _, sources) {
      found = { ...readOptions(values), lines: unusedVariableLines(env, sources) };
      return Promise.resolve(0);
    },
  });
  const { failure } = await runWithStreams(command, argv, { env });
  return { ...found, failure };
}

test("NODE_ID alone means port 8080, and --mqtt alone 50051", async (t) => {
  t.like(await settingsOf("NODE_ID=a PORT= HOST="), { name: "a", port: 8080, folder: join("data", "a"), peers: [], lines: [] });
  t.like(await settingsOf("", "--mqtt", "mqtt://127.0.0.1:1883"), { port: 50051, mqtt: "mqtt://127.0.0.1:1883" });
});

test("keyspace notifications come from a flag or a variable", async (t) => {
  const variables = "NODE_ID=a CONCORD_NOTIFY_KEYSPACE_EVENTS=Ex";
  t.like(await settingsOf(variables), { notifyKeyspaceEvents: "Ex" });
  t.like(await settingsOf(variables, "--notify-keyspace-events=KA"), { notifyKeyspaceEvents: "KA" });
});

test("node1 to node3 on 8081 to 8083 look for each other, and no other console looks for anyone", (t) => {
  const peersOf = (name: string, port: number, ...flags: string[]) =>
    findNeighbours({ name, port }, FIRST_PORT, new Map(flags.map((flag) => [flag, `--${flag}`])))?.peers;
  t.deepEqual(peersOf("node1", 8081), ["http://localhost:8082", "http://localhost:8083"]);
  t.deepEqual(peersOf("node3", 8083), ["http://localhost:8081", "http://localhost:8082"]);
  const others = [peersOf("node2", 8081), peersOf("node1", 8001), peersOf("node4", 8084), peersOf("node1", 8081, "peers")];
  t.deepEqual(others, [undefined, undefined, undefined, undefined]);
});

test("cluster settings are read in either case, with Go's durations", async (t) => {
  const settings = "heartbeat_interval=1m30s message_timeout=500ms gossip_peer_count=2";
  const expected = { pingEveryMs: 90_000, timeoutMs: 1_000, gossipPeers: 2 };
  t.like(await settingsOf(`NODE_ID=a ${settings}`), { ...expected, lines: ["message_timeout=500ms is rounded up to 1s"] });
  t.like(await settingsOf(`NODE_ID=a ${settings.replace(/\w+=/g, (name) => name.toUpperCase())}`), expected);
  for (const [count, partitions] of Object.entries({ 3: 64, 64: 64, 65: 128, 1000: 256 }))
    t.like(await settingsOf(`NODE_ID=a CONCORD_COPIES=3 V_NODE_COUNT=${count}`), { partitions, lines: [] });
});

test("a variable without effect gets one line with the reason", async (t) => {
  const cases: readonly (readonly [variables: string, argv: string[], line: RegExp])[] = [
    ["NODE_ID=a v_node_count=100", [], /^v_node_count is ignored, because every node holds all keys; set CONCORD_COPIES=3/],
    ["NODE_ID=a TLS_CERT_PATH=a.crt", [], /^TLS_CERT_PATH is ignored, because TLS needs both/],
    ["NODE_ID=a heartbeat_interval=5s", ["--pingfreq=2"], /^heartbeat_interval is ignored, because --pingfreq takes precedence$/],
    ["NODE_ID=a RAFT_DIR=x", ["--port=1", "--peers="], /^NODE_ID, RAFT_DIR are ignored, because --port is used instead of PORT$/],
    ["PORT=2 SEED_NODE_ADDR=b:1", ["--port=1", "--peers="], /^SEED_NODE_ADDR is ignored, because NODE_ID is not set$/],
  ];
  for (const [variables, argv, line] of cases) {
    const { lines = [], partitions, tls } = await settingsOf(variables, ...argv);
    t.deepEqual([lines.length, partitions, tls], [1, undefined, undefined], variables);
    t.regex(lines[0]!, line);
  }
  t.like(await settingsOf("NODE_ID=a", "--port=1", "--peers="), { folder: join("data", "1") }, "an existing node keeps its folder");
});

test("an error names the variable as it was typed", async (t) => {
  const cases = {
    "heartbeat_interval=0s": /^heartbeat_interval must be .*not "0s"$/,
    "GOSSIP_PEER_COUNT=many": /^GOSSIP_PEER_COUNT must be/,
    "PORT=http": /^PORT must be/,
    "HOST=0.0.0.0": /^HOST=0.0.0.0 would let anyone/,
    "HOST=0.0.0.0 CONCORD_INSECURE=1": /^with HOST=0.0.0.0 the peers need an address/,
    "TLS_CERT_PATH=none/a.crt TLS_KEY_PATH=none/a.key": /ca\.crt does not exist: set TLS_CA_PATH, or .* concord certs/,
    "CONCORD_CLUSTERPB=other": /^CONCORD_CLUSTERPB must be concord or gokv/,
  };
  for (const [variables, message] of Object.entries(cases)) t.regex((await settingsOf(`NODE_ID=a ${variables}`)).failure, message);
});

test("--env-file: later files override earlier ones, the environment overrides both, and -- ends the flags", async (t) => {
  const folder = await temporaryFolder(t);
  const [first, second] = [join(folder, "first"), join(folder, "second")];
  writeFileSync(first, "\uFEFFA=1\r\nB=1\r\nC=1\r\n");
  writeFileSync(second, "export B='two words' # a comment\n");
  const env = { C: "own" };
  const rest = loadEnvFiles([`--env-file=${first}`, "lock", "-env-file", second, "--", "--env-file=other"], env);
  t.deepEqual([rest, env], [["lock", "--", "--env-file=other"], { A: "1", B: "two words", C: "own" }]);
  t.throws(() => loadEnvFiles([`--env-file=${folder}`], {}), { message: /cannot be read: it is a folder$/ });
  t.throws(() => loadEnvFiles(["--env-file"], {}), { message: /needs a value/ });
});

test("--primary takes an optional name, and --failover requires it", async (t) => {
  const alone = ["--port=8001", "--peers="];
  t.like(await settingsOf("", ...alone), { primary: undefined });
  t.like(await settingsOf("", "--primary", ...alone), { primary: true, failoverMs: undefined });
  t.like(await settingsOf("", ...alone, "--primary=jobs", "--failover=5"), { primary: "jobs", failoverMs: 5_000 });
  t.like(await settingsOf("CONCORD_PRIMARY=1 CONCORD_FAILOVER=2", ...alone), { primary: true, failoverMs: 2_000 });
  t.like(await settingsOf("CONCORD_PRIMARY=false", ...alone), { primary: false });
  t.regex((await settingsOf("", ...alone, "--failover=5")).failure ?? "", /--failover requires --primary/);
  t.regex((await settingsOf("", ...alone, "--primary=my master")).failure ?? "", /--primary must be at most 60 letters/);
});

/** Runs examples/containers without a container engine: each service is a process with the image's and the service's environment. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import test from "ava";
import { plainEnvironment } from "../../support/processes.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { createClient } from "../../support/patience.ts";
import { freePorts } from "../../support/ports.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { readText, unlessStalled } from "../test-lesson.ts";
import { compared } from "../../support/explained.ts";

const [COMPOSE, IMAGE, PAGE] = ["compose.yaml", "Containerfile", "README.md"].map((name) => readText(`examples/containers/${name}`)) as [
  string,
  string,
  string,
];
const SERVICES = new Map(Array.from(COMPOSE.matchAll(/^ {2}(n\d):\n((?: {4}.*\n)+)/gm), ([, name, block]) => [name!, block!]));
const COMMANDS = PAGE.split("\n").filter((line) => /^(mkdir|cp|node|docker) /.test(line));

/** Replaces the container's network and mounts by loopback ports and folders. */
function environmentOf(service: string, ports: readonly number[], home: string): NodeJS.ProcessEnv {
  const portOf = (name: string): string => String(ports[Number(name.slice(1)) - 1]);
  const settings = [/^ENV .*/m.exec(IMAGE)![0], /^x-settings:.*\n(?: .*\n)+/m.exec(COMPOSE)![0], SERVICES.get(service)!].join("\n");
  const fileOf = (secret: string): string => join(home, new RegExp(`^  ${secret}:\\n +file: (.*)`, "m").exec(COMPOSE)![1]!);
  const local = (value: string): string =>
    value
      .replace(/^8001$/, portOf(service))
      .replace("0.0.0.0", "127.0.0.1")
      .replace(/\/\/(n\d):8001/g, (_, name: string) => `//127.0.0.1:${portOf(name)}`)
      .replace(/^\/(data|backups)$/, (_, volume: string) => join(home, `${service}-${volume}`))
      .replace(/^\/run\/secrets\/(.*)/, (_, secret: string) => fileOf(secret));
  const pairs = Array.from(settings.matchAll(/(CONCORD_\w+)(?:=|: )(\S+)/g), ([, name, value]) => [name!, local(value!)]);
  return { ...plainEnvironment(), ...(Object.fromEntries(pairs) as NodeJS.ProcessEnv) };
}

test("the image defaults to Node 26 or later", (t) => {
  t.true(...compared(Number(/^ARG NODE=(\d+)$/m.exec(IMAGE)![1]), ">=", 26));
});

test("the image has the optional packages that the command loads", (t) => {
  const { peerDependencies } = JSON.parse(readText("package.json")) as { peerDependencies: Record<string, string> };
  const onlyForAdapters = new Set(["keyv", "unstorage"]);
  const needed = Object.entries(peerDependencies).filter(([name]) => !onlyForAdapters.has(name));
  const installed = /^RUN npm install --global .*/m.exec(IMAGE)![0].split(" ");
  for (const [name, range] of needed) t.true(installed.includes(`${name}@${/(\d+)\.\d+\.\d+$/.exec(range)![1]}`), name);
});

test("one service builds the image that all use", (t) => {
  t.is(COMPOSE.match(/^ +build:/gm)?.length, 1);
  t.is(COMPOSE.match(/^ +image:/gm)?.length, 1);
  t.is(SERVICES.size, 4);
});

test("the page's commands start a ring of three, and a fourth node takes its share", async (t) => {
  const [home, ports] = [await temporaryFolder(t), await freePorts(4)];
  /** Commands run on the host or in n1. In both places, port 8001 leads to n1. */
  const shell = async (command: string, given = plainEnvironment()): Promise<string> => {
    const env = { ...given, CONCORD_NODE: `http://127.0.0.1:${ports[0]}` };
    const program = [process.execPath, ...MAIN].join(" ");
    const line = command.replace(/^(node cmd\/concord|concord)/, program).replaceAll("examples/containers", home);
    return (await promisify(execFile)("sh", ["-c", line], { cwd: ROOT, env })).stdout;
  };
  const up = async (service: string): Promise<void> => {
    const env = environmentOf(service, ports, home);
    mkdirSync(join(home, `${service}-backups`));
    const child = spawn(process.execPath, [...MAIN, "serve"], { cwd: ROOT, env, stdio: "ignore" });
    const ended = once(child, "close");
    t.teardown(() => (child.kill("SIGKILL"), ended.then(() => undefined)));
    const isHealthy = async () => (await fetch(`http://127.0.0.1:${env["CONCORD_PORT"]}/readyz`).catch(() => undefined))?.ok;
    await waitFor(`${service} to be healthy`, isHealthy);
  };
  const commandWith = (text: string): string => COMMANDS.find((command) => command.includes(text))!;

  for (const command of COMMANDS.slice(0, COMMANDS.indexOf(commandWith("docker compose up")))) await shell(command);
  await Promise.all([...SERVICES].flatMap(([name, block]) => (block.includes("profiles:") ? [] : up(name))));
  t.regex(await waitFor("the status", () => shell(commandWith(" status ")).catch(unlessStalled)), /n2[^]*n3|n3[^]*n2/);

  const token = /\S{20,}/.exec(await shell("grep -v '^#' examples/containers/secrets/tokens"))![0];
  const [first, fourth] = [ports[0], ports[3]].map((port) => createClient({ node: `http://127.0.0.1:${port}`, token }));
  t.teardown(() => [first!, fourth!].forEach((client) => client.close()));
  await waitFor("a ring of three", async () => (await first!.status()).partitions?.here.length === 64);
  await first!.request("POST", "/store", JSON.stringify(Array.from({ length: 400 }, (_, i) => ({ key: `key${i}`, value: i }))));

  await up(commandWith("--wait n").split(" ").at(-1)!);
  const status = await waitFor("n4 to hold its share", async () => {
    const now = await fourth!.status();
    return now.partitions?.here.length === 48 && now.keys === 400 && now;
  });
  t.true(...compared(status.keysHere, "<", 400));
  const [, service = "", command = ""] = /exec (\S+) (.*)/.exec(commandWith(" exec "))!;
  const ring = await waitFor("the drops", async () => {
    const text = await shell(command, environmentOf(service, ports, home)).catch(unlessStalled);
    return text?.includes("nothing is moving") === true && text;
  });
  t.regex(ring, /^400 keys in 64 partitions, 3 copies of each/);
  t.is(ring.match(/ 48: /g)?.length, 4);
});

/** Types, members and databases on the command line. */
import test, { type ExecutionContext } from "ava";
import type { Command } from "../../../cmd/cli/command.ts";
import { conflicts, resolve } from "../../../cmd/commands/conflicts.ts";
import { increment } from "../../../cmd/commands/increment.ts";
import { del, get, ls, put } from "../../../cmd/commands/keys/kv.ts";
import { why } from "../../../cmd/commands/why.ts";
import { inDatabase } from "../../../lib/core/data/reserved-keys.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { startLossyProxy } from "../../agree/keys/support.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { freePorts } from "../../support/ports.ts";
import { runCommand } from "../terminal.ts";

const COMMANDS: Readonly<Record<string, Command>> = { put, get, del, ls, why, increment, conflicts, resolve };

/** `run` returns the output, or the exit code and the message. */
async function start(t: ExecutionContext, options: Partial<ServeOptions> = {}) {
  const node = await startTestNode(t, options);
  const run = async (line: string, stdin?: string): Promise<string> => {
    const [name, ...words] = line.split(" ");
    const { exitCode, stdout, failure } = await runCommand(COMMANDS[name!]!, [...words, `--node=${node.url}`], { stdin });
    return exitCode === 0 ? stdout : `${exitCode} ${failure}`;
  };
  return { node, run };
}

test("put, get, del and ls create each type, and change one member", async (t) => {
  const { run } = await start(t);
  const steps: [line: string, expected: string | RegExp][] = [
    ['put z {"a":7,"b":3} --type=zset', "OK\n"],
    ["put z inf --type=zset --member=c", "OK\n"],
    ["get z --type", "zset\n"],
    ["get z --members --reverse --limit=2", "c\tinf\na\t7\n"],
    ["get z --members --match=[bc] --json", '{"name":"b","score":3}\n{"name":"c","score":"inf"}\n'],
    ["put z text --type=string", /^3 .*holds a sorted set, not a string/],
    ["put z high --type=zset --member=c", /^2 .*score/],
    ["del z --member=a", "OK\n"],
    ["del z --member=a", /^1 member not found/],
    ["why z", /^z {2}\{"b":3,"c":"inf"\} {2}\(zset\)\n/],
    ["put h \u001b[31m --type=hash --member=f", "OK\n"],
    ["get h --members", "f\t\\u001b[31m\n"],
    ["put s a --type=set --add", "OK\n"],
    ["put l a --type=list --add", "OK\n"],
    ['put x {"2":9007199254740993,"1":"b"} --type=stream --add', /^\d+-0\n$/],
    ["get x --members", /^\d+-0\t\["2","9007199254740993","1","b"\]\n$/],
    ["put n 5 --type=counter", "OK\n"],
    ["put t text --type=string", "OK\n"],
    ["get t --members", /^3 "t" holds a string/],
    ["ls --types", "h\thash\nl\tlist\nn\tcounter\ns\tset\nt\tstring\nx\tstream\nz\tzset\n"],
    ["ls --match=[l-s] --types --values", 'l\tlist\t["a"]\nn\tcounter\t5\ns\tset\t["a"]\n'],
    ["ls --type=set --types --json", '{"key":"s","type":"set"}\n'],
    ["get none --type", /^1 key not found/],
    ["get z --limit=1", /^2 .*need --members/],
    ["put k 1 --type=tree", /^2 --type must be/],
    ["put k 1 --add", /^2 .*--add needs --type/],
    ["ls --type=tree", /^2 --type must be/],
  ];
  for (const [line, expected] of steps) {
    if (typeof expected === "string") t.is(await run(line), expected, line);
    else t.regex(await run(line), expected, line);
  }
  const [id] = (await run("get l --members")).split("\t");
  t.is(await run(`put l --type=list --member=${id}`, "two words\n"), "OK\n");
  t.is(await run("get l"), '["two words"]\n');
});

test("--database selects the keys, and conflicts lists every database", async (t) => {
  const { node, run } = await start(t);
  await run("put k 0");
  await run("put k 3 --database=3");
  t.is(await run("increment k --database=3"), "4\n");
  t.deepEqual([await run("ls --values"), await run("ls --values --database=3")], ["k\t0\n", "k\t4\n"]);
  t.is(await run("del k --database=3"), "OK\n");
  t.deepEqual([await run("get k"), await run("get k --database=3")], ["0\n", "1 key not found: k"]);
  t.regex(await run("get k --database=16"), /^2 --database=16 is no database/);

  for (const key of ["a", inDatabase(3, "seat")])
    for (const text of ["1", "2"]) await node.kv.write([{ key, value: Buffer.from(text), beside: true }]);
  t.is(await run("conflicts"), "a\t2 values\tlatest\nseat\t2 values\tlatest\t--database=3\n");
  t.is(await run("conflicts --database=0"), "a\t2 values\tlatest\n");
  t.regex(await run("why seat --database=3"), /^seat {2}2\n/);
  t.is(await run("resolve seat --database=3 --latest"), "OK\n");
  t.is(await run("conflicts --database=3"), "");
});

test("resolve keeps the chosen type, also of a set and a list with the same JSON", async (t) => {
  const ports = await freePorts(2);
  const proxies = await Promise.all(ports.map((port) => startLossyProxy(t, `http://127.0.0.1:${port}`)));
  const peers = proxies.map(({ url }) => url);
  const startAt = (at: number) => start(t, { port: ports[at]!, address: peers[at]!, peers });
  const [a, b] = await Promise.all([startAt(0), startAt(1)]);
  await until("they have met", () => [a, b].every(({ node }) => node.kv.status().peers.some(({ inSync }) => inSync)), [a.node, b.node]);
  for (const proxy of proxies) proxy.cut();
  for (const key of ["set", "list"]) {
    await a.run(`put ${key} x --type=set --add --database=3`);
    await b.run(`put ${key} x --type=list --add --database=3`);
  }
  for (const proxy of proxies) proxy.heal();
  await until("both conflicts", async () => (await a.run("conflicts")).split("2 values").length === 3, [a.node, b.node]);
  for (const key of ["set", "list"]) {
    const { dot } = (await connect({ nodes: [a.node.url], database: 3 }).siblings(key)).find(({ type }) => type === key)!;
    t.is(await a.run(`resolve ${key} --take=${dot} --database=3`), "OK\n");
  }
  t.deepEqual([await a.run("ls --types --values --database=3"), await a.run("conflicts")], ['list\tlist\t["x"]\nset\tset\t["x"]\n', ""]);
});

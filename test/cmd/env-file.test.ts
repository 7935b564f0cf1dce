/** A settings file means the same on every version of Node, and a line that cannot be read is named. */
import { writeFileSync } from "node:fs";
import { devNull } from "node:os";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { doubtsAboutVariables, loadEnvFiles } from "../../cmd/cli/env-file.ts";
import { temporaryFolder } from "../support/teardown.ts";

async function load(t: ExecutionContext, text: string | Buffer) {
  const path = join(await temporaryFolder(t), "settings");
  writeFileSync(path, text);
  const [env, warnings] = [{}, [] as string[]];
  loadEnvFiles([`--env-file=${path}`], env, (warning) => warnings.push(warning.replace(path, "FILE")), ["token-file", "port"]);
  return { env, warnings };
}

test("no blank line, comment or indentation drops the next setting", async (t) => {
  for (const before of ["  \n", "\t\r\n", "  # a comment\n", "# it's A=\"1\n", "\uFEFF", "\u00a0 ", "\r"])
    t.deepEqual(await load(t, `${before}CONCORD_TOKEN_FILE=tokens`), { env: { CONCORD_TOKEN_FILE: "tokens" }, warnings: [] }, before);
});

test("values keep the meaning that Node gave them", async (t) => {
  const values = {
    ...{ "1#x": "1", " two words ": "two words", "": "", "a=b": "a=b", $HOME: "$HOME", '{"a":1}': '{"a":1}', '"a#b" # c': "a#b" },
    ...{
      '"C:\\tls"': "C:\\tls",
      '"C:\\redis\\"': "C:\\redis\\",
      '"a\\nb"': "a\nb",
      "'a\\nb'": "a\\nb",
      "`a'b`": "a'b",
      '"a\nC=3"': "a\nC=3",
    },
  };
  for (const [written, A] of Object.entries(values))
    t.deepEqual(await load(t, `A=${written}\nexport B = "2"\n`), { env: { A, B: "2" }, warnings: [] }, written);
});

test("a line that cannot be read is named, and refused if it is one of ours", async (t) => {
  const badQuotes = "has a quote that is not closed, or text after the closing quote";
  t.deepEqual(await load(t, 'A="1\n2"\n[section]\nB="open\nCONCORD_TOKEN_FILE="tokens"\nC="a"b\n'), {
    env: { A: "1\n2", B: '"open', CONCORD_TOKEN_FILE: "tokens", C: "a" },
    warnings: [
      "--env-file: line 3 of FILE is ignored, because it is not NAME=value",
      `--env-file: line 4 of FILE ${badQuotes}`,
      `--env-file: line 6 of FILE ${badQuotes}`,
    ],
  });
  for (const line of ["CONCORD_TOKEN_FILE tokens", "CONCORD_TOKEN_FILE: tokens", "set CONCORD_TOKEN_FILE=tokens"])
    await t.throwsAsync(load(t, `A=1\n${line}\n`), { message: /line 2 of .* cannot be read; write NAME=value/ });
  await t.throwsAsync(load(t, Buffer.from("\uFEFFCONCORD_TOKEN_FILE=tokens", "utf16le")), { message: /is UTF-16/ });
});

test("a valid line that will not do what it seems to keeps its meaning, and gets a warning", async (t) => {
  const lines = [
    "token-file = tokens",
    "CONCORD_DATA=$HOME/store",
    "CONCORD_MERGE=a=max",
    "CONCORD_MERGE=b=min",
    "http_proxy=$A",
    "http_proxy=b",
  ];
  const { env, warnings } = await load(t, lines.join("\n"));
  t.deepEqual(env, { "token-file": "tokens", CONCORD_DATA: "$HOME/store", CONCORD_MERGE: "b=min", http_proxy: "b" });
  t.is(warnings.length, 3);
  t.regex(
    warnings.join("\n"),
    /line 1 .* write CONCORD_TOKEN_FILE=value\n.*line 2 .* not expanded.*\n.*line 4 .* earlier line with CONCORD_MERGE/,
  );
});

test("an empty file and the null device are valid", async (t) => {
  t.deepEqual(await load(t, ""), { env: {}, warnings: [] });
  t.deepEqual(loadEnvFiles([`--env-file=${devNull}`], {}, t.fail), []);
});

test("any other spelling of a flag's variable gets a warning, and other programs' variables get none", async (t) => {
  const warning = "--env-file: line 1 of FILE sets nothing in Concord: for the flag --token-file, write CONCORD_TOKEN_FILE=value";
  for (const name of [
    "concord_token_file",
    "token_file",
    "TOKEN_FILE",
    "tokenFile",
    "CONCORD-TOKEN-FILE",
    "CONCORD_TOKENFILE",
    "concord.token.file",
  ])
    t.deepEqual((await load(t, `${name}=tokens`)).warnings, [warning], name);
  t.deepEqual((await load(t, "PORT=1\nNODE_OPTIONS=\nhttps_proxy=")).warnings, []);
});

test("variables that systemd has read from such a file get warnings too, without their values", (t) => {
  const env = { CONCORD_DATA: "/vol # big disk", concord_token_file: "secret", CONCORD_ID: "n#1", data: "x # y", concordance: "1" };
  t.deepEqual(
    [...doubtsAboutVariables(env, ["data", "token-file", "id"])],
    [
      "the text from # on is part of the value of CONCORD_DATA: if it is a comment, move it to a line of its own",
      "the variable concord_token_file is ignored: for the flag --token-file, write CONCORD_TOKEN_FILE=value",
    ],
  );
});

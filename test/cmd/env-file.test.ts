/** A settings file gives the same variables however it was saved, or names the line that cannot be read. */
import { writeFileSync } from "node:fs";
import { devNull } from "node:os";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { loadEnvFiles } from "../../cmd/cli/env-file.ts";
import { flagMeantBy } from "../../cmd/cli/environment.ts";
import { temporaryFolder } from "../support/teardown.ts";

async function load(t: ExecutionContext, text: string | Buffer) {
  const path = join(await temporaryFolder(t), "settings");
  writeFileSync(path, text);
  const env = {};
  loadEnvFiles([`--env-file=${path}`], env, ["token-file", "port", "data"]);
  return env;
}

const SETTING = "CONCORD_TOKEN_FILE=tökens";

test("no blank line, comment, empty value or encoding drops the next setting", async (t) => {
  for (const before of [
    "  \n",
    "\t\r\n",
    "  # a comment\n",
    "# it's A=\"1\n",
    "\uFEFF",
    "\u00a0 ",
    "\r",
    "A=\n",
    'A="open\n',
    "[section]\n",
  ])
    t.like(await load(t, before + SETTING), { CONCORD_TOKEN_FILE: "tökens" }, before);
  const utf16 = Buffer.from(`\uFEFF${SETTING}\r\n`, "utf16le");
  for (const bytes of [utf16, Buffer.from(utf16).swap16()]) t.deepEqual(await load(t, bytes), { CONCORD_TOKEN_FILE: "tökens" });
});

test("quotes, comments and backslashes follow dotenv", async (t) => {
  const values = {
    ...{ "1#x": "1", " two words ": "two words", "": "", "a=b": "a=b", $HOME: "$HOME", '{"a":1}': '{"a":1}', '"a#b" # c': "a#b" },
    ...{ '"C:\\tls"': "C:\\tls", "C:\\redis": "C:\\redis", '"a\\nb"': "a\nb", "'a\\nb'": "a\\nb", '"a\nC=3"': "a\nC=3" },
  };
  for (const [written, A] of Object.entries(values)) t.deepEqual(await load(t, `A=${written}\nexport B = "2"\n`), { A, B: "2" }, written);
});

test("a line that would not set what it seems to is refused by its number, without its value", async (t) => {
  const refusals: [string | Buffer, RegExp][] = [
    ["A=1\nCONCORD_TOKEN_FILE secret", /cannot be read; write NAME=value/],
    ["A=1\nset CONCORD_TOKEN_FILE=secret", /cannot be read/],
    ['A="open\nCONCORD_TOKEN_FILE=secret\nB=2"', /close any quote above it/],
    ["CONCORD_PEERS=http://a:1,\nhttp://secret:1", /cannot be read/],
    ["A=1\nCONCORD_DATA=/srv/secret#2", /has a # in the value of CONCORD_DATA; put the value in quotes/],
    ["A=1\nNODE_ID=secret#2", /has a # in the value of NODE_ID/],
    ["A=1\nB=2 CONCORD_TOKEN_FILE=secret", /runs into another setting/],
    ["CONCORD_MERGE=a=max\nCONCORD_MERGE=secret", /repeats CONCORD_MERGE/],
    [Buffer.from(`A=1\n${SETTING}secret`, "latin1"), /is not valid UTF-8; save the file as UTF-8/],
    ...["token_file", "tokenFile", "token-file", "concord.token.file"].map((name): [string, RegExp] => [
      `A=1\n${name}=secret`,
      /for the flag --token-file, write CONCORD_TOKEN_FILE=value/,
    ]),
  ];
  for (const [text, message] of refusals) {
    const error = await t.throwsAsync(load(t, text), { message });
    t.regex(error.message, /line 2 of (?!.*secret)/);
  }
  await t.throwsAsync(load(t, Buffer.from(SETTING, "utf16le")), { message: /line 1 of .* is not valid UTF-8/ });
});

test("other programs' variables, an empty file and the null device are valid", async (t) => {
  const others = { PORT: "1", DATA_DIR: "x", NODE_OPTIONS: "", https_proxy: "b" };
  t.deepEqual(await load(t, "PORT=1\nDATA_DIR=x\nNODE_OPTIONS=\nhttps_proxy=a\nhttps_proxy=b\n# CONCORD_PORT 1"), others);
  const quoted = { RUN: "CONCORD_PORT=1 concord", PEM: "-- a --\nb c\n-- d --", CONCORD_DATA: "/a#2" };
  const lines = Object.entries(quoted).map(([name, value]) => `${name}="${value}" # set CONCORD_PORT=1 too`);
  t.deepEqual(await load(t, lines.join("\n")), quoted);
  t.deepEqual(await load(t, ""), {});
  t.deepEqual(loadEnvFiles([`--env-file=${devNull}`], {}), []);
});

test("a name spells a flag whatever its case, separators, plural and ending", (t) => {
  const meant = (name: string) => flagMeantBy(name, ["data", "token-file", "peers"]);
  for (const name of ["CONCORD_TOKENS_FILE", "concord_token_file", "CONCORD_TOKEN", "CONCORD_TOKEN_PATH"]) t.is(meant(name), "token-file");
  t.is(meant("CONCORD_DATA_DIR"), "data");
  for (const name of ["CONCORD_LOCK", "CONCORD_FENCE", "CONCORD_FILE", "CONCORD_DATABASE", "CONCORD_VERSION"]) t.is(meant(name), undefined);
});

/** Key and token files: which are accepted, which are rejected, and that errors never quote their contents. */
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import test from "ava";
import { createClusterKey, readClusterKeys } from "../../../lib/net/auth/cluster-key.ts";
import { linesOf, permissionWarning, readTextFile } from "../../../lib/net/auth/secret-file.ts";
import { createToken, readClientToken, readTokens } from "../../../lib/net/auth/tokens.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import { READ_TOKEN, secretFile, secretFolder, TOKEN_LINES, WRITE_TOKEN } from "../../support/secrets.ts";

const refused = (message: RegExp) => ({ instanceOf: ConcordError, code: "invalid", message });

test("a secret that others can write is rejected with the fix, and one that they can read causes a warning", async (t) => {
  for (const mode of [0o660, 0o602, 0o620, 0o666]) {
    const path = await secretFile(t, TOKEN_LINES);
    chmodSync(path, mode);
    t.throws(() => readTextFile(path, "the file", "owner"), refused(new RegExp(`other users: run chmod 600 ${path}$`)), mode.toString(8));
    t.is(readTextFile(path, "the file", "anybody"), TOKEN_LINES);
  }
  // Containers mount secrets with mode 0440 or 0444.
  for (const [mode, isPublic] of [
    [0o600, false],
    [0o400, false],
    [0o700, false],
    [0o440, true],
    [0o444, true],
    [0o644, true],
  ] as const) {
    const path = await secretFile(t, TOKEN_LINES);
    chmodSync(path, mode);
    t.is(readTextFile(path, "the file", "owner"), TOKEN_LINES);
    t.is(permissionWarning(path, "the file") !== undefined, isPublic, mode.toString(8));
  }
});

test("a missing file, a folder, a device and an oversized file are rejected", async (t) => {
  const folder = await secretFolder(t);
  t.throws(() => readTextFile(`${folder}/none`, "the file", "owner"), refused(/^the file .*none cannot be read: there is no such file$/));
  mkdirSync(`${folder}/sub`);
  t.throws(() => readTextFile(`${folder}/sub`, "the file", "owner"), refused(/is not a file$/));
  t.throws(() => readTextFile("/dev/zero", "the file", "anybody"), refused(/is not a file$/));
  writeFileSync(`${folder}/large`, Buffer.alloc(300_000), { mode: 0o600 });
  t.throws(() => readTextFile(`${folder}/large`, "the file", "owner"), refused(/has 300000 bytes; the limit is 262144/));
});

test("comments and empty lines are skipped", (t) => {
  t.deepEqual(linesOf("\ufeff# a\r\n\r\n  one # said\n\ttwo\n#three\nfour#4"), [
    { number: 3, text: "one" },
    { number: 4, text: "two" },
    { number: 6, text: "four#4" },
  ]);
});

test("a key file holds one or two keys, and a generated key is valid", async (t) => {
  const [one, two] = [createClusterKey(), createClusterKey()];
  t.not(one, two);
  t.regex(one, /^[\w-]{43}$/);
  const keys = readClusterKeys(await secretFile(t, `# new\n${one}\n# old\n${two}\n`));
  t.deepEqual(
    keys.map((key) => key.export().toString()),
    [one, two],
  );
  const words = "several words that somebody has thought of";
  t.is(
    readClusterKeys(await secretFile(t, `${words}\n`))[0]!
      .export()
      .toString(),
    words,
  );
  t.throws(() => readClusterKeys("/dev/null"), refused(/is not a file/));
  const bad: readonly (readonly [text: string, why: RegExp])[] = [
    ["# nothing\n", /holds no key: create one with concord keygen FILE/],
    [`${one}\n${two}\n${one}\n`, /holds 3 keys/],
    [`rw ${one}\n`, /line 1: this is a line of a token file/],
    [`${one}\nshort-secret\n`, /line 2: a key must have 32 to 1024 characters/],
    ["x".repeat(1_025), /line 1: a key must have/],
  ];
  for (const [text, why] of bad) {
    const path = await secretFile(t, text);
    const error = t.throws(() => readClusterKeys(path), refused(why));
    t.notRegex(error?.message ?? "", /short-secret|xxxx/);
  }
});

test("each token has its role, and unknown tokens have none", async (t) => {
  const path = await secretFile(t, `# two\n${TOKEN_LINES}`);
  const tokens = readTokens(path);
  t.is(tokens.roleOf(READ_TOKEN), "ro");
  t.is(tokens.roleOf(WRITE_TOKEN), "rw");
  for (const token of ["", "ro", `${READ_TOKEN}x`, READ_TOKEN.slice(1), READ_TOKEN.toUpperCase(), `rw ${WRITE_TOKEN}`]) {
    t.is(tokens.roleOf(token), undefined, token);
  }
  t.is(readClientToken(path), READ_TOKEN, "the first token in the node's own file");
  t.is(readClientToken(await secretFile(t, `# mine\n${WRITE_TOKEN}\n`)), WRITE_TOKEN, "a file with only a token");
  t.is(readTokens(await secretFile(t, `rw ${createToken()} # made\n`)).roleOf("x"), undefined);
  t.is(readTokens(await secretFile(t, `metrics ${WRITE_TOKEN}\n`)).roleOf(WRITE_TOKEN), "metrics");
  const nobody = readTokens(await secretFile(t, "none # until Monday\n"));
  for (const token of ["none", WRITE_TOKEN]) t.is(nobody.roleOf(token), undefined);
});

test("a malformed token file is rejected without quoting a token", async (t) => {
  const bad: readonly (readonly [text: string, why: RegExp])[] = [
    ["", /holds no token: create some with concord keygen --tokens FILE/],
    ["secret-secret-secret\n", /line 1: a line must be "ro TOKEN", "rw TOKEN" or "metrics TOKEN"/],
    ["admin secret-secret-secret\n", /line 1: a line must be/],
    ["\nrw secret-secret-secret two\n", /line 2: a line must be/],
    ["rw secret\n", /line 1: a token must have 16 to 512 characters/],
    ['rw secret-secret-secret"\n', /line 1: a token may only contain letters/],
    ["ro secret-secret-secret\nrw secret-secret-secret\n", /line 2: duplicate token/],
    [Array.from({ length: 65 }, (_, i) => `ro secret-secret-secret-${i}\n`).join(""), /holds 65 tokens; the limit is 64/],
  ];
  for (const [text, why] of bad) {
    const path = await secretFile(t, text);
    const error = t.throws(() => readTokens(path), refused(why));
    t.notRegex((error?.message ?? "").replace(path, ""), /secret-|rw secret/);
  }
  const path = await secretFile(t, "secret\n");
  t.throws(() => readClientToken(path), refused(/a token must have 16/));
});

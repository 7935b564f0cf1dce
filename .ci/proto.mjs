/**
 * `npm run proto`: makes lib/api/grpc/generated/ of lib/grpc/proto/, after a change there. A test holds that they agree (test/api/grpc/proto.test.ts).
 *
 * What it takes is a hundred megabytes, and needed once in a while: npx loads it for this run alone.
 */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const folder = join(import.meta.dirname, "../lib/api/grpc");
const generated = join(folder, "generated");
const packages = ["@bufbuild/buf@1.76.0", "@bufbuild/protoc-gen-es@2.17.0"];

rmSync(generated, { recursive: true, force: true });
generate("proto", "generated");
// A separate run, because both schemas declare the package clusterpb.
generate("gokv", "generated/gokv");
run("npx", ["oxfmt", generated]);

function generate(source, out) {
  const template = JSON.stringify({ version: "v2", plugins: [{ local: "protoc-gen-es", out, opt: ["target=ts"] }] });
  const packageFlags = packages.flatMap((name) => ["--package", name]);
  run("npx", ["--yes", ...packageFlags, "buf", "generate", `../../grpc/${source}`, "--template", template]);
  for (const name of readdirSync(join(folder, out))) {
    const path = join(folder, out, name);
    const head = `/** Messages and services of ${name.replace("_pb.ts", ".proto")}, made by \`npm run proto\`: change them there. */\n`;
    writeFileSync(path, head + withoutEnums(readFileSync(path, "utf8")).replace("/* eslint-disable */\n", ""));
  }
}

function run(command, given) {
  const { status } = spawnSync(command, given, { cwd: folder, stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}

/** Node runs the sources as they are, less their types: an enum is more than a type. */
function withoutEnums(text) {
  return text.replace(/export enum (\w+) \{(.*?)\n\}/gs, (_, name, body) => {
    const values = body.replace(/(\w+) = (\d+),/g, "$1: $2,");
    return `export const ${name} = {${values}\n} as const;\nexport type ${name} = (typeof ${name})[keyof typeof ${name}];`;
  });
}

/** Finds the etcd program and checks its version. */
import { execFile } from "node:child_process";
import { accessSync, constants, statSync } from "node:fs";
import { delimiter, resolve } from "node:path";
import { promisify } from "node:util";
import { ConcordError } from "../../core/errors.ts";

export const HOW_TO_GET_ETCD =
  "install it (Debian and Ubuntu: apt install etcd-server; macOS: brew install etcd; others: https://etcd.io/docs/latest/install/), " +
  "name the program with --etcd=FILE, or use a running cluster with --agree=URL";

const VERSION_TIMEOUT_MS = 30_000;

/** The absolute path of `program`, which is looked up on PATH unless it contains a slash. */
export function findProgram(program: string, path = process.env["PATH"] ?? ""): string | undefined {
  const folders = program.includes("/") ? ["."] : path.split(delimiter).filter((folder) => folder !== "");
  return folders.map((folder) => resolve(folder, program)).find(isExecutable);
}

/** Resolves with the path. Rejects with `invalid` if the program is missing, is not etcd, or is too old. */
export async function checkProgram(program = "etcd"): Promise<string> {
  const refuse = (problem: string) => new ConcordError("invalid", `--agree needs etcd, but ${problem}: ${HOW_TO_GET_ETCD}`);
  const path = findProgram(program);
  if (path === undefined) throw refuse(program.includes("/") ? `${program} is not an executable file` : `${program} is not on PATH`);
  const running = promisify(execFile)(path, ["--version"], { env: etcdEnvironment(), timeout: VERSION_TIMEOUT_MS });
  const { stdout = "" } = await running.catch((error: { readonly stdout?: string }) => error);
  // On some processors, etcd 3.4 prints a warning first, or runs only with a variable.
  const version = /^etcd Version: (\S+)/m.exec(stdout)?.[1];
  const variable = /ETCD_UNSUPPORTED_ARCH=\w+/.exec(stdout)?.[0];
  if (version === undefined && variable !== undefined) throw refuse(`${path} runs on this processor only with ${variable}`);
  if (version === undefined) throw refuse(`${path} --version does not answer as etcd does`);
  const problem = versionProblem(version);
  if (problem !== undefined) throw refuse(`${path} ${problem}`);
  return path;
}

/** Releases before 3.4.21 and 3.5.6 can lose acknowledged writes. */
export function versionProblem(version: string): string | undefined {
  const [major = 0, minor = 0, patch = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  const isSafe = major > 3 || (major === 3 && (minor > 5 || (minor === 5 && patch >= 6) || (minor === 4 && patch >= 21)));
  return isSafe ? undefined : `is version ${version}, and 3.4.21, 3.5.6 or a later release is required`;
}

/** etcd refuses to start if an ETCD_ variable repeats a flag, and would send the members' traffic through a configured proxy. */
export function etcdEnvironment(env: NodeJS.ProcessEnv = process.env): NodeJS.ProcessEnv {
  const isKept = (name: string): boolean => name === "ETCD_UNSUPPORTED_ARCH" || !/^ETCD_|^(?:https?|all)_proxy$/i.test(name);
  return Object.fromEntries(Object.entries(env).filter(([name]) => isKept(name)));
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

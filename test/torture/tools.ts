/**
 * External programs that tests need. A missing one is installed with apt-get when running as root, and another Node.js with micromamba.
 * .ci/tiers.mjs looks for `needTool` with a literal name in all modules of a test file, and the file is skipped if the program stays missing.
 */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The Debian package of each program whose name differs from it. */
const PACKAGES: Readonly<Record<string, string>> = {
  browser: "chromium",
  etcd: "etcd-server",
  go: "golang-go",
  ip: "iproute2",
  mosquitto_pub: "mosquitto-clients",
  promtool: "prometheus",
  ps: "procps",
  script: "bsdutils",
  sidekiq: "ruby-sidekiq",
};

/** Other systems lack these, or the tests use them in a way that only Linux allows. */
const LINUX_ONLY = new Set(["faketime", "ip", "strace"]);

/** Downloads stay here until the system cleans up its temporary files. */
export const FETCHED = join(tmpdir(), "concord-clients");

/** Debian's modules are installed for this interpreter only. */
export const PYTHON = "/usr/bin/python3";

/** The headless shell runs fastest. */
const BROWSERS = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];

/**
 * Returns the path of a program, of any Chromium for "browser", of that major version of Node.js for "node24", or of a Python that has the
 * module for "python3-MODULE". Throws if it is missing and cannot be installed.
 */
export function needTool(tool: string): string {
  if (LINUX_ONLY.has(tool) && process.platform !== "linux") throw new Error(`this suite needs Linux, for ${tool}`);
  if (/^node\d+$/.test(tool)) return needNode(tool.slice("node".length));
  needPackage(PACKAGES[tool] ?? tool, () => find(tool) !== undefined);
  return find(tool)!;
}

/** Debian has only one version of Node.js, so the others come from conda-forge. */
function needNode(major: string): string {
  const folder = join(FETCHED, `node${major}`);
  const node = join(folder, "bin/node");
  if (existsSync(node)) return node;
  const args = ["create", "-y", "-p", folder, "-c", "conda-forge", `nodejs=${major}`];
  const { error, stderr } = spawnSync("micromamba", args, { encoding: "utf8", timeout: 15 * 60_000 });
  if (existsSync(node)) return node;
  const advice = `this suite needs Node.js ${major}: install it (micromamba ${args.join(" ")})`;
  throw new Error(`${advice}; ${error?.message ?? stderr.trim().split("\n").at(-1)}`);
}

function find(tool: string): string | undefined {
  if (tool === "browser") return process.env["TEST_BROWSER"] ?? pathOf(...BROWSERS);
  if (!tool.startsWith("python3-")) return pathOf(tool);
  return spawnSync(PYTHON, ["-c", `import ${tool.slice("python3-".length)}`]).status === 0 ? PYTHON : undefined;
}

/** Like `needTool`, for any package. `isThere` checks whether it is installed. */
export function needPackage(name: string, isThere: () => boolean): void {
  if (isThere()) return;
  const advice = `this suite needs the Debian package ${name}: install it (apt-get install ${name}), then run it again`;
  if (process.getuid?.() !== 0) throw new Error(`${advice}; automatic installation requires root`);
  if (pathOf("apt-get") === undefined) throw new Error(`${advice}; apt-get is not available`);
  const install = (): { readonly ok: boolean; readonly output: string } => apt(["install", "-y", "--no-install-recommends", name]);
  let outcome = install();
  // Most container images have missing or outdated package lists.
  if (!outcome.ok && apt(["update"]).ok) outcome = install();
  if (!outcome.ok || !isThere()) throw new Error(`${advice}; apt-get failed: ${outcome.output.trim().split("\n").at(-1)}`);
}

function pathOf(...programs: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync("sh", ["-c", programs.map((name) => `command -v ${name}`).join(" || ")], { encoding: "utf8" });
  return status === 0 ? stdout.trim() : undefined;
}

/** Suites run in parallel, so wait for the dpkg lock. */
function apt(args: readonly string[]): { readonly ok: boolean; readonly output: string } {
  const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive" };
  const { status, stdout, stderr } = spawnSync("apt-get", ["-o", "DPkg::Lock::Timeout=120", "-q", ...args], {
    env,
    encoding: "utf8",
    timeout: 15 * 60_000,
  });
  return { ok: status === 0, output: `${stdout}\n${stderr}` };
}

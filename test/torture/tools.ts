/**
 * External programs that tests need. A missing one is installed with apt-get when running as root. .ci/tiers.mjs looks for `needTool` with a
 * literal name in all modules of a test file, and the file is skipped if the program stays missing.
 */
import { spawnSync } from "node:child_process";

/** The Debian package of each program whose name differs from it. */
const PACKAGES: Readonly<Record<string, string>> = {
  browser: "chromium",
  etcd: "etcd-server",
  ip: "iproute2",
  mosquitto_pub: "mosquitto-clients",
  promtool: "prometheus",
  ps: "procps",
  script: "bsdutils",
  sidekiq: "ruby-sidekiq",
};

/** Debian's modules are installed for this interpreter only. */
export const PYTHON = "/usr/bin/python3";

/** The headless shell runs fastest. */
const BROWSERS = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];

/**
 * Returns the path of a program, of any Chromium for "browser", or of a Python that has the module for "python3-MODULE". Throws if it is
 * missing and cannot be installed.
 */
export function needTool(tool: string): string {
  needPackage(PACKAGES[tool] ?? tool, () => find(tool) !== undefined);
  return find(tool)!;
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

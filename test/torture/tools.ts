/**
 * External programs that tests need. A missing one is installed with apt-get when running as root. Otherwise the test fails with the name
 * of the package; it is never skipped.
 */
import { spawnSync } from "node:child_process";

/** Each program has the same name as its Debian package, except etcd. */
export type Tool = "strace" | "faketime" | "chromium" | "chromium-headless-shell" | "curl" | "redis-server" | "mosquitto" | "etcd";

/** Throws if the tool is missing and cannot be installed. */
export function needTool(tool: Tool): void {
  needPackage(tool === "etcd" ? "etcd-server" : tool, () => isInstalled(tool));
}

/** Like `needTool`, for any package. `isThere` checks whether it is installed. */
export function needPackage(name: string, isThere: () => boolean): void {
  if (isThere()) return;
  const advice = `this suite needs the Debian package ${name}: install it (apt-get install ${name}), then run it again`;
  if (process.getuid?.() !== 0) throw new Error(`${advice}; automatic installation requires root`);
  if (!isInstalled("apt-get")) throw new Error(`${advice}; apt-get is not available`);
  const install = (): { readonly ok: boolean; readonly output: string } => apt(["install", "-y", "--no-install-recommends", name]);
  let outcome = install();
  // Most container images have missing or outdated package lists.
  if (!outcome.ok && apt(["update"]).ok) outcome = install();
  if (!outcome.ok || !isThere()) throw new Error(`${advice}; apt-get failed: ${outcome.output.trim().split("\n").at(-1)}`);
}

function isInstalled(program: string): boolean {
  return spawnSync("sh", ["-c", `command -v ${program}`]).status === 0;
}

/** Suites run in parallel, so wait for the dpkg lock. */
function apt(args: readonly string[]): { readonly ok: boolean; readonly output: string } {
  const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive" };
  const { status, stdout, stderr } = spawnSync("apt-get", ["-o", "DPkg::Lock::Timeout=120", "-q", ...args], { env, encoding: "utf8" });
  return { ok: status === 0, output: `${stdout}\n${stderr}` };
}

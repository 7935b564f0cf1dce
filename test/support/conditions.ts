/** Tests that need something of the machine that cannot be installed. Without it they are skipped by name, and fail in CI. */
import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { serialTestIf } from "./linux.ts";

export const testWithSmallDisk = serialTestIf(() => unshareFlag() !== undefined, "Linux, and permission to mount a tmpfs, with unshare");

export const testWithNamespaces = serialTestIf(
  () => spawnSync("unshare", ["--user", "--map-root-user", "--net", "--mount", "true"]).status === 0,
  "Linux, and permission to create user and network namespaces, with unshare",
);

/** A user namespace would have only one user. */
export const testAsRoot = serialTestIf(
  () => process.getuid?.() === 0 && spawnSync("unshare", ["--net", "--mount", "--pid", "--fork", "--mount-proc", "true"]).status === 0,
  "Linux, root, and permission to create namespaces, with unshare",
);

/** The flag of `unshare` that lets a process mount a disk that only it can see. */
export function unshareFlag(): string | undefined {
  return ["-m", "-rm"].find((flag) => spawnSync("unshare", [flag, "mount", "-t", "tmpfs", "none", tmpdir()]).status === 0);
}

/** A command that runs its arguments with a private disk of this size at `folder`. */
export function withSmallDisk(folder: string, bytes: number): [string, ...string[]] {
  return ["unshare", unshareFlag()!, "sh", "-c", `mount -t tmpfs -o size=${bytes} none "$0" && exec "$@"`, folder];
}

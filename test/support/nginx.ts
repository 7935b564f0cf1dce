/** Debian's nginx as a child process, with one of the shipped configurations. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { needTool } from "../torture/tools.ts";
import { ROOT } from "./launch.ts";
import { temporaryFolder, type Teardown } from "./teardown.ts";
import { waitFor } from "./wait.ts";

export function shippedConfiguration(name: string): Promise<string> {
  return readFile(join(ROOT, "examples/operate", name), "utf8");
}

/** `site`: the content of a file in conf.d, which listens on `port`. Resolves with a function that stops nginx. */
export async function startNginx(t: Teardown, site: string, port: number): Promise<() => Promise<void>> {
  const folder = await temporaryFolder(t);
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${folder}/${name};`).join("");
  // In a user namespace, root is the only user.
  const user = process.getuid?.() === 0 ? "user root;" : "";
  const config = `${user} daemon off; master_process off; pid ${folder}/pid; events {} http { access_log off; ${paths}\n${site} }`;
  await writeFile(join(folder, "nginx.conf"), config);
  const nginx = spawn(needTool("nginx"), ["-e", join(folder, "log"), "-c", join(folder, "nginx.conf")], { stdio: "inherit" });
  const stop = async (): Promise<void> => {
    if (nginx.kill("SIGKILL")) await once(nginx, "exit");
  };
  t.teardown(stop);
  await waitFor("nginx", () => isListening(port));
  return stop;
}

export async function isListening(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  try {
    await once(socket, "connect");
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}

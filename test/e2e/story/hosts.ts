/** The computers of the story. Each has a working folder and its own global packages. A server also has its own /etc and /var/lib. */
import { execFile, spawn } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, chmodSync, readFileSync, writeFileSync } from "node:fs";
import { once } from "node:events";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../../support/launch.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { call, type Machine } from "../../torture/site.ts";

/** What programs need of the real /etc. */
const COPIED_FROM_ETC = ["alternatives", "hosts", "ld.so.cache", "login.defs"];

export class Host {
  readonly folder: string;
  /** Runs before each command, as if all were typed into one terminal. */
  profile = "";
  protected wrap: readonly string[] = [];
  readonly #env: NodeJS.ProcessEnv;

  /** `home` has npm's cache. */
  constructor(home: string, folder: string) {
    this.folder = folder;
    const prefix = join(folder, "global");
    const path = [join(prefix, "bin"), join(ROOT, "test/e2e/story"), dirname(process.execPath), "/usr/sbin", process.env["PATH"]];
    // The cache knows a package by its registry.
    const registry = process.env["npm_config_registry"];
    const npm = { npm_config_prefix: prefix, npm_config_cache: join(home, "cache"), npm_config_offline: "true" };
    this.#env = { PATH: path.join(":"), HOME: folder, ...npm, npm_config_registry: registry };
  }

  /** Resolves with both kinds of output. Rejects with them if a command fails. */
  async run(script: string): Promise<string> {
    const whole = `exec 2>&1; cd "$HOME"\n${this.profile}\n${script}`;
    const [program, ...args] = [...this.wrap, "bash", "-e", "-o", "pipefail", "-c", whole];
    const running = promisify(execFile)(program, args, { env: this.#env, timeout: 2 * PATIENCE_MS });
    const { stdout } = await running.catch((error: { readonly stdout: string }) => {
      throw new Error(`this failed in ${this.folder}: ${script}\n${error.stdout}`);
    });
    return stdout;
  }
}

export class Server extends Host {
  readonly name: string;
  readonly url: string;

  /** A machine with a freshly installed system. */
  static async boot(home: string, name: string, machine: Machine): Promise<Server> {
    const server = new Server(home, name);
    const { folder } = server;
    for (const path of ["etc/systemd/system", "lib/systemd", "log"]) mkdirSync(join(folder, path), { recursive: true });
    for (const file of COPIED_FROM_ETC.filter((one) => existsSync(`/etc/${one}`)))
      cpSync(`/etc/${file}`, join(folder, "etc", file), { recursive: true, verbatimSymlinks: true });
    writeFileSync(join(folder, "etc/passwd"), "root:x:0:0::/root:/bin/sh\n");
    writeFileSync(join(folder, "etc/group"), "root:x:0:\n");
    const mounts = "mount --bind lib /var/lib; mount --bind log /var/log; mount --bind etc /etc; echo; exec sleep infinity";
    const [program, ...args] = [...machine.wrap, "unshare", "--mount", "sh", "-ec", mounts];
    const holder = spawn(program, args, { cwd: folder, stdio: ["ignore", "pipe", "inherit"] });
    // No command may run before the mounts hide the real folders.
    await once(holder.stdout, "data", { signal: AbortSignal.timeout(PATIENCE_MS) });
    server.wrap = ["nsenter", `--target=${holder.pid}`, "--net", "--mount"];
    return server;
  }

  private constructor(home: string, name: string) {
    super(home, mkdtempSync(join(home, `${name}-`)));
    chmodSync(this.folder, 0o755);
    this.name = name;
    this.url = `https://${name}.example.org:8001`;
  }

  get journal(): string {
    return readFileSync(join(this.folder, "lib/systemd/journal"), { encoding: "utf8", flag: "a+" });
  }

  /** Nothing on this machine runs again. */
  async die(): Promise<void> {
    await this.run("touch /var/lib/systemd/stopping; systemctl kill --signal=KILL concord");
  }
}

/** Lets the names resolve in this mount namespace, and on the servers that boot afterwards. */
export function nameMachines(home: string, addresses: Readonly<Record<string, string>>): void {
  const lines = Object.entries(addresses).map(([name, address]) => `${address} ${name}.example.org\n`);
  writeFileSync(join(home, "hosts"), ["127.0.0.1 localhost\n", ...lines].join(""));
  call("mount", ["--bind", join(home, "hosts"), "/etc/hosts"]);
}

export function copy(from: Host, to: Host, ...files: readonly string[]): void {
  for (const file of files) cpSync(join(from.folder, file), join(to.folder, file));
}

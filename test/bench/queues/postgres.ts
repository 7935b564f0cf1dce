/** PostgreSQL with two standbys, of which one confirms each commit. All other settings are the defaults, so every commit is synced. */
import { execFileSync, spawn } from "node:child_process";
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { runMigrations } from "bullmq";
// @ts-ignore: only `npm run bench` installs it.
import pg from "pg";
import { freePorts } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { versionOf, type System } from "../cluster/systems.ts";
import { keep, type Server } from "../servers.ts";

const DEBIAN = "/usr/lib/postgresql";

/** The folder of the programs: POSTGRES_BIN, or that of Debian's newest package. */
export function findPostgres(): string | undefined {
  const newest = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort().at(-1) : undefined;
  return process.env["POSTGRES_BIN"] ?? (newest && join(DEBIAN, newest, "bin"));
}

/** Each job that runs at the same time gets a connection. */
export function poolOf({ url }: Server, max: number): pg.Pool {
  return new pg.Pool({ connectionString: url, max, options: "-c search_path=bullmq" });
}

export async function startPostgres(bin: string, parent: string): Promise<System> {
  const folder = join(parent, "postgres");
  // PostgreSQL refuses to run as root.
  const idOf = (flag: string): number => Number(execFileSync("id", [flag, "postgres"]));
  const user = process.getuid!() === 0 ? { uid: idOf("-u"), gid: idOf("-g") } : undefined;
  mkdirSync(folder);
  if (user !== undefined) {
    chmodSync(parent, 0o711);
    chownSync(folder, user.uid, user.gid);
  }
  const options = { ...user, cwd: folder, stdio: "ignore" } as const;
  const ports = await freePorts(3);
  const servers: Server[] = [];
  for (const port of ports) {
    const data = `--pgdata=${join(folder, String(port))}`;
    if (port === ports[0]) execFileSync(join(bin, "initdb"), [data, "--username=postgres", "--auth=trust"], options);
    else execFileSync(join(bin, "pg_basebackup"), [data, "--write-recovery-conf", "--checkpoint=fast", "-d", servers[0]!.url], options);
    const settings = [
      "listen_addresses=127.0.0.1",
      "unix_socket_directories=",
      "max_connections=200",
      "synchronous_standby_names=ANY 1 (*)",
    ];
    const child = spawn(
      join(bin, "postgres"),
      ["-D", String(port), "-p", String(port), ...settings.flatMap((one) => ["-c", one])],
      options,
    );
    keep(child);
    servers.push({ url: `postgres://postgres@127.0.0.1:${port}/postgres`, child });
    await waitFor("PostgreSQL to listen", () => withClient(servers.at(-1)!, async () => true).catch(() => false));
  }
  await withClient(servers[0]!, (client) => runMigrations(client));
  const current = "SELECT 1 FROM pg_stat_replication WHERE replay_lsn = pg_current_wal_flush_lsn()";
  const isSettled = () => withClient(servers[0]!, async (client) => (await client.query(current)).rowCount === 2);
  return { name: `PostgreSQL ${/\d+/.exec(versionOf(join(bin, "postgres")))![0]}`, servers, folder, isSettled };
}

async function withClient<T>({ url }: Server, use: (client: pg.Client) => Promise<T>): Promise<T> {
  const client = new pg.Client(url);
  await client.connect();
  return use(client).finally(() => client.end());
}

/** Starts one server for one trial. */
import { spawn, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import type { TlsPaths } from "../../../lib/net/auth/tls-files.ts";
import { freePort } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { VALUE } from "../cluster/clients.ts";
import type { RedisProgram } from "../cluster/systems.ts";
import { keep, type Server } from "../servers.ts";
import { Dialer, type Address } from "./connections.ts";

/** The limit of both servers without a flag. */
const DEFAULT_CLIENTS_MAX = 10_000;

export interface ServerSettings {
  readonly folder: string;
  readonly tls: TlsPaths | undefined;
  /** The limit of clients that the trial needs. */
  readonly clientsMax: number;
}

export interface Target {
  readonly name: string;
  readonly hasHttp: boolean;
  commandLine(port: number, settings: ServerSettings): readonly string[];
}

export interface Started extends Server {
  readonly address: Address;
}

/** `program`: the arguments for Node.js that run the compiled command line. */
export function concordTarget(name: string, program: readonly string[]): Target {
  const help = spawnSync(process.execPath, [program.at(-1)!, "serve", "--help"], { encoding: "utf8" });
  if (help.status !== 0) throw new Error(`${program.at(-1)} does not run:\n${help.stderr}`);
  const hasLimitFlag = help.stdout.includes("--max-clients");
  return {
    name,
    hasHttp: true,
    commandLine(port, { folder, tls, clientsMax }) {
      const flags = [`--port=${port}`, "--peers=", `--data=${folder}`];
      if (tls !== undefined) flags.push(`--tls-cert=${tls.cert}`, `--tls-key=${tls.key}`, `--tls-ca=${tls.ca}`);
      if (hasLimitFlag && clientsMax > DEFAULT_CLIENTS_MAX) flags.push(`--max-clients=${clientsMax}`);
      return [process.execPath, ...program, "serve", ...flags];
    },
  };
}

export function valkeyTarget({ name, program }: RedisProgram): Target {
  return {
    name,
    hasHttp: false,
    commandLine(port, { folder, tls, clientsMax }) {
      const flags = ["--bind", "127.0.0.1", "--dir", folder, "--appendonly", "yes", "--appendfsync", "always", "--save", ""];
      if (clientsMax > DEFAULT_CLIENTS_MAX) flags.push("--maxclients", String(clientsMax));
      if (tls === undefined) return [program, ...flags, "--port", String(port)];
      const files = ["--tls-cert-file", tls.cert, "--tls-key-file", tls.key];
      return [program, ...flags, "--port", "0", "--tls-port", String(port), "--tls-auth-clients", "no", ...files];
    },
  };
}

/** Resolves when the server has stored the key `greeting`, which bystanders read. */
export async function startTarget(target: Target, settings: ServerSettings): Promise<Started> {
  const port = await freePort();
  const [program, ...args] = target.commandLine(port, settings);
  const child = spawn(program!, args, { stdio: ["ignore", "ignore", "inherit"] });
  keep(child);
  const address = { port, ca: settings.tls === undefined ? undefined : readFileSync(settings.tls.ca!, "utf8") };
  const dialer = new Dialer(address);
  await waitFor(`${target.name} to take a write`, () => {
    if (child.exitCode !== null) throw new Error(`${child.spawnargs.join(" ")} exited with code ${child.exitCode}`);
    const client = dialer.redis();
    return client.call("SET", "greeting", VALUE).catch(() => undefined);
  });
  dialer.destroyAll();
  return { url: `redis://127.0.0.1:${port}`, child, address };
}

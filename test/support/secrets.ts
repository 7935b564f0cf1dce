/** Keys, tokens and certificates for tests, in temporary folders. */
import { copyFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fillCertificateFolder, OWN_NAMES } from "../../lib/net/auth/certificate-folder.ts";
import { createClusterKey } from "../../lib/net/auth/cluster-key.ts";
import type { TlsPaths } from "../../lib/net/auth/tls-files.ts";
import { temporaryFolder, type Teardown } from "./teardown.ts";

export const READ_TOKEN = "a-token-that-may-read";
export const WRITE_TOKEN = "a-token-that-may-write";
export const TOKEN_LINES = `ro ${READ_TOKEN}\nrw ${WRITE_TOKEN}\n`;

export async function secretFolder(t: Teardown): Promise<string> {
  const folder = await temporaryFolder(t);
  return folder;
}

/** Returns the file's path. */
export async function secretFile(t: Teardown, text: string, mode = 0o600): Promise<string> {
  const path = join(await secretFolder(t), "secret");
  await writeFile(path, text, { mode });
  return path;
}

export const clusterKeyFile = (t: Teardown): Promise<string> => secretFile(t, `${createClusterKey()}\n`);

export const tokenFile = (t: Teardown): Promise<string> => secretFile(t, TOKEN_LINES);

export interface Certificates {
  readonly folder: string;
  /** The host's files, as a node's TLS options. */
  paths(host: string): TlsPaths;
}

export interface CertificateOptions {
  readonly days?: number;
  /** The creation time. */
  readonly nowMs?: number;
  /** The CA that signs them; a new one by default. */
  readonly ca?: Certificates;
}

export async function certificatesFor(
  t: Teardown,
  hosts: readonly string[],
  { days = 90, nowMs = Date.now(), ca }: CertificateOptions = {},
): Promise<Certificates> {
  const folder = await secretFolder(t);
  if (ca !== undefined) for (const file of ["ca.crt", "ca.key"]) await copyFile(join(ca.folder, file), join(folder, file));
  await fillCertificateFolder(
    folder,
    hosts.map((host) => (host === "localhost" ? OWN_NAMES : [host])),
    days,
    nowMs,
  );
  return {
    folder,
    paths: (host) => ({ cert: join(folder, `${host}.crt`), key: join(folder, `${host}.key`), ca: join(folder, "ca.crt") }),
  };
}

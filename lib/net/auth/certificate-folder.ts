/**
 * A folder with a CA (ca.crt, ca.key) and a certificate and key for each host.
 *
 * An existing CA is reused, so repeating the call renews the certificates, and calling it with a new host adds a node. Each file is
 * replaced atomically, so a running node never reads a partial file.
 */
import { createPrivateKey, type X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileError } from "../../core/system-errors.ts";
import { replaceFile } from "../../storage/atomic-file.ts";
import { syncFolder } from "../../storage/fsync.ts";
import { makeFolders } from "../../storage/make-folders.ts";
import { createCa, createCertificate, validFor, type CertificateTexts } from "./certificates.ts";
import { invalid, readTextFile } from "./secret-file.ts";
import { certificatesIn, expiryOf, readTlsCa } from "./tls-files.ts";

export interface CertificateFiles {
  readonly host: string;
  readonly cert: string;
  readonly key: string;
}

export interface CertificateFolder {
  readonly ca: string;
  readonly caKey: string;
  /** True if this call created the CA. */
  readonly isNew: boolean;
  /** No certificate outlasts it. */
  readonly caUntilMs: number;
  readonly certificates: readonly CertificateFiles[];
}

/** Ten years. When the CA expires, all nodes need new certificates. */
const CA_DAYS = 3_650;

/** The loopback names and addresses. */
export const OWN_NAMES: readonly string[] = ["localhost", "127.0.0.1", "::1"];

/**
 * `hosts` lists the names and addresses for each certificate. The first name is used for the file names, unless `fileName` is given for a single host. Throws a ConcordError, also if a file
 * cannot be written.
 */
export async function fillCertificateFolder(
  folder: string,
  hosts: readonly (readonly string[])[],
  days: number,
  nowMs: number,
  fileName?: string,
): Promise<CertificateFolder> {
  try {
    await makeFolders(folder, 0o777);
    const ca = join(folder, "ca.crt");
    const caKey = join(folder, "ca.key");
    const isNew = !existsSync(ca) && !existsSync(caKey);
    const texts = isNew ? await createCa(validFor(CA_DAYS, nowMs)) : readCa(ca, caKey, nowMs);
    if (isNew) await writePair(ca, caKey, texts);
    const certificates: CertificateFiles[] = [];
    for (const names of hosts) {
      const host = names[0]!;
      const name = fileName ?? host.replaceAll(":", "_");
      const files = { host, cert: join(folder, `${name}.crt`), key: join(folder, `${name}.key`) };
      await writePair(files.cert, files.key, await createCertificate(texts, names, validFor(days, nowMs)));
      certificates.push(files);
    }
    return { ca, caKey, isNew, caUntilMs: expiryOf(certificatesIn(texts.cert)[0]!), certificates };
  } catch (error) {
    const { syscall, path = folder } = error as NodeJS.ErrnoException;
    throw syscall === undefined ? error : fileError(path, error);
  }
}

/** Throws `invalid` unless this CA can sign a certificate that nodes accept, so that no good one is overwritten. */
function readCa(ca: string, caKey: string, nowMs: number): CertificateTexts {
  for (const path of [ca, caKey]) {
    if (!existsSync(path))
      throw invalid(`${path} is missing, but the CA's other file exists: restore it, or repeat the command with another folder`);
  }
  const key = readTextFile(caKey, "the CA's key", "owner");
  // While a CA is being replaced, the file has two.
  const own = certificatesIn(readTlsCa(ca)).filter((one) => one.ca && isKeyOf(one, key));
  if (own.length === 0)
    throw invalid(
      `${caKey} is not the key of a CA in ${ca}, so nothing was written: copy ca.key from the folder in which that CA was made`,
    );
  const valid = own.find((one) => expiryOf(one) > nowMs);
  if (valid !== undefined) return { cert: valid.toString(), key };
  throw invalid(`the CA in ${ca} expired on ${own[0]!.validTo}, so nothing was written: make a new one in another folder`);
}

function isKeyOf(certificate: X509Certificate, key: string): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}

async function writePair(cert: string, key: string, texts: CertificateTexts): Promise<void> {
  replaceFile(key, texts.key, { flush: true });
  replaceFile(cert, texts.cert, { mode: 0o644, flush: true });
  await syncFolder(dirname(cert));
}

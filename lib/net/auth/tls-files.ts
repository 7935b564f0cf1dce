/**
 * Reads and validates a node's certificate, its private key and the cluster's CA certificates.
 *
 * The certificate and the key authenticate the node. The CA determines which peers it trusts. Only TLS 1.3 is allowed, because all
 * supported peers and clients are newer than that version.
 */
import { X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";
import { invalid, readTextFile } from "./secret-file.ts";

export interface TlsPaths {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/** PEM. */
export interface TlsTexts {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export interface TlsIdentity extends TlsTexts {
  /** When the first certificate expires, from the node's own to the root. */
  readonly untilMs: number;
  /** The subject of that certificate, unless it is the node's own. */
  readonly expiringCa: string | undefined;
}

export const TLS_VERSION_MIN = "TLSv1.3";

/** Throws `invalid` if a file cannot be used, or the certificate and the key do not match. */
export function readTlsFiles(paths: TlsPaths): TlsIdentity {
  const cert = readTextFile(paths.cert, "the certificate", "anybody");
  const key = readTextFile(paths.key, "the certificate's key", "owner");
  const ca = readTlsCa(paths.ca);
  try {
    createSecureContext({ cert, key, ca, minVersion: TLS_VERSION_MIN });
    return { cert, key, ca, ...firstExpiry(cert, ca) };
  } catch (error) {
    throw invalid(`${paths.cert} and ${paths.key} are not a matching certificate and key in PEM format: ${reasonOf(error)}`);
  }
}

/** Throws `invalid` if the file cannot be read or is not a PEM certificate. */
export function readTlsCa(path: string): string {
  const ca = readTextFile(path, "the CA's certificate", "anybody");
  try {
    new X509Certificate(ca);
    return ca;
  } catch (error) {
    throw invalid(`${path} is not a certificate in PEM format: ${reasonOf(error)}`);
  }
}

export function firstExpiry(cert: string, ca: string | undefined): Pick<TlsIdentity, "untilMs" | "expiringCa"> {
  const chain = chainOf(certificatesIn(cert), ca === undefined ? [] : certificatesIn(ca));
  // At a tie the CA counts, because a renewal cannot outlast it.
  const first = chain.reduce((earliest, one) => (expiryOf(one) <= expiryOf(earliest) ? one : earliest));
  return { untilMs: expiryOf(first), expiringCa: first.raw.equals(chain[0]!.raw) ? undefined : first.subject.replaceAll("\n", ", ") };
}

/** The path that OpenSSL checks: it prefers issuers from the CA file. Of several that can replace each other, the longest-lived counts. */
function chainOf([own, ...presented]: readonly X509Certificate[], trusted: readonly X509Certificate[]): X509Certificate[] {
  const longestFirst = trusted.toSorted((a, b) => expiryOf(b) - expiryOf(a));
  const chain = new Set([own!]);
  for (const one of chain) {
    const candidates = trusted.includes(one) ? longestFirst : [...longestFirst, ...presented];
    const issuer = candidates.find((ca) => one.checkIssued(ca) && one.verify(ca.publicKey));
    if (issuer !== undefined) chain.add(issuer);
  }
  // If none is an issuer, the file still serves to check the peers.
  return trusted.some((ca) => chain.has(ca)) ? [...chain] : [...chain, ...longestFirst.slice(0, 1)];
}

/** X509Certificate only parses the first certificate of a file. */
export function certificatesIn(pem: string): X509Certificate[] {
  const texts = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [pem];
  return texts.map((text) => new X509Certificate(text));
}

export function expiryOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

function reasonOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === "ERR_OSSL_X509_KEY_VALUES_MISMATCH") return "the key belongs to another certificate";
  return message;
}

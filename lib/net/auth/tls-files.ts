/**
 * A node's certificate, its private key and the certificates of its cluster's CA, as texts, from files that were looked at together.
 *
 * The three are needed together: with the first two a node shows who it is, with the third it tells whom it believes. TLS 1.3 and nothing
 * older, since all that speak it here were written after it.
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
  /** The last second in which both the certificate and one of its CA's are good. */
  readonly untilMs: number;
}

export const TLS_VERSION_MIN = "TLSv1.3";

/** Throws `invalid`. */
export function readTlsFiles(paths: TlsPaths): TlsIdentity {
  const cert = readTextFile(paths.cert, "the certificate", "anybody");
  const key = readTextFile(paths.key, "the certificate's key", "owner");
  const ca = readTlsCa(paths.ca);
  try {
    createSecureContext({ cert, key, ca, minVersion: TLS_VERSION_MIN });
    return { cert, key, ca, untilMs: Math.min(endOf(new X509Certificate(cert)), Math.max(...certificatesIn(ca).map(endOf))) };
  } catch (error) {
    throw invalid(`${paths.cert} and ${paths.key} are no certificate and its key in PEM: ${reasonOf(error)}`);
  }
}

/** Throws `invalid`. */
export function readTlsCa(path: string): string {
  const ca = readTextFile(path, "the CA's certificate", "anybody");
  try {
    new X509Certificate(ca);
    return ca;
  } catch (error) {
    throw invalid(`${path} is no certificate in PEM: ${reasonOf(error)}`);
  }
}

/** Why peers will refuse it, whatever its form; undefined when they will not. */
export function whyRefused({ cert, ca }: TlsTexts, nowMs: number): string | undefined {
  const [own, ...between] = certificatesIn(cert);
  if (own === undefined) return "it is empty";
  if (nowMs > endOf(own)) return `it has expired on ${own.validTo}`;
  if (nowMs < Date.parse(own.validFrom)) return `it is valid from ${own.validFrom} on`;
  // The file may hold those between the node's and the CA's, each signed by the next.
  const last = between.reduce((signed, next) => (isSignedBy(signed, next) ? next : signed), own);
  return certificatesIn(ca).some((one) => isSignedBy(last, one)) ? undefined : "it is not signed by the CA";
}

function isSignedBy(signed: X509Certificate, signer: X509Certificate): boolean {
  return signed.checkIssued(signer) && signed.verify(signer.publicKey);
}

/** Node reads the first of a file alone. */
function certificatesIn(pem: string): X509Certificate[] {
  const texts = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [pem];
  return texts.map((text) => new X509Certificate(text));
}

function endOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

function reasonOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === "ERR_OSSL_X509_KEY_VALUES_MISMATCH") return "the key is that of another certificate";
  return message;
}

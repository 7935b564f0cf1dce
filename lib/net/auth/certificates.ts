/**
 * Generates a CA and node certificates without openssl. Only `concord certs` and nodes with an etcd member load this file.
 *
 * Keys are P-256, because every TLS library supports them and a handshake costs a tenth of an RSA one. Validity starts one day in the past,
 * so that nodes whose clocks are hours behind still accept a new certificate.
 */
// @peculiar/x509 refuses to load without it.
import "reflect-metadata";
import { randomBytes, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { invalid } from "./secret-file.ts";
import { DAY_MS } from "../../core/durations.ts";

/** PEM. */
export interface CertificateTexts {
  readonly cert: string;
  readonly key: string;
}

export interface Validity {
  readonly fromMs: number;
  readonly untilMs: number;
}

const KEY_ALGORITHM = { name: "ECDSA", namedCurve: "P-256" } as const;
const SIGNING = { name: "ECDSA", hash: "SHA-256" } as const;

export function validFor(days: number, nowMs: number): Validity {
  return { fromMs: nowMs - DAY_MS, untilMs: nowMs + days * DAY_MS };
}

/** `given`: a name and keys that several nodes derive alike. By default they are random. */
export async function createCa(
  { fromMs, untilMs }: Validity,
  given?: { readonly name: string; readonly keys: webcrypto.CryptoKeyPair },
): Promise<CertificateTexts> {
  const keys = given?.keys ?? (await createKeys());
  const cert = await X509CertificateGenerator.createSelfSigned({
    // The name must be unique: given two CAs with the same name, OpenSSL may pick the wrong one.
    name: `CN=${given?.name ?? `Concord CA ${randomBytes(4).toString("hex")}`}`,
    serialNumber: createSerial(),
    notBefore: new Date(fromMs),
    notAfter: new Date(untilMs),
    signingAlgorithm: SIGNING,
    keys,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { cert: pemOf(cert), key: await pemOfKey(keys.privateKey) };
}

/** Creates a server and client certificate for these names and addresses. Throws `invalid` if the CA was not created by `createCa`. */
export async function createCertificate(ca: CertificateTexts, hosts: readonly string[], validity: Validity): Promise<CertificateTexts> {
  const { cert: issuer, key: signingKey } = await readCa(ca);
  const keys = await createKeys();
  const cert = await X509CertificateGenerator.create({
    subject: `CN=${hosts[0] ?? ""}`,
    issuer: issuer.subject,
    serialNumber: createSerial(),
    notBefore: new Date(Math.max(validity.fromMs, issuer.notBefore.getTime())),
    notAfter: new Date(Math.min(validity.untilMs, issuer.notAfter.getTime())),
    signingAlgorithm: SIGNING,
    publicKey: keys.publicKey,
    signingKey,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth]),
      new SubjectAlternativeNameExtension(hosts.map((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value }))),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return { cert: pemOf(cert), key: await pemOfKey(keys.privateKey) };
}

async function readCa({ cert, key }: CertificateTexts): Promise<{ readonly cert: X509Certificate; readonly key: webcrypto.CryptoKey }> {
  try {
    const bytes = PemConverter.decodeFirst(key);
    return { cert: new X509Certificate(cert), key: await webcrypto.subtle.importKey("pkcs8", bytes, KEY_ALGORITHM, false, ["sign"]) };
  } catch (error) {
    throw invalid(`the CA was not created by concord certs: ${error instanceof Error ? error.message : String(error)}`);
  }
}

function createKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ["sign", "verify"]);
}

/** RFC 5280 requires a positive serial number. */
function createSerial(): string {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] as number) & 0x7f) | 0x40;
  return bytes.toString("hex");
}

function pemOf(cert: X509Certificate): string {
  return `${cert.toString("pem")}\n`;
}

async function pemOfKey(key: webcrypto.CryptoKey): Promise<string> {
  return `${PemConverter.encode(await webcrypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY")}\n`;
}

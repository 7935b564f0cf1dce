/**
 * Mutual TLS between members without any file to distribute. Every node derives the same CA key from the cluster key, and signs its own
 * certificate with it. The CA key is never written to disk.
 */
import { createECDH, createHash, createSecretKey, hkdfSync, webcrypto, type KeyObject } from "node:crypto";
import { networkInterfaces } from "node:os";
import type { CertificateTexts } from "../../net/auth/certificates.ts";

/** PEM. */
export interface MemberTls extends CertificateTexts {
  /** One CA per cluster key, so that members accept each other during a rotation. */
  readonly ca: string;
}

/** Protects nothing, so such a member listens on loopback only. It keeps the members' URLs the same when a key is added later. */
const NO_KEY = createSecretKey(Buffer.from("a Concord cluster without a cluster key"));

/** The order of the P-256 group. */
const ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/** Access ends with the key, not at a date, so a wrong clock cannot split the group. */
const VALIDITY = { fromMs: 0, untilMs: Date.UTC(9999, 0) };

/** The first key signs. `host` is the name under which the other members call this one. */
export async function createMemberTls(keys: readonly KeyObject[], host: string): Promise<MemberTls> {
  // The X.509 library is slow to load, and a node without --agree does not need it.
  const { createCa, createCertificate } = await import("../../net/auth/certificates.ts");
  const authorities = await Promise.all((keys.length === 0 ? [NO_KEY] : keys).map(async (key) => createCa(VALIDITY, await deriveCa(key))));
  // etcd also checks a caller's source address against its certificate.
  const addresses = Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
  const own = await createCertificate(authorities[0]!, [...new Set([host, "localhost", "127.0.0.1", ...addresses])], VALIDITY);
  return { ...own, ca: authorities.map(({ cert }) => cert).join("") };
}

async function deriveCa(key: KeyObject): Promise<{ readonly name: string; readonly keys: webcrypto.CryptoKeyPair }> {
  // 64 bits more than the order has, so that the remainder is uniform.
  const seed = Buffer.from(hkdfSync("sha256", key, "", "concord etcd member CA", 40));
  const scalar = Buffer.from(((BigInt(`0x${seed.toString("hex")}`) % (ORDER - 1n)) + 1n).toString(16).padStart(64, "0"), "hex");
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey();
  const jwk = { kty: "EC", crv: "P-256", x: point.toString("base64url", 1, 33), y: point.toString("base64url", 33) };
  const algorithm = { name: "ECDSA", namedCurve: "P-256" };
  const publicKey = await webcrypto.subtle.importKey("jwk", jwk, algorithm, true, ["verify"]);
  const privateKey = await webcrypto.subtle.importKey("jwk", { ...jwk, d: scalar.toString("base64url") }, algorithm, true, ["sign"]);
  return { name: `Concord members ${createHash("sha256").update(point).digest("hex").slice(0, 16)}`, keys: { publicKey, privateKey } };
}

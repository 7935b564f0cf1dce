/** Tries a certificate in a real handshake, in memory and in both roles. So it meets the checks of OpenSSL that its peers will apply. */
import { X509Certificate } from "node:crypto";
import { duplexPair } from "node:stream";
import { checkServerIdentity, connect, createServer, type TLSSocket } from "node:tls";
import { TLS_VERSION_MIN, type TlsTexts } from "./tls-files.ts";

export const CERTIFICATE_USES = ["server", "client", "name"] as const;

export type CertificateUse = (typeof CERTIFICATE_USES)[number];

/** Why each use fails. Undefined where it works. */
export type Trial = Readonly<Record<CertificateUse, string | undefined>>;

const UNSIGNED = /^(?:CERT_SIGNATURE_FAILURE|UNABLE_TO_GET_ISSUER_CERT_LOCALLY|UNABLE_TO_VERIFY_LEAF_SIGNATURE)$|SELF_SIGNED/;

/** `host`: the name or address under which the node is reached. Peers are taken to trust the same CA file. */
export async function tryCertificate(texts: TlsTexts, host: string): Promise<Trial> {
  const own = new X509Certificate(texts.cert);
  const { server, client } = await shakeHands(texts);
  const isNamed = checkServerIdentity(host, own.toLegacyObject()) === undefined;
  return {
    server: server && reasonOf(server, own, "serverAuth"),
    client: client && reasonOf(client, own, "clientAuth"),
    name: isNamed ? undefined : `it is not valid for ${host}, the host of this node's address`,
  };
}

/** Resolves with the error code for the certificate in each role. */
function shakeHands({ cert, key, ca }: TlsTexts): Promise<Omit<Trial, "name">> {
  const options = { cert, key, ca, minVersion: TLS_VERSION_MIN, rejectUnauthorized: false } as const;
  const ends = duplexPair();
  const codeOf = ({ authorized, authorizationError }: TLSSocket) => (authorized ? undefined : String(authorizationError));
  return new Promise((resolve) => {
    const fail = ({ code, message }: NodeJS.ErrnoException): void => resolve({ server: code ?? message, client: code ?? message });
    const caller = connect({ ...options, socket: ends[0], checkServerIdentity: () => undefined }).on("error", fail);
    // The server is the last to finish a handshake of TLS 1.3.
    const server = createServer({ ...options, requestCert: true }, (accepted) => {
      resolve({ server: codeOf(caller), client: codeOf(accepted) });
      for (const socket of [caller, accepted]) socket.on("error", () => undefined).destroy();
    });
    server.on("tlsClientError", fail).emit("connection", ends[1]);
  });
}

function reasonOf(code: string, { validFrom, validTo }: X509Certificate, purpose: string): string {
  if (Date.now() > Date.parse(validTo)) return `it expired on ${validTo}`;
  if (Date.now() < Date.parse(validFrom)) return `it is not valid until ${validFrom}`;
  if (code === "INVALID_PURPOSE") return `its key usages, or those of its CA, do not allow ${purpose}`;
  if (code === "UNABLE_TO_GET_ISSUER_CERT") return "the CA file has only an intermediate certificate, and needs the root too";
  if (code === "CERT_HAS_EXPIRED") return "a certificate of its CA has expired";
  return UNSIGNED.test(code) ? "it is not signed by the CA" : `a handshake fails with ${code}`;
}

/** Readable reasons for failed TLS handshakes, by error code. OpenSSL's own messages do not point to the cause. */

const UNTRUSTED = "its certificate is not signed by the CA that is trusted here";
const EXPIRED = "its certificate has expired";
const NOT_YET_VALID = "its certificate is not valid yet by this machine's clock";
const OTHER_NAME = "its certificate is for another name";
const NO_TLS = "it does not speak TLS";
const NO_TLS_13 = "it does not speak TLS 1.3";

export const TLS_REASONS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: EXPIRED,
  CERT_NOT_YET_VALID: NOT_YET_VALID,
  ERR_TLS_CERT_ALTNAME_INVALID: OTHER_NAME,
  CERT_SIGNATURE_FAILURE: UNTRUSTED,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT: "the CA file here has only an intermediate certificate, and needs the root too",
  INVALID_PURPOSE: "its certificate does not allow serverAuth",
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
  ERR_SSL_WRONG_VERSION_NUMBER: NO_TLS,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NO_TLS,
  EPROTO: NO_TLS_13,
  ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION: NO_TLS_13,
  ERR_SSL_UNSUPPORTED_PROTOCOL: NO_TLS_13,
};

export function isAboutDates(code: string): boolean {
  return code === "CERT_HAS_EXPIRED" || code === "CERT_NOT_YET_VALID";
}

/** Whether only a handshake fails with this code. Bytes that are not TLS can also arrive after a request was delivered. */
export function isHandshakeError(code: string): boolean {
  return Object.hasOwn(TLS_REASONS, code) && TLS_REASONS[code] !== NO_TLS && code !== "EPROTO";
}

/** What a client's user can do about a failed handshake. `trustCa`: how this client is given a CA. Undefined for other errors. */
export function tlsCureFor(code: string, trustCa: string): string | undefined {
  const cures = {
    [UNTRUSTED]: trustCa,
    [NO_TLS]: "use http://, or start the node with --tls-cert",
    [NO_TLS_13]: "use http:// if the node runs without --tls-cert",
    [EXPIRED]: "renew it with concord certs, unless this machine's clock is wrong",
    [NOT_YET_VALID]: "check the clocks of this machine and of the one that ran concord certs",
    [OTHER_NAME]: "use a name that it was made for, or add this one with concord certs --hosts=NAME+OTHER",
  };
  return (cures as Readonly<Record<string, string>>)[TLS_REASONS[code] ?? ""];
}

/** Readable reasons for failed TLS handshakes, by error code. OpenSSL's own messages do not point to the cause. */

const UNTRUSTED = "its certificate is not signed by the CA that is trusted here";
const NO_TLS = "it does not speak TLS";
const NO_TLS_13 = "it does not speak TLS 1.3";

export const TLS_REASONS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "its certificate has expired",
  CERT_NOT_YET_VALID: "its certificate is not valid yet by this machine's clock",
  ERR_TLS_CERT_ALTNAME_INVALID: "its certificate is for another name",
  CERT_SIGNATURE_FAILURE: UNTRUSTED,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
  ERR_SSL_WRONG_VERSION_NUMBER: NO_TLS,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NO_TLS,
  EPROTO: NO_TLS_13,
  ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION: NO_TLS_13,
  ERR_SSL_UNSUPPORTED_PROTOCOL: NO_TLS_13,
};

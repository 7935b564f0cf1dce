/** Explains a response that no Concord node has written. A proxy in front of a node sends its own error pages. */

/** The proxy cannot reach the node, which usually passes. */
export function isGatewayStatus(status: number | undefined): boolean {
  return status === 502 || status === 503 || status === 504;
}

/** Undefined unless the status is typical of a proxy. */
export function proxyReason(status: number): string | undefined {
  if (isGatewayStatus(status)) return "a proxy may have sent that, because the node behind it is down or slow";
  if (status === 413) return "a proxy may have sent that; raise its limit on request bodies, in nginx client_max_body_size";
  return [408, 414, 429, 431].includes(status) || status >= 500 ? "a proxy may have sent that; see its log" : undefined;
}

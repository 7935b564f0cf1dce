/** The startup log lines of `concord serve` that describe who can access the node. */
import { isLoopback } from "../../lib/net/auth/loopback.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";

type AccessOptions = Pick<ServeOptions, "hostname" | "clusterKeyFile" | "tokenFile" | "tls" | "insecure" | "mqtt" | "mqttBridge">;

/** The first line summarises the authentication settings. Further lines warn about access that may be unintended. */
export function accessLines(options: AccessOptions): string[] {
  const { hostname = "127.0.0.1", clusterKeyFile, tokenFile, tls, insecure = false, mqtt, mqttBridge = true } = options;
  const isExposed = !isLoopback(hostname);
  if (clusterKeyFile === undefined && tls === undefined && !isExposed) {
    return [
      `reachable from this machine only; any local program can read and write${mqtt === undefined ? "" : ", and so can any publisher on the broker"}`,
    ];
  }
  const proofs = [clusterKeyFile !== undefined && "sign with the cluster key", tls !== undefined && "present a certificate"].filter(
    Boolean,
  );
  const peers = proofs.length === 0 ? "peers are not authenticated" : `peers ${proofs.join(" and ")}`;
  const clients =
    tokenFile !== undefined
      ? "clients need an access token"
      : insecure
        ? "clients are not authenticated"
        : "only local clients are accepted";
  const lines = [`${peers}, ${clients}`];
  if (isExposed && tls === undefined) {
    lines.push("network traffic is not encrypted, including access tokens and values; to encrypt it, run concord certs and use --tls-cert");
  }
  if (mqtt !== undefined && mqttBridge)
    lines.push("any publisher on the broker can write to this node without an access token; --no-mqtt-bridge prevents that");
  else if (mqtt !== undefined)
    lines.push(`clients of the broker can read${clusterKeyFile === undefined ? " and write" : ""} the messages between nodes`);
  return lines;
}

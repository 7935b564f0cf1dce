/** What `concord serve` says at its start of who may talk to it: what was asked for, in words, and what is still open. */
import { isLoopback } from "../../lib/net/auth/loopback.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";

type Given = Pick<ServeOptions, "hostname" | "clusterKeyFile" | "tokenFile" | "tls" | "insecure" | "mqtt" | "mqttBridge">;

/** The first is what the node believes of its doors; the others say what is open that may not be meant. */
export function linesOfAccess(given: Given): string[] {
  const { hostname = "127.0.0.1", clusterKeyFile, tokenFile, tls, insecure = false, mqtt, mqttBridge = true } = given;
  const isReached = !isLoopback(hostname);
  if (clusterKeyFile === undefined && tls === undefined && !isReached) {
    return [
      `only this machine reaches it, and anybody here may read and write${mqtt === undefined ? "" : ", as whoever publishes at the broker"}`,
    ];
  }
  const shown = [clusterKeyFile !== undefined && "sign with the cluster key", tls !== undefined && "show a certificate"].filter(Boolean);
  const peers = shown.length === 0 ? "anybody can be a peer" : `peers ${shown.join(" and ")}`;
  const clients =
    tokenFile !== undefined ? "clients show a token" : insecure ? "anybody can be a client" : "clients are on this machine only";
  const lines = [`${peers}, ${clients}`];
  if (isReached && tls === undefined) {
    lines.push("what goes over the network can be read there, tokens and values alike: concord certs, and --tls-cert, encrypt it");
  }
  if (mqtt !== undefined && mqttBridge)
    lines.push("whoever may publish at the broker can write here, without a token; --no-mqtt-bridge prevents that");
  else if (mqtt !== undefined)
    lines.push(`clients of the broker can read${clusterKeyFile === undefined ? " and write" : ""} what nodes send each other`);
  return lines;
}

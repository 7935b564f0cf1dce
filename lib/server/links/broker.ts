/** Builds the link to an MQTT broker from the node's options. */
import type { NodeAccess } from "../access.ts";
import { readTlsCa } from "../../net/auth/tls-files.ts";
import type { Clock } from "../../core/ports.ts";
import { createBrokerLink, type BrokerAccess, type BrokerLink, type BrokerLinkDeps } from "../../net/mqtt/link.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import type { NodeOptions } from "../options.ts";

type Passed = "log" | "node" | "gate" | "kv" | "storage" | "pingEveryMs" | "timeoutMs" | "confirmed" | "isFilling";

export interface BrokerParts extends Pick<BrokerLinkDeps, Passed> {
  readonly broker: BrokerAccess;
  readonly options: Pick<NodeOptions, "folder" | "mqttCaFile" | "mqttBridge" | "valueBytesMax">;
  readonly access: Pick<NodeAccess, "outgoing">;
  readonly replica: Pick<Replica, "self" | "store" | "primary">;
  readonly clock: Clock;
}

/** Throws `invalid` if the CA file cannot be read. */
export function linkToBroker({ broker, options, access, replica, clock, ...deps }: BrokerParts): BrokerLink {
  const ca = options.mqttCaFile === undefined ? undefined : readTlsCa(options.mqttCaFile);
  const { store } = replica;
  const { keys, tls } = access.outgoing;
  return createBrokerLink({
    ...deps,
    ...{ access: broker, self: replica.self, policies: store.policies, digestKey: store.options.digestKey, folder: options.folder, keys },
    // A collection's size is an estimate, and whatever fits into one value must pass.
    // Each change publishes a collection whole, so this stays low unless the operator asks for more.
    collectionBytesMax: 2 * (options.valueBytesMax ?? 1024 * 1024),
    mayHaveDiverged: () => replica.primary?.oneHistory?.mayHaveDiverged === true,
    hasBridge: options.mqttBridge !== false,
    // A broker that uses the cluster's CA may require a client certificate.
    tls: () => ({ ...tls?.(), ...(ca !== undefined && { ca }) }),
    nowMs: () => clock.now().wallMs,
  });
}

/**
 * The packages `mqtt` and `aedes`, which only those need who ask for a broker: they do not come with this one, and are loaded when a node is started
 * with `--mqtt`. This is the only file that knows them by name.
 */
import type { Aedes } from "aedes";
import type { MqttClient, IClientOptions } from "mqtt";
import { ConcordError } from "../../core/errors.ts";
import { installCommand } from "../../runtime/install-command.ts";

export type { Aedes, MqttClient };

/** Opens a connection to a broker. */
export type ConnectMqtt = (options: IClientOptions) => MqttClient;

/** Rejects with `invalid` when the package is not installed. `isEmbedded`: the other one is needed as well. */
export async function loadClient(isEmbedded: boolean): Promise<ConnectMqtt> {
  const { connect } = await installed("mqtt", () => import("mqtt"), isEmbedded ? "mqtt aedes" : "mqtt");
  return (options) => connect(options);
}

/** Rejects with `invalid` when the package is not installed. */
export async function loadBroker(): Promise<typeof Aedes> {
  return (await installed("aedes", () => import("aedes"))).Aedes;
}

async function installed<T>(name: string, load: () => Promise<T>, needed = name): Promise<T> {
  try {
    return await load();
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== "ERR_MODULE_NOT_FOUND" || !message.includes(`'${name}'`)) throw error;
    throw new ConcordError("invalid", `--mqtt needs the package ${name}, which is not installed: ${installCommand(needed)}`);
  }
}

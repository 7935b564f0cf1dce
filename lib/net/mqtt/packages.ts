/** Loads the optional packages `mqtt` and `aedes` when a node starts with `--mqtt`. No other file imports them. */
import type { Aedes } from "aedes";
import type { MqttClient, IClientOptions } from "mqtt";
import { ConcordError } from "../../core/errors.ts";
import { installCommand } from "../../runtime/install-command.ts";

export type { Aedes, MqttClient };

/** Opens a connection to a broker. */
export type ConnectMqtt = (options: IClientOptions) => MqttClient;

/** Rejects with `invalid` if the package is not installed. With `isEmbedded`, the install hint also names `aedes`. */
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

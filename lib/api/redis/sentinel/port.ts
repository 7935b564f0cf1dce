/** `--sentinel-port`: a port that is only a Sentinel, for the clients that check whom they talk to. */
import type { CommandContext } from "../../commands/command.ts";
import type { Channels } from "../../commands/pubsub/channels.ts";
import type { NodeInfo } from "../session-types.ts";
import type { Sentinel } from "./sentinel.ts";

export interface SentinelPort {
  readonly port: number;
  readonly sentinel: Sentinel;
  /** They carry only the Sentinel's events, and no message of an application. */
  readonly channels: Channels;
}

interface View {
  readonly about: NodeInfo;
  readonly store: CommandContext;
}

const OFFERED = /^(?:AUTH|CLIENT|COMMAND|HELLO|INFO|PING|QUIT|ROLE|SENTINEL|P?(?:UN)?SUBSCRIBE)$/;

/** The node as a connection to this port sees it. */
export function onSentinelPort({ about, store }: View, { port, sentinel, channels }: SentinelPort): View {
  const commands = new Map([...about.commands].filter(([name]) => OFFERED.test(name)));
  return { about: { ...about, mode: "sentinel", port, sentinel, commands }, store: { ...store, channels } };
}

/**
 * Events of keys on channels, as Redis has them: `__keyspace@0__:KEY` tells what happened to a key, `__keyevent@0__:EVENT` to which key it happened.
 *
 * They are made of the node's watch, which tells every change that is durable here, also one that came from another node. So they say what the key holds
 * now (`set`, `hset`, `sadd`) or that it is gone (`del`, `expired`), and not by which command; several changes that come at once are told as one. Each
 * node tells its own listeners. Nothing is watched while nobody listens.
 */
import type { KvEvent } from "../../core/interface/kv.ts";
import type { Channels } from "./channels.ts";
import { Refused } from "../commands/reply.ts";
import type { Values } from "../commands/values.ts";

export interface KeyEvents {
  /** As `notify-keyspace-events` has it; "" tells nothing. */
  flags: string;
}

const [TO_KEYSPACE, TO_KEYEVENT] = ["K", "E"];

/** `A` stands for these. Of lists, sorted sets, streams and modules there are no events. */
const CLASSES = "g$lshzxetd";
const OTHERS = "KEnm";

const SET = { event: "set", flag: "$" };
const EVENTS = { string: SET, hash: { event: "hset", flag: "h" }, set: { event: "sadd", flag: "s" } } as const;
const GONE = { delete: { event: "del", flag: "g" }, expire: { event: "expired", flag: "x" } } as const;

export function createKeyEvents(values: Values, channels: Channels): KeyEvents {
  let flags = "";
  let stop: (() => void) | undefined;

  const onEvent = ({ kind, key, value }: KvEvent): void => {
    const { event, flag } = kind === "put" ? EVENTS[value === undefined ? "string" : values.kindOf(key, value)] : GONE[kind];
    if (!flags.includes(flag)) return;
    const tell = (channel: string, message: string): void =>
      void channels.tell({ channel: Buffer.from(channel, "utf8"), message: Buffer.from(message, "utf8") });
    if (flags.includes(TO_KEYSPACE)) tell(`__keyspace@0__:${key}`, event);
    if (flags.includes(TO_KEYEVENT)) tell(`__keyevent@0__:${event}`, key);
  };

  const look = (): void => {
    const isWanted = /[KE]/.test(flags) && channels.isHeard("__key");
    if (isWanted) stop ??= values.kv.watch("", onEvent);
    else {
      stop?.();
      stop = undefined;
    }
  };
  channels.onChange(look);

  return {
    get flags() {
      return shownFlags(flags);
    },
    set flags(given) {
      const unknown = [...given].find((flag) => !`${CLASSES}${OTHERS}A`.includes(flag));
      if (unknown !== undefined)
        throw new Refused(`ERR notify-keyspace-events has letters of ${OTHERS}${CLASSES}A, and ${unknown} is none`);
      flags = given.replaceAll("A", CLASSES);
      look();
    },
  };
}

/** Each letter once, and `A` where it can stand. */
function shownFlags(flags: string): string {
  const classes = [...CLASSES].filter((flag) => flags.includes(flag)).join("");
  return (classes === CLASSES ? "A" : classes) + [...OTHERS].filter((flag) => flags.includes(flag)).join("");
}

/**
 * The application on one machine: ioredis in its Sentinel mode, with the manual's settings for both systems. It sends one write at a time, and
 * never repeats one. The arguments are its name and the Sentinels as HOST:PORT.
 */
import { Redis } from "ioredis";
import { IOREDIS, keepOpen } from "../../interop/failover/settings.ts";

/** What the client was told. It sends this to its parent when asked. */
export interface Told {
  readonly members: string[];
  readonly numbers: number[];
  /** The number of SADD commands, with or without a reply. */
  sent: number;
  /** The longest time between two acknowledged writes. */
  pauseMs: number;
}

const EVERY_MS = 10;

const [name = "", ...addresses] = process.argv.slice(2);
const redis = new Redis({
  name: "mymaster",
  sentinels: addresses.map((address) => ({ host: address.split(":")[0]!, port: Number(address.split(":")[1]) })),
  ...IOREDIS,
  // A repeated write would hide a lost one.
  enableOfflineQueue: false,
  autoResendUnfulfilledCommands: false,
  reconnectOnError: ({ message }) => message.startsWith("READONLY"),
});
keepOpen(redis);

const told: Told = { members: [], numbers: [], sent: 0, pauseMs: 0 };
let lastMs: number | undefined;

/** The write that waits for its replies. ioredis only settles those of a closed connection when they time out. */
let pending: string | undefined;
redis.on("close", () => (pending = undefined));

function write(): void {
  if (pending !== undefined || redis.status !== "ready") return;
  const member = (pending = `${name}.${told.sent++}`);
  const counted = redis.incr("counter").then((number) => told.numbers.push(number));
  const added = redis.sadd("writes", member).then(() => onWritten(member));
  void Promise.allSettled([counted, added]).then(() => pending === member && (pending = undefined));
}

function onWritten(member: string): void {
  const nowMs = performance.now();
  told.members.push(member);
  told.pauseMs = Math.max(told.pauseMs, nowMs - (lastMs ?? nowMs));
  lastMs = nowMs;
}

redis.once("ready", () => {
  setInterval(write, EVERY_MS);
  process.send!("ready");
});
process.once("message", () => {
  told.pauseMs = Math.max(told.pauseMs, performance.now() - (lastMs ?? 0));
  process.send!(told, () => process.exit());
});
process.once("disconnect", () => process.exit());

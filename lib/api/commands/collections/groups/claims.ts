/** XCLAIM and XAUTOCLAIM, which hand pending records to another consumer. */
import type { Group } from "../../../../core/collections/groups/group.ts";
import { removalOf, writeOf, type Pending } from "../../../../core/collections/groups/group-members.ts";
import { textOfBytes } from "../../../../core/collections/member-json.ts";
import { formatStreamId, parseStreamId, type StreamId } from "../../../../core/collections/stream-records.ts";
import type { Collection, MemberChange } from "../../../../core/interface/collections.ts";
import { isNewStep, type Steps } from "../../../../core/steps.ts";
import { MANY, ONE_KEY, optionName, syntaxError, type Command, type CommandContext } from "../../command.ts";
import { CommandError, type Reply } from "../../reply.ts";
import { inTurns } from "../../../../runtime/turns.ts";
import { changeMembers, describe, type Args, type ChangeOutcome } from "../command-kinds.ts";
import { ReplyRoom } from "../reply-room.ts";
import { parseStart, replyOfRecord } from "../stream-reads.ts";
import { parseId } from "../streams.ts";
import { parseNumber, recordsAt, requireGroup, storableCount, visitOf } from "./lookup.ts";

const CLAIM_USAGE =
  "key group consumer milliseconds id [id ...] [IDLE milliseconds] [TIME milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]";
const AUTO_USAGE = "key group consumer milliseconds start [COUNT count] [JUSTID]";

export const CLAIM_COMMANDS: readonly Command[] = [
  {
    ...describe(["XCLAIM", CLAIM_USAGE, [5, MANY], "Gives these pending records to a consumer, if they have been idle for that long"]),
    effect: "grouped",
    keys: ONE_KEY,
    run: (store, args) => changeMembers(store, "stream", args, async ({ unbounded }, _, draft) => inTurns(claim(unbounded, args, draft))),
  },
  {
    ...describe(["XAUTOCLAIM", AUTO_USAGE, [5, MANY], "Like XCLAIM, for the pending records from an id on"]),
    effect: "grouped",
    keys: ONE_KEY,
    run: autoClaim,
  },
];

interface Terms {
  readonly consumer: string;
  readonly nowMs: number;
  readonly idleMsMin: number;
  readonly isJustId: boolean;
  readonly room: ReplyRoom;
  /** What a claimed record gets instead of the present time, and of one more delivery. */
  readonly deliveredMs?: number | undefined;
  readonly deliveries?: number | undefined;
}

/** The claims of one command. */
class Claims {
  readonly replies: Reply[] = [];
  /** The ids that were pending, and whose records are gone. */
  readonly dropped: string[] = [];
  readonly #stream: Collection;
  readonly #group: Group;
  readonly #terms: Terms;
  readonly #changes: MemberChange[] = [];
  /** By id, because a command may name one twice. */
  readonly #claimed = new Map<string, Pending>();

  constructor(stream: Collection, group: Group, terms: Terms) {
    this.#stream = stream;
    this.#group = group;
    this.#terms = terms;
  }

  get changes(): MemberChange[] {
    return [...this.#changes, ...visitOf(this.#group, this.#terms.consumer, this.#terms.nowMs, this.replies.length > 0)];
  }

  /** Without `stored`, the record becomes pending. Returns false, having changed nothing, if the reply is full. */
  add(id: StreamId, stored: Pending | undefined): boolean {
    const { consumer, nowMs, idleMsMin, isJustId, room, deliveredMs = nowMs } = this.#terms;
    const text = formatStreamId(id);
    const pending = this.#claimed.get(text) ?? stored;
    const records = recordsAt(this.#stream, id);
    if (records.length === 0) {
      if (pending !== undefined) this.#changes.push(removalOf(pending));
      this.dropped.push(text);
      return true;
    }
    if (pending !== undefined && idleMsMin > 0 && nowMs - pending.deliveredMs < idleMsMin) return true;
    const replies = isJustId ? [text] : records.map(replyOfRecord);
    if (!room.admits(replies)) return false;
    const deliveries = this.#terms.deliveries ?? Math.min((pending?.deliveries ?? 1) + Number(!isJustId), Number.MAX_SAFE_INTEGER);
    const claimed: Pending = { kind: "pending", group: this.#group.state.group, id, consumer, deliveredMs, deliveries };
    this.#claimed.set(text, claimed);
    this.#changes.push(writeOf(claimed));
    this.replies.push(...replies);
    return true;
  }
}

interface ClaimOptions extends Pick<Terms, "isJustId" | "deliveredMs" | "deliveries"> {
  readonly isForced: boolean;
  readonly lastId: StreamId;
}

function parseClaimOptions(args: Args, nowMs: number): ClaimOptions {
  let isForced = false;
  let isJustId = false;
  let timeMs = nowMs;
  let deliveries = -1;
  let lastId = 0n;
  for (let at = 0; at < args.length; at++) {
    const word = optionName(args[at]);
    const hasValue = at + 1 < args.length;
    const number = (): number => parseNumber(args[++at]!, `Invalid ${word} option argument for XCLAIM`);
    if (word === "FORCE") isForced = true;
    else if (word === "JUSTID") isJustId = true;
    else if (word === "IDLE" && hasValue) timeMs = nowMs - number();
    else if (word === "TIME" && hasValue) timeMs = number();
    else if (word === "RETRYCOUNT" && hasValue) deliveries = number();
    else if (word === "LASTID" && hasValue) lastId = parseId(args[++at]!);
    else throw new CommandError(`ERR Unrecognized XCLAIM option '${String(args[at]).slice(0, 128)}'`);
  }
  const deliveredMs = timeMs < 0 || timeMs > nowMs ? undefined : timeMs;
  return { isForced, isJustId, lastId, deliveredMs, deliveries: deliveries < 0 ? undefined : deliveries };
}

function* claim(stream: Collection, [key, name, consumer, idle, ...rest]: Args, store: CommandContext): Steps<ChangeOutcome> {
  const group = requireGroup(stream, key!, name!);
  const nowMs = Math.floor(store.nowMs());
  const idleMsMin = parseNumber(idle!, "Invalid min-idle-time argument for XCLAIM");
  const parsed = rest.map((arg) => parseStreamId(arg.toString("latin1"), 0n));
  const ids = parsed.slice(0, [...parsed, undefined].indexOf(undefined)) as StreamId[];
  const { isForced, lastId, ...options } = parseClaimOptions(rest.slice(ids.length), nowMs);
  const claims = new Claims(stream, group, { consumer: textOfBytes(consumer!), nowMs, idleMsMin, room: new ReplyRoom(store), ...options });
  for (const [at, id] of ids.entries()) {
    if (isNewStep(at)) yield;
    const pending = group.pendingAt(id);
    if ((pending !== undefined || isForced) && !claims.add(id, pending)) break;
  }
  const moved = lastId > group.state.position ? [writeOf({ ...group.state, position: lastId, start: lastId })] : [];
  return { changes: [...claims.changes, ...moved], reply: claims.replies };
}

/** Redis's default, and how many pending records it examines for each one that is asked for. */
const AUTO_COUNT = 100;
const EXAMINED_FOR_EACH = 10;

/** Keeps one command within the size of a write. The reply's cursor leads to the rest. */
const EXAMINED_MAX = 100_000;

function autoClaim(store: CommandContext, [key, name, consumer, idle, start, ...options]: Args): Promise<Reply> {
  const idleMsMin = parseNumber(idle!, "Invalid min-idle-time argument for XAUTOCLAIM");
  const first = parseStart(start!);
  let count = AUTO_COUNT;
  let isJustId = false;
  for (let at = 0; at < options.length; at++) {
    const word = optionName(options[at]);
    if (word === "JUSTID") isJustId = true;
    else if (word === "COUNT" && at + 1 < options.length) count = parseNumber(options[++at]!, "COUNT must be > 0");
    else throw syntaxError("XAUTOCLAIM takes COUNT count and JUSTID");
    if (count < 1 || count === Number.MAX_SAFE_INTEGER) throw new CommandError("ERR COUNT must be > 0");
  }
  function* decide(stream: Collection, draft: CommandContext): Steps<ChangeOutcome> {
    const group = requireGroup(stream, key!, name!);
    const nowMs = Math.floor(draft.nowMs());
    const claims = new Claims(stream, group, { consumer: textOfBytes(consumer!), nowMs, idleMsMin, isJustId, room: new ReplyRoom(draft) });
    const wanted = storableCount(draft, stream, Math.min(count, EXAMINED_MAX));
    const examinedMax = Math.min(EXAMINED_FOR_EACH * count, EXAMINED_MAX);
    let examined = 0;
    let next = 0n;
    for (const pending of group.pending(undefined, first)) {
      const isDone = examined === examinedMax || claims.replies.length + claims.dropped.length >= wanted;
      if (isDone || !claims.add(pending.id, pending)) {
        next = pending.id;
        break;
      }
      if (isNewStep(++examined)) yield;
    }
    return { changes: claims.changes, reply: [formatStreamId(next), claims.replies, claims.dropped] };
  }
  return changeMembers(store, "stream", [key!], async ({ unbounded }, _, draft) => inTurns(decide(unbounded, draft)));
}

/** The `clusterpb.ClusterNode` service: a heartbeat, and the shared command table through unary or streaming calls. */
import { Code, ConnectError, type ServiceImpl } from "@connectrpc/connect";
import { Pairs, CommandError, LargeInteger, MultiReply, sizeOfReply, Status, type Reply } from "../commands/reply.ts";
import type { CommandRunner } from "../commands/runner.ts";
import { isTurnOver, nextTurn } from "../../runtime/turns.ts";
import type { GrpcDeps } from "./deps.ts";
import type { ClusterNode, CommandRequest } from "./generated/clusterpb_pb.ts";
import { CALLER, type Caller } from "./caller.ts";
import { untilAborted } from "./until-aborted.ts";

/** Transient errors. They become UNAVAILABLE, so that the client retries or tries another node. */
const TRANSIENT = /^(LOADING|BUSY|MISCONF|CLUSTERDOWN|TRYAGAIN|UNAVAILABLE) /;

/** Authorises and runs one command. Both schemas of the service use it. */
export function createCommandCall({ commands }: GrpcDeps) {
  return async ({ command, key, args }: Pick<CommandRequest, "command" | "key" | "args">, caller: Caller): Promise<CommandResult> => {
    const effect = commands.roleFor(command) === "rw" ? "write" : "read";
    caller.authorize(effect);
    if (isTurnOver()) await nextTurn();
    try {
      const reply = await runCommand(commands, command, key === "" ? args : [key, ...args], caller);
      caller.willSend(sizeOfReply(reply), effect);
      return toResult(reply);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      if (TRANSIENT.test(error.message)) throw new ConnectError(error.message, Code.Unavailable);
      if (error.message.startsWith("UNKNOWN ")) throw new ConnectError(error.message, Code.Unknown);
      return { errorMessage: error.message };
    }
  };
}

export function createClusterNode(deps: GrpcDeps): ServiceImpl<typeof ClusterNode> {
  const { kv, commands, stopping } = deps;
  const run = createCommandCall(deps);
  return {
    heartbeat() {
      const { name, hash, peers } = kv.status();
      const members = peers.map(({ name: nodeId, address, status }) => ({ nodeId, address, status }));
      return { nodeId: name, timeMs: BigInt(Math.round(commands.store.nowMs())), hash, members };
    },
    runCommand: (request, { values }) => run(request, values.get(CALLER)),
    async *streamCommand(requests, { values }) {
      const caller = values.get(CALLER);
      for await (const request of untilAborted(requests, stopping)) {
        yield await run(request, caller);
        caller.hasSent();
      }
    },
  };
}

export interface CommandResult {
  readonly result?:
    | { readonly case: "value"; readonly value: Uint8Array }
    | { readonly case: "number"; readonly value: bigint }
    | { readonly case: "list"; readonly value: { readonly values: Uint8Array[] } }
    | { readonly case: "fields"; readonly value: { readonly fields: Record<string, Uint8Array> } };
  readonly errorMessage?: string;
  /** The reply is the status OK, not a stored value with that text. */
  readonly isOk?: boolean;
}

type Args = readonly (string | Uint8Array)[];

/** This service has a form that Redis lacks: `HSET key field value seconds`, where 0 means no expiry. */
function runCommand(commands: CommandRunner, command: string, args: Args, { client }: Caller): Promise<Reply> {
  const name = command.toUpperCase();
  const [key, field, value, seconds] = args;
  if (name !== "HSET" || args.length !== 4) return commands.run(command, args, client);
  const expiry = /^0+$/.test(Buffer.from(seconds!).toString("latin1")) ? [] : ["EX", seconds!];
  return commands.run("HSETEX", [key!, ...expiry, "FIELDS", "1", field!, value!], client);
}

function toResult(reply: Reply): CommandResult {
  if (reply === null) return {};
  if (reply instanceof CommandError) return { errorMessage: reply.message };
  if (reply instanceof LargeInteger) return { result: { case: "number", value: BigInt(reply.text) } };
  if (reply instanceof Status) return { result: { case: "value", value: bytesIn(reply) }, isOk: reply.text === "OK" };
  if (typeof reply === "number") return { result: { case: "number", value: BigInt(reply) } };
  if (reply instanceof Map) {
    const fields = Object.fromEntries([...(reply as ReadonlyMap<string, Reply>)].map(([name, value]) => [name, bytesIn(value)]));
    return { result: { case: "fields", value: { fields } } };
  }
  const parts = partsOf(reply);
  return {
    result: parts === undefined ? { case: "value", value: bytesIn(reply) } : { case: "list", value: { values: parts.map(bytesIn) } },
  };
}

/** Undefined for a single value. */
function partsOf(reply: Reply): readonly Reply[] | undefined {
  if (typeof reply !== "object" || reply === null || reply instanceof Uint8Array || reply instanceof Status) return undefined;
  if (reply instanceof Pairs) return reply.pairs.flat();
  if (reply instanceof MultiReply) return reply.replies;
  return Symbol.iterator in reply ? [...(reply as Iterable<Reply>)] : undefined;
}

/** A nested list is encoded as JSON. */
function bytesIn(reply: Reply): Uint8Array {
  if (reply instanceof Uint8Array) return reply;
  if (reply instanceof Status) return Buffer.from(reply.text);
  if (reply === null) return new Uint8Array();
  const parts = partsOf(reply);
  return Buffer.from(
    parts === undefined ? String(reply as string | number) : JSON.stringify(parts.map((part) => Buffer.from(bytesIn(part)).toString())),
  );
}

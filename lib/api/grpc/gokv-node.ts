/** The `clusterpb.ClusterNode` service in the wire format of the gokv store (`--clusterpb=gokv`). It has the same name, so a node serves only one. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ServiceImpl } from "@connectrpc/connect";
import { CALLER, type Caller } from "./caller.ts";
import { createCommandCall, type CommandResult } from "./cluster-node.ts";
import type { GrpcDeps } from "./deps.ts";
import type { ClusterNode, CommandRequest, CommandResponseSchema } from "./generated/gokv/clusterpb_pb.ts";
import { untilAborted } from "./until-aborted.ts";

type CommandResponse = MessageInitShape<typeof CommandResponseSchema>;

/** That store's `HDEL key` deletes the whole hash, and returns the number of its fields. HLEN rejects a key of another type. */
const DELETE_HASH = "local n = redis.pcall('HLEN', KEYS[1]) if type(n) == 'number' then redis.call('DEL', KEYS[1]) end return n";

export function createGokvNode(deps: GrpcDeps): ServiceImpl<typeof ClusterNode> {
  const { kv, commands, stopping } = deps;
  const call = createCommandCall(deps);
  const run = async (request: CommandRequest, caller: Caller): Promise<CommandResponse> => {
    const name = request.command.toUpperCase();
    if (name !== "HDEL" || request.key === "" || request.args.length > 0) return toResponse(name, await call(request, caller));
    const args = [DELETE_HASH, "1", request.key].map((text) => Buffer.from(text));
    return toResponse(name, await call({ command: "EVAL", key: "", args }, caller));
  };
  return {
    heartbeat() {
      const nowMs = commands.store.nowMs();
      const { name, address, peers } = kv.status();
      const members = [{ name, address, status: "alive", sinceMs: nowMs }, ...peers];
      return {
        peers: members.map((member) => ({
          nodeId: member.name,
          nodeAddr: member.address.replace(/^https?:\/\//, ""),
          alive: member.status === "alive",
          lastSeen: BigInt(member.name === "" ? 0 : Math.floor((member.status === "alive" ? nowMs : member.sinceMs) / 1_000)),
        })),
      };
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

function toResponse(command: string, { result, errorMessage, isOk }: CommandResult): CommandResponse {
  if (errorMessage !== undefined) return { error: errorMessage };
  if (command === "HSET" || isOk === true) return { response: { case: "success", value: true } };
  if (result === undefined) return {};
  if (result.case === "value") return { response: result };
  if (result.case === "number") return { response: { case: "count", value: result.value } };
  const list =
    result.case === "list"
      ? result.value.values.map((value) => ({ value }))
      : Object.entries(result.value.fields).map(([key, value]) => ({ key, value }));
  return { response: { case: "list", value: { list } } };
}

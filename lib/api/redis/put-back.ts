/** Returns popped members to their key, for a client that has left while the reply waited for a majority or came from another node. */
import { THIS_PROCESS } from "../../core/interface/requester.ts";
import { optionName, runRouted, type CommandContext } from "../commands/command.ts";
import { restoreDeadline } from "../commands/collections/pops.ts";
import { COMMANDS } from "../commands/commands.ts";
import { argumentsIn } from "../commands/databases.ts";
import { Double, NULL_ARRAY, type Reply } from "../commands/reply.ts";

/** The command that undoes a blocking pop. Undefined if the store keeps a copy, as after BLMOVE and XREADGROUP. */
function undoOf(name: string, args: readonly Buffer[]): string | undefined {
  if (name === "BLMPOP") return optionName(args[2 + Number(args[1])]) === "LEFT" ? "LPUSH" : "RPUSH";
  return { BLPOP: "LPUSH", BRPOP: "RPUSH", BZPOPMIN: "ZADD", BZPOPMAX: "ZADD", BZMPOP: "ZADD" }[name];
}

/** Resolves with the reply that is left for the client. */
export async function putBack(store: CommandContext, name: string, args: readonly Buffer[], reply: Reply): Promise<Reply> {
  const undo = COMMANDS.get(undoOf(name, args) ?? "");
  if (undo === undefined || !Array.isArray(reply)) return reply;
  const [key, ...words] = (reply.flat(2) as (Buffer | Double)[]).map((word) => Buffer.from(word instanceof Double ? word.text : word));
  // Reversed, a list's elements return in their order, and each score comes before its name.
  // The client's own write could be refused as too old.
  const own = { ...store, client: THIS_PROCESS };
  const stored = argumentsIn(store.database, undo, [key!, ...words.reverse()]);
  await runRouted(own, undo, stored);
  await restoreDeadline(own, stored[0]!, undo.name === "ZADD" ? words.length / 2 : words.length);
  return NULL_ARRAY;
}

/** The console's two backends: a node in the same process, or a remote node. */
import type { Client } from "../../../lib/client/sdk/client.ts";
import type { NodeStatus, RunningNode } from "../../../lib/server/serve.ts";
import type { NodeConnection } from "../../cli/client.ts";
import { isText, jsonOf, sizeOf, storedOf, type StoredValue } from "../../cli/values.ts";
import type { ConsoleStore, Version } from "./commands.ts";

/** The console shows only alive and dead. Every other status counts as dead. */
function nodesOf(self: string, peers: NodeStatus["peers"]): { readonly name: string; readonly status: string }[] {
  const others = peers.map(({ name, address, status }) => {
    return { name: name === "" ? address.replace(/^https?:\/\//, "") : name, status: status === "alive" ? "alive" : "dead" };
  });
  return [{ name: self, status: "alive" }, ...others];
}

function versionOf(dot: string, node: string): Version {
  return { node, counter: Number(dot.slice(dot.indexOf(":") + 1)) };
}

/** Formats JSON on one line, text as a string, and binary data as its size. */
function formatValue(value: StoredValue): string {
  return isText(value) ? jsonOf(value) : sizeOf(value);
}

export function localBackend({ kv, keys, name, command }: Pick<RunningNode, "kv" | "keys" | "name" | "command">): ConsoleStore {
  return {
    async get(key) {
      const { shown: value, writes } = await keys.why(key);
      if (value === undefined) return undefined;
      const versions = writes.filter(({ isExpired }) => !isExpired).map(({ value: { dot, writer } }) => versionOf(dot, writer));
      return { text: formatValue({ contentType: value.contentType, bytes: value.value }), versions, values: value.siblings };
    },
    async put(key, text) {
      await keys.write([{ key, value: Buffer.from(text, "utf8") }]);
    },
    async delete(key) {
      return (await keys.write([{ key, value: undefined }])).changed[0] === true;
    },
    nodes: () => Promise.resolve(nodesOf(name, kv.status().peers)),
    run: command,
    keys: async (prefix, limit) => (await keys.list({ prefix, limit })).entries.map(({ key }) => key),
  };
}

export function remoteBackend(client: Client, name: string, connection: NodeConnection): ConsoleStore {
  return {
    async get(key) {
      const found = await client.read(key);
      if (found === undefined) return undefined;
      const why = await client.request("GET", `/v1/why/${encodeURIComponent(key)}`);
      const head = await client.request("GET", `/v1/collections/${encodeURIComponent(key)}?limit=1&details=true`);
      const { writes } = JSON.parse(why.text) as {
        readonly writes: readonly { readonly dot: string; readonly node: string; readonly expired?: boolean }[];
      };
      return {
        text: formatValue(storedOf(found)),
        values: (JSON.parse(head.text) as { readonly siblings?: number }).siblings ?? 1,
        versions: writes.filter(({ expired }) => expired !== true).map(({ dot, node }) => versionOf(dot, node)),
      };
    },
    put: (key, text) => client.putText(key, text).then(() => undefined),
    delete: (key) => client.delete(key),
    async nodes() {
      return nodesOf(name, (await client.status()).peers);
    },
    async run(line) {
      const { runRemoteCommand } = await import("../../../lib/api/redis/remote-command.ts");
      return runRemoteCommand(connection, line);
    },
    async keys(prefix, limit) {
      const keys: string[] = [];
      for await (const { key } of client.store.list({ prefix, limit, values: false })) keys.push(key);
      return keys;
    },
  };
}

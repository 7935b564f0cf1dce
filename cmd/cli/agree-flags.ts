/** The flags of `concord serve` for agreement through etcd. */
import { splitAddresses } from "../../lib/core/secrets.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import type { Values } from "./command.ts";
import { usageFailure } from "./exit.ts";
import { readBytes, readCount, readHost, readPort } from "./settings.ts";

export const AGREE_ARGS = {
  agree: {
    type: "string",
    valueHint: "[URL,URL]",
    isValueOptional: true,
    description:
      "Keeps the keys under --merge PREFIX=agreed in etcd, which makes them linearizable. Without a value the node runs its own etcd member. With URLs it uses an existing cluster.",
  },
  etcd: { type: "string", valueHint: "FILE", isPath: true, description: "The etcd program for --agree. Default: etcd on PATH." },
  "agree-listen": {
    type: "string",
    valueHint: "10.0.0.1:18001",
    description: "The port, or interface and port, on which the etcd members talk to each other. Default: the port for peers plus 10000.",
  },
  "agree-election": {
    type: "string",
    valueHint: "750",
    description: "Milliseconds before the etcd members replace a silent leader. Raise it on slow disks and between regions. Default: 750.",
  },
  "agree-quota": {
    type: "string",
    valueHint: "2GiB",
    description: "The size of agreed keys and their history at which etcd refuses writes. Use the same on all nodes. Default: 2GiB.",
  },
  "agree-recover": {
    type: "string",
    valueHint: "GROUP",
    description: "After a majority of etcd members is lost for good: starts a new group from this node's copy. Use it on one node only.",
  },
  "agree-namespace": { type: "string", valueHint: "concord/", description: "The start of Concord's keys in the cluster in --agree=URL." },
  "agree-ca": { type: "string", valueHint: "etcd-ca.crt", isPath: true, description: "The CA certificate of the cluster in --agree=URL." },
  "agree-cert": {
    type: "string",
    valueHint: "client.crt",
    isPath: true,
    description: "A client certificate for the cluster in --agree=URL.",
  },
  "agree-key": { type: "string", valueHint: "client.key", isPath: true, description: "That certificate's private key." },
  "agree-login-file": {
    type: "string",
    valueHint: "FILE",
    isPath: true,
    description: "File with USER:PASSWORD for the cluster in --agree=URL.",
  },
} as const;

/** The largest size that etcd recommends. */
const QUOTA_BYTES_MAX = 8 * 1024 ** 3;

/** Whether the value of `--agree` or its variable switches agreement on. */
export function isAgreeOn(text: string | undefined): text is string {
  return text !== undefined && !/^(?:|false|0|no|off)$/i.test(text);
}

/** Whether the value asks for an own etcd member rather than naming URLs. */
export function runsMember(text: string): boolean {
  return /^(?:true|1|yes|on)$/i.test(text);
}

export function readAgree(values: Values<typeof AGREE_ARGS>): ServeOptions["agree"] {
  const { agree, "agree-election": election, "agree-quota": quota } = values;
  if (!isAgreeOn(agree)) {
    const flags = Object.keys(AGREE_ARGS) as (keyof typeof AGREE_ARGS)[];
    const dependent = flags.find((flag) => flag.startsWith("agree-") && values[flag] !== undefined);
    if (dependent !== undefined) throw usageFailure(`--${dependent} requires --agree`);
    return undefined;
  }
  return {
    endpoints: runsMember(agree) ? undefined : splitAddresses(agree),
    // CONCORD_ETCD may be set for a whole machine.
    program: runsMember(agree) ? values.etcd : undefined,
    ...readListen(values["agree-listen"]),
    electionMs: election === undefined ? undefined : readCount("agree-election", election, 100, 50_000),
    quotaBytes: quota === undefined ? undefined : readBytes("agree-quota", quota, QUOTA_BYTES_MAX),
    recover: values["agree-recover"],
    namespace: values["agree-namespace"],
    caFile: values["agree-ca"],
    certFile: values["agree-cert"],
    keyFile: values["agree-key"],
    loginFile: values["agree-login-file"],
  };
}

export function readListen(text: string | undefined): { readonly hostname?: string | undefined; readonly port?: number } {
  if (text === undefined) return {};
  const at = text.lastIndexOf(":");
  // The node checks that a public interface has a cluster key.
  const hostname = at <= 0 ? undefined : readHost("agree-listen", text.slice(0, at), true);
  return { hostname, port: readPort("agree-listen", text.slice(at + 1), 0) };
}

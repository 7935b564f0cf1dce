/** The settings of agreement, and their validation. */
import { ConcordError } from "../../core/errors.ts";
import { isLoopback } from "../../net/auth/loopback.ts";

/** Without `endpoints`, the node runs its own etcd member. */
export interface AgreeOptions {
  /** The client URLs of an existing etcd cluster. */
  readonly endpoints?: readonly string[] | undefined;
  /** PEM files for `endpoints`: the CA of etcd's certificate, and this node's client certificate and key. */
  readonly caFile?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
  /** A file with one line, USER:PASSWORD, for `endpoints`. */
  readonly loginFile?: string | undefined;
  /** For `endpoints`: the start of all keys that Concord stores there; `concord/` by default. Use the same on all nodes. */
  readonly namespace?: string | undefined;
  /** The etcd program. By default `etcd` is looked up on PATH. */
  readonly program?: string | undefined;
  /** The interface on which the members talk to each other. By default the one for peers. */
  readonly hostname?: string | undefined;
  /** Its port. By default the port for peers plus 10,000 if that is free. 0 picks a free one. A picked port is kept across restarts. */
  readonly port?: number | undefined;
  /** How long the members wait for a silent leader; 750 ms by default. Use the same on all nodes, at least ten round trips. */
  readonly electionMs?: number | undefined;
  /** The size at which etcd refuses writes; 2 GiB by default. */
  readonly quotaBytes?: number | undefined;
  /** The id of a group that has lost its majority for good. This node's member then starts a new group with the data that it has. */
  readonly recover?: string | undefined;
}

export const ELECTION_MS = { min: 100, usual: 750, max: 50_000 };
const QUOTA_BYTES_MIN = 1024 * 1024;

/** Throws `invalid`. */
export function checkAgreeOptions(options: AgreeOptions, insecure = false): void {
  const { endpoints, caFile, certFile, keyFile, loginFile, program, hostname, port, electionMs, quotaBytes, recover } = options;
  if (options.namespace !== undefined && (endpoints === undefined || !/^[\w./-]{1,63}\/$/.test(options.namespace)))
    throw invalid("--agree-namespace needs --agree=URL, and up to 64 letters, digits or any of _./- that end with a slash, such as shop/");
  if (endpoints === undefined) {
    if ((caFile ?? certFile ?? keyFile ?? loginFile) !== undefined)
      throw invalid("TLS files and a login for etcd apply only to an existing cluster: write --agree=https://HOST:2379");
    checkRange("etcd's port", port, 0, 65_535);
    checkRange("etcd's election timeout in milliseconds", electionMs, ELECTION_MS.min, ELECTION_MS.max);
    return checkRange("etcd's quota in bytes", quotaBytes, QUOTA_BYTES_MIN, Number.MAX_SAFE_INTEGER);
  }
  if ((program ?? hostname ?? port ?? electionMs ?? quotaBytes ?? recover) !== undefined)
    throw invalid(
      "with --agree=URL the node runs no etcd member: remove --etcd, --agree-listen, --agree-election, --agree-quota and --agree-recover",
    );
  if (endpoints.length === 0) throw invalid("the list of etcd URLs is empty: name one, such as http://localhost:2379");
  if ((certFile === undefined) !== (keyFile === undefined)) throw invalid("--agree-cert and --agree-key must be used together");
  for (const endpoint of endpoints) {
    const url = parseEndpoint(endpoint);
    if (url.protocol === "https:") continue;
    if ((caFile ?? certFile) !== undefined) throw invalid(`TLS files for etcd require https:// URLs, not ${url.origin}`);
    if (loginFile !== undefined && !insecure && !isLoopback(url.hostname.replace(/^\[(.*)\]$/, "$1")))
      throw invalid(`the password would be sent to ${url.origin} unencrypted: use an https:// URL, or set insecure to allow this`);
  }
}

/** The messages do not repeat the text, which may contain a password. */
function parseEndpoint(text: string): URL {
  if (text.includes("@"))
    throw invalid("an etcd URL must not contain a login, because other programs can read it: put USER:PASSWORD in --agree-login-file=FILE");
  const url = /^https?:\/\//.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  if (url?.href === `${url?.origin}/`) return url;
  throw invalid("--agree takes no value, or the URLs of an etcd cluster without a path, such as --agree=http://localhost:2379");
}

function checkRange(what: string, value: number | undefined, min: number, max: number): void {
  if (value !== undefined && !(Number.isInteger(value) && value >= min && value <= max))
    throw invalid(`${what} is ${value}; it must be an integer from ${min} to ${max}`);
}

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}

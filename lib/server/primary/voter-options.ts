/** Validates the option `voters`, as far as that is possible before the folder is open. */
import { ConcordError } from "../../core/errors.ts";
import { VOTERS_MAX } from "../../core/interface/voters.ts";

interface Options {
  readonly voters?: readonly string[] | undefined;
  readonly primary?: unknown;
  readonly folder?: unknown;
  readonly storage?: unknown;
  readonly copies?: unknown;
}

/** The names that `--id` allows. */
const NAME = /^[\p{L}\p{N}][\p{L}\p{N}._-]{0,59}$/u;

/** Throws `invalid`. */
export function checkVoters(options: Options): void {
  const { voters: names = [] } = options;
  if (!Array.isArray(options.voters ?? [])) throw invalid('voters must be an array of names, such as ["node1", "node2", "node3"]');
  if (names.length === 0) return;
  for (const [at, name] of names.entries()) {
    if (typeof name !== "string" || !NAME.test(name))
      throw invalid(`the voter ${JSON.stringify(name)} is not a node's name: list the names that --id gives, such as node1,node2,node3`);
    if (names.indexOf(name) < at) throw invalid(`the voter ${name} is listed twice: give each node its own --id, and list it once`);
  }
  if (names.length > VOTERS_MAX)
    throw invalid(`there are ${names.length} voters, and the limit is ${VOTERS_MAX}: list three or five, and the other nodes follow them`);
  if (options.primary === false) throw invalid("voters elect a primary, which is turned off: remove --primary=false, or --voters");
  if (options.folder === undefined || options.storage !== undefined)
    throw invalid("a node with voters must remember its votes in a data folder: remove --memory, or set `folder` in a program");
  if (options.copies !== undefined)
    throw invalid("voters need all keys on each node, and --copies partitions them: remove --copies, or use --primary instead of --voters");
}

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}

/** Throws `invalid` unless a node of this kind can be a Sentinel. */
export function checkSentinelPort(hasPrimary: boolean, isRing: boolean): void {
  if (isRing) throw invalid("a ring has no single primary, so it has no Sentinel port: use a Redis Cluster client");
  if (!hasPrimary) throw invalid("a Sentinel port requires a primary: set primary or voters too");
}

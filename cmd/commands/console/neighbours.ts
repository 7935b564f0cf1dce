/**
 * Consoles named node1, node2 and node3 on ports 8081, 8082 and 8083 find each other without --peers. A data folder that was created in
 * another way stays apart, because joining would merge stores that their owner keeps separate.
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { MARKER_FILE } from "../../../lib/storage/folder.ts";
import type { Sources } from "../../cli/command.ts";

export const FIRST_PORT = 8081;
const NAMES = ["node1", "node2", "node3"];

/** Marks a data folder that was created as one of the three. */
const NEIGHBOURS_FILE = "concord-neighbours";

/** With any of these flags, the user has chosen the node's cluster or how it is reached. */
const CHOICES = ["peers", "join", "mqtt", "cluster", "host", "address", "peer-port", "peer-host", "tls-cert"];

export interface Neighbours {
  readonly peers: readonly string[];
  /** Tells the user which nodes this one looks for, or why it looks for none. */
  readonly line: string;
}

/** Undefined if the node is not one of the three. Call it before the node creates its folder. */
export function findNeighbours(
  { name, port, folder }: Pick<ServeOptions, "name" | "port" | "folder">,
  firstPort: number,
  sources: Sources,
): Neighbours | undefined {
  if (name === undefined || NAMES[port - firstPort] !== name || CHOICES.some((flag) => sources.has(flag))) return undefined;
  const others = NAMES.map((other, at) => ({ name: other, port: firstPort + at })).filter((other) => other.name !== name);
  const peers = others.map((other) => `http://localhost:${other.port}`);
  const wanted = others.map((other) => `${other.name} on port ${other.port}`).join(" and ");
  if (folder !== undefined && existsSync(join(folder, MARKER_FILE)) && !existsSync(join(folder, NEIGHBOURS_FILE)))
    return {
      peers: [],
      line: `${name} does not look for ${wanted}, because ${folder} is a separate store; --peers=${peers.join()} joins them`,
    };
  return { peers, line: `${name} shares its data with ${wanted}; with a new folder, --peers= starts it without them` };
}

/** Call it after the node has created its folder. */
export function rememberNeighbours(folder: string): void {
  try {
    writeFileSync(join(folder, NEIGHBOURS_FILE), "");
  } catch {
    // The storage reports a failing disk, and the next start says that the node looks for no others.
  }
}

/**
 * `concord keygen`: a new cluster key, or tokens for clients, into a file that only its owner can read.
 */
import { writeFileSync } from "node:fs";
import { createClusterKey } from "../../lib/net/auth/cluster-key.ts";
import { createToken } from "../../lib/net/auth/tokens.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure } from "../cli/exit.ts";

export const keygen = createCommand({
  name: "keygen",
  summary: "makes a cluster key, or tokens for clients",
  details: [
    "Writes a new FILE that only you can read; one that is there is never overwritten. All nodes of a cluster get the same key, each as --cluster-key-file. " +
      "With --tokens it makes three for --token-file: one that may read, one that may write as well, and one for whoever watches over the nodes.",
    "A key is changed without a stop, in three steps, each on all nodes before the next: the new key as second line of the file; the new one first; the old one gone. Nodes read " +
      "the file again by themselves.",
  ],
  args: {
    file: { type: "positional", required: true, description: "Where to write." },
    tokens: { type: "boolean", description: "Tokens instead of a cluster key." },
  },
  examples: [
    ["concord keygen cluster.key", "for --cluster-key-file of all nodes"],
    ["concord keygen --tokens tokens", "for --token-file of nodes and clients"],
  ],
  async run({ file, tokens }, { stdout }) {
    const text = tokens
      ? `# what clients show; ro reads, rw writes as well, metrics is for whoever watches over the node and reads no data\nrw ${createToken()}\nro ${createToken()}\nmetrics ${createToken()}\n`
      : `${createClusterKey()}\n`;
    try {
      writeFileSync(file, text, { mode: 0o600, flag: "wx" });
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      const why = code === "EEXIST" ? "is there already, and is not overwritten" : `cannot be written: ${String(code)}`;
      throw new Failure(EXIT.usage, `${file} ${why}`, { cause: error });
    }
    stdout.write(`${file}\n`);
    return EXIT.done;
  },
});

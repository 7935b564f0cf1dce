/** `concord keygen`: writes a new cluster key, or access tokens, to a file that only its owner can read. */
import { fileError } from "../../lib/core/system-errors.ts";
import { createClusterKey } from "../../lib/net/auth/cluster-key.ts";
import { createToken } from "../../lib/net/auth/tokens.ts";
import { createFileDurably } from "../../lib/storage/atomic-file.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure, filesFailure } from "../cli/exit.ts";

export const keygen = createCommand({
  name: "keygen",
  summary: "generates a cluster key, or access tokens for clients",
  details: [
    "Creates FILE, readable only by you. An existing file is never overwritten. Give the same key to every node with " +
      "--cluster-key-file.",
    "With --tokens it writes three access tokens for --token-file: rw (read and write), ro (read only) and metrics (monitoring only).",
    "To rotate a key without downtime, finish each step on all nodes before the next: (1) add the new key as the second line of the " +
      "file, (2) move it to the first line, (3) remove the old key. Nodes reload the file automatically.",
  ],
  args: {
    file: { type: "positional", required: true, description: "The file to create." },
    tokens: { type: "boolean", description: "Generates access tokens instead of a cluster key." },
  },
  examples: [
    ["concord keygen cluster.key", "create a key for --cluster-key-file"],
    ["concord keygen --tokens tokens", "create access tokens for --token-file"],
  ],
  async run({ file, tokens }, { stdout }) {
    const text = tokens
      ? `# Access tokens. rw: read and write. ro: read only. metrics: monitoring, no access to data.\nrw ${createToken()}\nro ${createToken()}\nmetrics ${createToken()}\n`
      : `${createClusterKey()}\n`;
    try {
      await createFileDurably(file, text);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw filesFailure(fileError(file, error));
      throw new Failure(EXIT.usage, `${file} already exists and was not overwritten`, { cause: error });
    }
    stdout.write(`${file}\n`);
    return EXIT.done;
  },
});

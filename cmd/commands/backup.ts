/**
 * `concord backup`: takes a backup from a running node into a file on this machine. The file is there when it is whole and checked, and not before.
 */
import { ConcordError } from "../../lib/core/errors.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure, filesFailure } from "../cli/exit.ts";
import { untilInterrupted } from "../cli/interrupt.ts";
import { bytesText } from "./status.ts";

export const backup = createCommand({
  name: "backup",
  summary: "takes a backup from a running node into a file",
  details: [
    "The file holds all that the node has acknowledged before the command was typed, as it was at one moment, while clients go on writing. It lies " +
      "where the command runs, gets its name when it is whole, and has a checksum for each piece.",
    "It holds the data of all nodes, since each node holds everything: one node's backup is enough. Whoever can read the file can read the data.",
    "A node makes backups by itself with concord serve … --every=1d --keep=7.",
  ],
  args: {
    file: { type: "positional", required: true, description: "A new file." },
    json: { type: "boolean", description: "Prints what was written as JSON." },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord backup monday.backup", "from the node on 8001"],
    [
      "concord backup monday.backup --node=https://n1.example.org:8001 --tls-ca=ca.crt --token-file=tokens",
      "from one that is guarded; the token is one with rw",
    ],
    ["concord restore monday.backup --data=data/node1", "and back"],
  ],
  async run({ file, json, ...asking }, { stdout }) {
    // Loaded late: help does not wait for the storage engine.
    const [{ piecesIn }, { writeWholeFile }] = await Promise.all([
      import("../../lib/storage/backup/backup-format.ts"),
      import("../../lib/storage/atomic-file.ts"),
    ]);
    let [node, begun] = ["", ""];
    const bytes = await untilInterrupted(`${file} was not written`, (signal) =>
      withClient(asking, async (client) => {
        const pieces = async function* (): AsyncGenerator<Uint8Array> {
          for await (const { bytes: piece, about } of piecesIn(client.backup({ signal }))) {
            if (about !== undefined) ({ node, begun } = about);
            yield piece;
          }
        };
        return writeWholeFile(file, pieces()).catch((error: unknown) => {
          throw failureOf(error, file);
        });
      }),
    );
    stdout.write(json ? `${JSON.stringify({ file, bytes, node, begun })}\n` : `${file}: ${bytesText(bytes)} from ${node}\n`);
    return EXIT.done;
  },
});

/** Of what the node has said, withClient makes a failure. */
function failureOf(error: unknown, file: string): unknown {
  if (!(error instanceof ConcordError)) return error;
  const { code, message } = error;
  if (code === "invalid" || code === "disk-full") return filesFailure(error);
  const what = code === "damaged" || code === "foreign" ? `what came from the node is no whole backup: ${message}` : message;
  return new Failure(EXIT.refused, `${what}; ${file} was not written`, { cause: error });
}

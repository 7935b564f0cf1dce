/** `concord backup`: backs up a running node, or the folder of a stopped one. The file appears only once it is complete and verified. */
import { stat } from "node:fs/promises";
import type { NodeReport } from "../../lib/client/sdk/client.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure, filesFailure, usageFailure } from "../cli/exit.ts";
import { untilInterrupted } from "../cli/interrupt.ts";
import { createProgress, recordsIn } from "./files/progress.ts";
import { printable } from "../cli/terminal.ts";
import { followLinks, namesStream, toFile, toOutput, type Target } from "./files/target.ts";
import { bytesText, counted } from "./status.ts";
import { ClientError } from "../../lib/client/sdk/error.ts";

export const backup = createCommand({
  name: "backup",
  summary: "backs up a node to a file",
  details: [
    "The backup is a consistent snapshot of everything that the node had acknowledged when the command started. Clients can keep " +
      "writing. The file is written on this machine, has a checksum for each chunk, and gets its name only when it is complete.",
    "One backup holds the whole cluster. In a partitioned cluster, the node fetches each partition from a holder, each as a snapshot " +
      "of its own, and the backup fails if one is unavailable. The file is not encrypted.",
    "A node that may not have all the data yet refuses. Exit code 1: the backup was written, but lacks keys that the node's disk has lost.",
    "With --data, it reads the folder of a stopped or killed node, changes nothing there, and contacts no node. It needs room for a " +
      "copy of the folder in TMPDIR. The folder of a ring's node is refused, and the keys in etcd are left out.",
    "concord restore FILE --dry-run checks a backup. For scheduled backups, use concord serve … --every=1d --keep=7.",
  ],
  args: {
    file: { type: "positional", required: true, description: "The file to create, which must not exist, or - for standard output." },
    data: { type: "string", valueHint: "DIR", isPath: true, description: "Reads this folder of a stopped node, instead of asking --node." },
    json: { type: "boolean", description: "Prints the result as JSON." },
    ...CLIENT_FLAGS,
  },
  conflicts: [["data", "node"]],
  // CONCORD_DATA names the folder of a node that runs.
  typed: ["data"],
  examples: [
    ["concord backup monday.backup", "back up the node on port 8001"],
    [
      "concord backup monday.backup --node=https://n1.example.org:8001 --tls-ca=ca.crt --token-file=tokens",
      "back up a node that uses TLS and access tokens (needs the role rw)",
    ],
    ["concord backup - | ssh vault 'cat > monday.backup'", "send it to another machine"],
    ["concord backup last.backup --data=data/node3", "save the keys of a node that was off during a deletion"],
    ["concord restore monday.backup --data=data/node1", "restore the backup"],
  ],
  async run({ file, data, json, ...connection }, { stdout, stderr }) {
    // Imported lazily, so that --help does not load the storage engine.
    const { piecesIn } = await import("../../lib/storage/backup/backup-format.ts");
    const { Contents } = await import("../../lib/storage/backup/contents.ts");
    if (data === "") throw usageFailure("--data must be the name of a folder");
    const isStdout = await namesStream(file, stdout);
    if (isStdout && stdout.isTTY === true)
      throw usageFailure("standard output is a terminal: name a file, or pipe the backup into a command");
    const name = isStdout ? "standard output" : file;
    const outcome = isStdout ? "the output is incomplete" : `${file} was not written`;
    const contents = new Contents();
    const progress = createProgress("backup", stderr, "records");
    let records = 0;
    const copy = (source: AsyncIterable<Uint8Array>, total?: number): Promise<number> => {
      const pieces = async function* (): AsyncGenerator<Uint8Array> {
        for await (const piece of piecesIn(source)) {
          contents.add(piece);
          records += piece.rows.length;
          progress.show("copying", records, total);
          yield piece.bytes;
        }
      };
      return (isStdout ? copyTo(toOutput(stdout), pieces()) : save(file, pieces())).catch((error: unknown) => {
        throw data === undefined ? failureOf(error, outcome) : filesFailure(error);
      });
    };
    const bytes = await untilInterrupted(outcome, async (signal) => {
      if (data !== undefined) {
        const source = (await import("../../lib/server/maintenance/folder-backup.ts")).backupOfFolder(data, signal);
        // Removes the temporary copy, also after a failed write.
        return copy(source).finally(() => source.return());
      }
      return withClient(connection, async (client) => {
        const total = stderr.isTTY === true ? await client.status().then(recordsOfCluster, () => undefined) : undefined;
        return copy(client.backup({ signal }), total);
      });
    }).finally(progress.clear);
    const { node, begun, warning, lostKeys } = contents.report();
    const result = json ? JSON.stringify({ file, bytes, node, begun, warning }) : `${name}: ${bytesText(bytes)} from ${printable(node)}`;
    (isStdout ? stderr : stdout).write(`${result}\n`);
    if (warning !== undefined) stderr.write(`concord backup: warning: ${printable(warning)}\n`);
    if (lostKeys === 0) return EXIT.done;
    throw new Failure(EXIT.needsFix, `the backup lacks ${counted(lostKeys, "key")} that the disk has lost: keep your older backups`);
  },
});

/** A node of a ring stores only its share. */
function recordsOfCluster(status: NodeReport): number | undefined {
  const { partitions } = status;
  const here = recordsIn(status);
  return here && partitions !== undefined ? (here * partitions.total) / Math.max(1, partitions.here.length) : here;
}

/** Resolves with the number of bytes. */
async function save(file: string, pieces: AsyncIterable<Uint8Array>): Promise<number> {
  const found = await stat(file).catch(() => undefined);
  if (found !== undefined && !found.isFile() && !found.isDirectory()) return copyTo(await toFile(file), pieces);
  const { writeWholeFile } = await import("../../lib/storage/atomic-file.ts");
  return writeWholeFile(await followLinks(file), pieces);
}

async function copyTo(target: Target, pieces: AsyncIterable<Uint8Array>): Promise<number> {
  let bytes = 0;
  for await (const piece of pieces) {
    await target.write(piece);
    bytes += piece.length;
  }
  await target.finish();
  return bytes;
}

function failureOf(error: unknown, outcome: string): unknown {
  if (error instanceof ClientError) return new Failure(EXIT.refused, `${error.message}; ${outcome}`, { cause: error });
  if (!(error instanceof ConcordError)) return error;
  const { code, message } = error;
  if (code === "invalid" || code === "disk-full") return filesFailure(error);
  const reason = code === "damaged" || code === "foreign" ? `the node sent an incomplete or invalid backup: ${message}` : message;
  return new Failure(EXIT.refused, `${reason}; ${outcome}`, { cause: error });
}

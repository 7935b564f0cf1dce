/** `concord restore`: makes a data folder out of a backup, for a node that is started on it then; or brings keys back into a cluster that runs. */
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure, filesFailure, usageFailure } from "../cli/exit.ts";
import type { Tally } from "./files/load.ts";
import { untilInterrupted } from "../cli/interrupt.ts";
import { counted } from "./status.ts";

export const restore = createCommand({
  name: "restore",
  summary: "makes a data folder out of a backup, or brings back what was deleted by mistake",
  details: [
    "The whole file is checked before anything is written. With --data only a new or an empty folder is written into. A node that is started on it has a " +
      "new identity, so that it may run beside the one that the backup is of. Beside other nodes it catches up: what was written since comes, and what was " +
      "deleted since is deleted.",
    "With --node keys that a running node no longer has are written anew, and it hands them on to the others. Keys that are there stay as they are, unless " +
      "--overwrite is given. What should have expired meanwhile stays gone.",
  ],
  args: {
    file: { type: "positional", required: true, description: "What concord backup has written, or a node by itself." },
    data: { type: "string", required: true, valueHint: "DIR", description: "A new folder, or an empty one." },
    node: { type: "string", valueHint: "http://localhost:8001", description: "Instead of a folder: a node that runs." },
    prefix: { type: "string", valueHint: "user/", description: "With --node: only keys that begin with it." },
    overwrite: { type: "boolean", description: "With --node: keys that hold something else now get back what they held." },
    "token-file": CLIENT_FLAGS["token-file"],
    "tls-ca": CLIENT_FLAGS["tls-ca"],
    json: { type: "boolean", description: "Prints what was restored as JSON." },
  },
  unless: { data: ["node"] },
  typed: ["data", "node", "prefix", "overwrite"],
  conflicts: [
    ["data", "node"],
    ["data", "prefix"],
    ["data", "overwrite"],
  ],
  examples: [
    ["concord restore monday.backup --data=data/node1", "the folder for a node"],
    ["concord serve --port=8001 --id=node1 --peers=http://localhost:8002", "the node"],
    ["concord restore monday.backup --node=http://localhost:8001 --prefix=user/", "users that were deleted since are back, on all nodes"],
  ],
  async run({ file, data, node, prefix = "", overwrite, json, ...asking }, { stdout, stderr }) {
    if (node !== undefined) {
      const { restoreInto } = await import("./restore-into.ts");
      const onWait = (why: string): void => void stderr.write(`concord restore: ${why}; waiting\n`);
      const tally = await untilInterrupted("the same call again goes on where this one was", (stopping) =>
        withClient({ node, ...asking }, (client) => restoreInto(client, { file, prefix, overwrites: overwrite, stopping, onWait })),
      );
      const { new: added, changed, equal, kept, refused, rejections } = tally;
      stdout.write(json ? `${JSON.stringify({ new: added, changed, equal, kept, refused })}\n` : writtenText(tally));
      if (refused === 0) return EXIT.done;
      throw new Failure(
        EXIT.refused,
        `${counted(refused, "key")} refused, such as ${JSON.stringify(rejections[0]?.key)}: ${rejections[0]?.why}`,
      );
    }
    if (data === "") throw usageFailure("--data is the name of a folder");
    const { restoreBackup } = await import("../../lib/storage/backup/restore.ts");
    const restored = await untilInterrupted(`${data} is as it was`, (stopping) =>
      restoreBackup({ file, folder: data, stopping }).catch((error: unknown) => {
        throw filesFailure(error);
      }),
    );
    const { node: from, begun } = restored;
    const text = `${data}: the data of ${from} from ${begun.slice(0, 19).replace("T", " ")} UTC\n`;
    stdout.write(json ? `${JSON.stringify({ ...restored, data })}\n` : text);
    return EXIT.done;
  },
});

function writtenText({ new: added, changed, equal, kept }: Tally): string {
  const parts = [`${counted(added + changed, "key")} restored`, `${equal} as they were`];
  return `${[...parts, ...(kept > 0 ? [`${kept} left alone that have changed since`] : [])].join(", ")}\n`;
}

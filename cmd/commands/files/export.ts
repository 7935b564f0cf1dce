/** `concord export`: keys with all that they hold in one file, for `concord import`, or with their values for people and spreadsheets. */
import { OwnFormWriter } from "../../../lib/client/formats/native-format.ts";
import { PEOPLE_FORMS, PeopleWriter } from "../../../lib/client/formats/writers.ts";
import { SEVERAL_NODES, withClientOfSeveral } from "../../cli/client.ts";
import { createCommand } from "../../cli/command.ts";
import { exportedLines, type ExportedLines } from "./export-lines.ts";
import { createProgress } from "./progress.ts";
import { toFile, toOutput } from "./target.ts";
import { EXIT, usageFailure } from "../../cli/exit.ts";
import { printable } from "../../cli/terminal.ts";

export const exportCommand = createCommand({
  name: "export",
  summary: "writes keys with all that they hold into one file",
  details: [
    "JSON Lines that keep everything: exact bytes, media types, what is left until a key expires, all values of keys that hold several, and which values merge by themselves. A last line has " +
      "the number of keys and a checksum, by which concord import notices a file that was cut short. What is written meanwhile may be in it or not.",
    "For people and spreadsheets there are --format=json, csv and env. They say on standard error what they had to leave out. In csv, what a spreadsheet would run as a formula stands behind an apostrophe.",
    "It asks a node over the network for keys; concord backup copies a whole node, as of one moment.",
  ],
  args: {
    prefix: { type: "string", valueHint: "user/", default: "", description: "Only keys that begin with it." },
    out: {
      type: "string",
      valueHint: "FILE",
      description: "Writes into this file, which is there only when it is whole. Default: standard output.",
    },
    format: {
      type: "string",
      valueHint: "csv",
      description: `${Object.keys(PEOPLE_FORMS).join(", ")}, or lines, which is the default and keeps everything.`,
    },
    json: { type: "boolean", description: "The same as --format=json." },
    ...SEVERAL_NODES,
  },
  conflicts: [["format", "json"]],
  examples: [
    ["concord export --out=all.jsonl", "everything"],
    ["concord export --prefix=user/ | gzip > users.jsonl.gz", "the users, packed"],
    ["concord export --prefix=user/ --format=csv --out=users.csv", "for a spreadsheet"],
    ["concord export --prefix=app/ --format=env --out=.env", "app/PORT as PORT"],
  ],
  async run({ prefix, out, format = "lines", json, ...asking }, { stdout, stderr }) {
    const writer = createWriter(json ? "json" : format, prefix);
    const progress = createProgress(stderr);
    const say = (text: string): void => {
      progress.clear();
      stderr.write(`concord export: ${text}\n`);
    };
    const target = out === undefined ? toOutput(stdout) : await toFile(out);
    try {
      const lost = await withClientOfSeveral(asking, async (client) => {
        let lostCount = 0;
        const total = stderr.isTTY === true ? await countKeys(client.request.bind(client), prefix) : undefined;
        await target.write(writer.begin());
        for await (const given of exportedLines(client, { prefix, onWait: (why) => say(`${why}; waiting`) })) {
          const { lines, lost: here } = withoutLost(given);
          lostCount += here;
          await target.write(writer.add(lines));
          progress.show("export", writer.keys, total && writer.keys / total);
        }
        await target.write(writer.end());
        return lostCount;
      });
      await target.finish();
      progress.clear();
      for (const line of writer.leftOut()) say(line);
      if (lost === 0) return EXIT.done;
      say(`${lost} keys are not in it: the node's disk has lost them, and no peer has sent them yet (concord status says more)`);
      return EXIT.needsPerson;
    } catch (error) {
      progress.clear();
      await target.discard();
      throw error;
    }
  },
});

interface LineWriter {
  readonly keys: number;
  begin(): string;
  add(lines: ExportedLines): string | Uint8Array;
  end(): string;
  /** Sentences. */
  leftOut(): string[];
}

function createWriter(format: string, prefix: string): LineWriter {
  if (format === "lines" || format === "jsonl") {
    const own = new OwnFormWriter();
    return {
      get keys() {
        return own.keys;
      },
      begin: () => own.begin({ prefix }),
      add({ bytes, count }) {
        own.add(bytes, count);
        return bytes;
      },
      end: () => own.end(),
      leftOut: () => [],
    };
  }
  const form = Object.hasOwn(PEOPLE_FORMS, format) ? PEOPLE_FORMS[format] : undefined;
  if (form === undefined)
    throw usageFailure(`--format=${format} is not known; there are ${Object.keys(PEOPLE_FORMS).join(", ")}, and lines`);
  const people = new PeopleWriter(form, prefix);
  return {
    get keys() {
      return people.keys;
    },
    begin: () => people.begin(),
    add: ({ bytes }) => bytes.toString("utf8").split("\n").map((line) => (line === "" ? "" : people.write(line))).join(""), // prettier-ignore
    end: () => people.end(),
    leftOut() {
      const all = [...people.leftOut].map(([what, { times, key }]) => `${what} (${times}, such as that of ${printable(key)})`);
      return all.length === 0 ? [] : [`${format} has no place for ${all.join("; ")}. Without --format everything is kept`];
    },
  };
}

/** In place of a value a line may say that it is lost. */
function withoutLost(given: ExportedLines): { readonly lines: ExportedLines; readonly lost: number } {
  if (!given.bytes.includes('"waiting":true}\n')) return { lines: given, lost: 0 };
  const all = given.bytes.toString("utf8").split("\n").slice(0, -1);
  const kept = all.filter((line) => !/^\{"key":"(?:[^"\\]|\\.)*","waiting":true\}$/.test(line));
  return { lines: { bytes: Buffer.from(kept.map((line) => `${line}\n`).join("")), count: kept.length }, lost: all.length - kept.length };
}

/** Undefined where a node does not say. */
async function countKeys(
  request: (method: string, path: string) => Promise<{ readonly status: number; readonly text: string }>,
  prefix: string,
): Promise<number | undefined> {
  const { status, text } = await request("GET", `/v1/count?prefix=${encodeURIComponent(prefix)}`);
  return status === 200 ? (JSON.parse(text) as { readonly count: number }).count || undefined : undefined;
}

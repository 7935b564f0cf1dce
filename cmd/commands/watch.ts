/**
 * `concord watch`: prints a node's changes, one line per event, until it is stopped. It reconnects and resumes after a lost connection, and
 * prints `reset` if it cannot resume.
 */
import { valuesAsTexts } from "../../lib/core/json/json-slices.ts";
import { KEY_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT } from "../cli/exit.ts";
import { createPaint, printable, writeAll, type Colour, type Paint } from "../cli/terminal.ts";
import { resumed, type PrintedEvent } from "./watch-checkpoint.ts";
import type { ClientError } from "../../lib/client/sdk/error.ts";

const COLOURS: Readonly<Record<PrintedEvent["kind"], Colour>> = {
  put: "green",
  delete: "red",
  expire: "yellow",
  reset: "magenta",
  "caught-up": "magenta",
};

/** Longer values are truncated to fit on a line. --json prints them in full. */
const SHOWN_CHARS_MAX = 200;

export const watch = createCommand({
  name: "watch",
  summary: "prints changes as they happen",
  details: [
    "Prints one line per event: put, delete or expire, the key, and the value of a put. Only new changes are shown. Use concord ls " +
      "for the existing keys.",
    "If the connection is lost, the command reconnects and prints the events that it missed. If the node no longer has those " +
      "events, because it restarted or there were too many, the command prints reset.",
    "With --checkpoint, the first run prints all keys, and each later run begins with those that have changed since. The line caught-up " +
      "follows them. After reset all keys are printed again, and those without a put before caught-up are gone.",
  ],
  args: {
    prefix: { type: "string", valueHint: "user/", default: "", description: "Only keys with this prefix." },
    checkpoint: { type: "string", valueHint: "FILE", isPath: true, description: "Keeps the position in this file, and resumes from it." },
    types: { type: "boolean", description: "Prints the key's type before the value of a put." },
    json: {
      type: "boolean",
      description:
        "Prints one JSON object per line: kind, id, key, token (the version token), and for a put also type, value, etag and more.",
    },
    ...KEY_FLAGS,
  },
  examples: [
    ["concord watch", "watch all keys"],
    ["concord watch --database=3 --types", "watch database 3, with the type of each key"],
    ["concord watch --prefix=user/ --json", "watch the keys under user/ and print JSON"],
    ["concord watch --checkpoint=position.txt", "print what has changed since the last run, and go on"],
  ],
  async run({ prefix, checkpoint, types, json, ...connection }, { stdout, stderr }) {
    const paint = createPaint(stdout);
    await withClient(connection, async (client) => {
      const onBreak = ({ code, message }: ClientError): void => {
        stderr.write(`concord watch: ${code === "unavailable" ? printable(message) : "connection lost; reconnecting"}\n`);
      };
      for await (const event of checkpoint === undefined
        ? client.watch({ prefix, onBreak })
        : resumed(client, prefix, checkpoint, onBreak)) {
        await writeAll(stdout, `${json ? jsonLine(event) : textLine(event, paint, types)}\n`);
      }
    });
    return EXIT.done;
  },
});

function jsonLine({ kind, id, text }: PrintedEvent): string {
  // Keep the original JSON text, but on one line. This is safe because JSON allows raw line breaks only as white space.
  const head = JSON.stringify({ kind, id });
  return text === "{}" ? head : `${head.slice(0, -1)},${text.slice(1).replace(/[\r\n]+/g, " ")}`;
}

export function textLine({ kind, text }: PrintedEvent, paint: Paint, withType = false): string {
  const { key = "", type = "unknown", value, contentType, encoding, bytes } = JSON.parse(valuesAsTexts(text)) as EventData;
  const name = paint(COLOURS[kind], kind.padEnd("expire".length));
  if (kind === "reset") return `${name}  some events may have been missed`;
  if (kind === "caught-up") return name;
  if (kind !== "put") return `${name}  ${printable(key)}`;
  const shown = encoding === undefined && value !== undefined ? shownValue(value) : `${bytes} bytes of ${contentType ?? "JSON"}`;
  return `${name}  ${printable(key)}\t${withType ? `${type}\t` : ""}${printable(shown.length > SHOWN_CHARS_MAX ? `${shown.slice(0, SHOWN_CHARS_MAX)}…` : shown)}`;
}

/** Formats JSON on one line. Text with long numbers is not parsed, because JavaScript would round them. */
function shownValue(json: string): string {
  return /\d{16}/.test(json) ? json.trim().replace(/[\r\n]+/g, " ") : JSON.stringify(JSON.parse(json));
}

interface EventData {
  readonly key?: string;
  readonly type?: string;
  /** JSON text. */
  readonly value?: string;
  readonly contentType?: string;
  readonly encoding?: string;
  readonly bytes?: number;
}

/**
 * The human-readable log: one line per event, prefixed with the node's name, because several nodes often share a terminal.
 *
 * Output is coloured on a terminal and plain otherwise. All levels go to one stream, so that the lines stay in order when the output is
 * redirected. The default format has no timestamp, because journald and docker add their own. The "timed" and "json" formats add the time
 * and the level.
 */
// consola/core omits the built-in reporters, which would add about 10% to the startup time.
import { createConsola, type ConsolaOptions, type LogObject } from "consola/core";
import { getColor, type ColorName } from "consola/utils";
import type { Log, LogLevel } from "../core/ports.ts";
import { writeLine, type LogStream } from "./log-queue.ts";

export type { LogStream };

/** text: `[node1] Peer … is up`. timed: the same, preceded by the time and the level. json: one object per line. */
export type LogFormat = "text" | "timed" | "json";

export interface LogOptions {
  /** "text" by default. */
  readonly form?: LogFormat | undefined;
  /** The lowest level to show; "info" by default. */
  readonly level?: LogLevel | undefined;
  /** Suppresses all output, for example while an interactive prompt is shown. */
  readonly silent?: boolean | undefined;
  /** Standard output by default. */
  readonly stream?: LogStream | undefined;
}

/** Log lines contain text from peers and clients, which must not inject line breaks or escape sequences, or reverse the line. */
const CONTROL = /[\u0000-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g;

/** The numeric levels of consola. */
const LEVELS: Readonly<Record<LogLevel, number>> = { error: 0, warn: 1, info: 3, debug: 4 };
const SILENT = -1;
/** Pads the level so that the messages are aligned. */
const LEVEL_WIDTH = "error".length;

/** Readable on dark and light backgrounds. Red and yellow are reserved for errors and warnings. */
const NAME_COLORS: readonly ColorName[] = ["cyan", "green", "magenta", "blue", "cyanBright", "greenBright", "magentaBright", "blueBright"];

export function createLog(name: string, options: LogOptions = {}): Log {
  const { level = "info", silent = false, stream = process.stdout, form = "text" } = options;
  const paint = stream.isTTY === true ? getColor : () => String;
  const prefix = paint(colorOf(name))(`[${name}]`);
  const textOf = ({ args }: LogObject): string => args.join(" ").replace(CONTROL, "?");
  const coloured = (entry: LogObject): string => {
    const text = textOf(entry);
    const { type } = entry;
    if (type === "error") return paint("red")(text);
    if (type === "warn") return paint("yellow")(text);
    return type === "debug" ? paint("gray")(text) : text;
  };
  const formatters: Readonly<Record<LogFormat, (entry: LogObject) => string>> = {
    text: (entry) => `${prefix} ${coloured(entry)}`,
    timed: (entry) => `${entry.date.toISOString()} ${entry.type.padEnd(LEVEL_WIDTH)} ${prefix} ${coloured(entry)}`,
    json: (entry) => JSON.stringify({ time: entry.date.toISOString(), level: entry.type, node: name, message: textOf(entry) }),
  };
  const lineOf = (entry: LogObject): string => `${formatters[form](entry)}\n`;
  const reporter = {
    log: (entry: LogObject) => writeLine(stream, lineOf(entry), (notice) => lineOf({ ...entry, type: "warn", args: [notice] })),
  };
  // By default consola collapses repeated lines, which would hide a flapping peer.
  const consolaOptions: Partial<ConsolaOptions> = { level: silent ? SILENT : LEVELS[level], reporters: [reporter], throttle: 0 };
  const consola = createConsola(consolaOptions);
  return { write: (at, line) => consola[at](line) };
}

/** The same name has the same colour in every run. */
function colorOf(name: string): ColorName {
  let sum = 0;
  for (let i = 0; i < name.length; i++) sum = (sum * 31 + name.charCodeAt(i)) >>> 0;
  return NAME_COLORS[sum % NAME_COLORS.length] as ColorName;
}

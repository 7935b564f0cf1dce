/**
 * The log that people read: one line an event, with the node's name before it, because several nodes often share a terminal.
 *
 * Coloured when the stream is a terminal, plain when it is a file or a pipe. Everything goes to ONE stream: what went down and
 * what came up must stay in order also when the output is redirected. Where nobody else notes when a line came and how bad it is,
 * as in a plain file, the forms "timed" and "json" do. journald and docker stamp each line themselves, and in a terminal it would
 * only push the text to the right.
 */
// Without its own reporters, which take a tenth of a node's start.
import { createConsola, type ConsolaOptions, type LogObject } from "consola/core";
import { getColor, type ColorName } from "consola/utils";
import type { Log, LogLevel } from "../core/ports.ts";

/** What is needed of a stream. */
export interface LogStream {
  readonly isTTY?: boolean;
  write(text: string): unknown;
}

/** text: `[node1] Peer … is up`. timed: the same after the time and the level. json: an object a line, for programs. */
export type LogForm = "text" | "timed" | "json";

export interface LogOptions {
  /** "text" by default. */
  readonly form?: LogForm | undefined;
  /** The least that is shown; "info" by default. */
  readonly level?: LogLevel | undefined;
  /** Shows nothing at all: for a node behind a prompt. */
  readonly silent?: boolean | undefined;
  /** Standard output by default. */
  readonly stream?: LogStream | undefined;
}

/** What a peer says of itself comes into lines; it must not be able to begin new ones, or to steer the terminal. */
const CONTROL = /[\u0000-\u001f\u007f-\u009f]/g;

/** consola's own numbers. */
const LEVELS: Readonly<Record<LogLevel, number>> = { error: 0, warn: 1, info: 3, debug: 4 };
const SILENT = -1;
/** The texts begin below each other. */
const LEVEL_WIDTH = "error".length;

/** Told apart on dark and on light ground; red and yellow are for errors and warnings. */
const NAME_COLORS: readonly ColorName[] = ["cyan", "green", "magenta", "blue", "cyanBright", "greenBright", "magentaBright", "blueBright"];

export function createLog(name: string, options: LogOptions = {}): Log {
  const { level = "info", silent = false, stream = process.stdout, form = "text" } = options;
  const paint = stream.isTTY === true ? getColor : () => String;
  const prefix = paint(colorOf(name))(`[${name}]`);
  const textOf = ({ args }: LogObject): string => args.join(" ").replace(CONTROL, "?");
  const coloured = (entry: LogObject): string => {
    const [text, type] = [textOf(entry), entry.type];
    if (type === "error") return paint("red")(text);
    if (type === "warn") return paint("yellow")(text);
    return type === "debug" ? paint("gray")(text) : text;
  };
  const forms: Readonly<Record<LogForm, (entry: LogObject) => string>> = {
    text: (entry) => `${prefix} ${coloured(entry)}`,
    timed: (entry) => `${entry.date.toISOString()} ${entry.type.padEnd(LEVEL_WIDTH)} ${prefix} ${coloured(entry)}`,
    json: (entry) => JSON.stringify({ time: entry.date.toISOString(), level: entry.type, node: name, message: textOf(entry) }),
  };
  const reporter = { log: (entry: LogObject) => void stream.write(`${forms[form](entry)}\n`) };
  // By default consola folds repeated lines into one: that would hide that a peer goes up and down.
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

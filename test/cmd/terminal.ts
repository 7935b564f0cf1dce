/** A terminal for tests: what a command reads is given, what it writes is kept. */
import { closeSync, openSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Command, Terminal } from "../../cmd/cli/command.ts";
import { Failure } from "../../cmd/cli/exit.ts";

export interface Run {
  readonly exitCode: number;
  readonly stdout: string;
  /** The message of the failure. */
  readonly failure: string;
}

/** What a command wrote to standard output, to the byte, and the words on standard error. */
export interface Written extends Run {
  readonly bytes: Buffer;
  readonly stderr: string;
}

export interface RunOptions {
  readonly env?: Readonly<Record<string, string>>;
  /** Undefined is a terminal at which nobody types. */
  readonly stdin?: string | Uint8Array | AsyncIterable<Uint8Array> | undefined;
  /** Waited for at each write to standard output. */
  readonly onOutput?: (bytes: Buffer) => Promise<void>;
  readonly isTTY?: boolean;
  /** Standard input and output are files, as after `<` and `>`. */
  readonly areFiles?: boolean;
}

/** Both outputs as one text. */
export async function runCommand(command: Command, argv: readonly string[], options: RunOptions = {}): Promise<Run> {
  const { exitCode, stdout, failure } = await runApart(command, argv, options);
  return { exitCode, stdout, failure };
}

export async function runApart(
  command: Command,
  argv: readonly string[],
  { env = {}, stdin, isTTY = false, areFiles = false, onOutput }: RunOptions = {},
): Promise<Written> {
  const written: { readonly isError: boolean; readonly bytes: Buffer }[] = [];
  const file = areFiles ? openSync(fileURLToPath(import.meta.url), "r") : undefined;
  const fd = file === undefined ? {} : { fd: file };
  const outputTo = (isError: boolean) => ({
    isTTY,
    ...fd,
    write(text: string | Uint8Array, done?: () => void) {
      written.push({ isError, bytes: Buffer.from(text as string) });
      if (onOutput === undefined || isError) done?.();
      else void onOutput(Buffer.from(text as string)).then(done);
      return true;
    },
  });
  const terminal: Terminal = {
    stdin: Object.assign(inputOf(stdin), fd),
    stdout: outputTo(false),
    stderr: outputTo(true),
    env,
    exit: () => undefined,
  };
  const told = (exitCode: number, failure: string): Written => ({
    exitCode,
    failure,
    stdout: Buffer.concat(written.map(({ bytes }) => bytes)).toString(),
    bytes: Buffer.concat(written.filter(({ isError }) => !isError).map(({ bytes }) => bytes)),
    stderr: Buffer.concat(written.filter(({ isError }) => isError).map(({ bytes }) => bytes)).toString(),
  });
  try {
    return told(await command.run(argv, terminal), "");
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return told(error.exitCode, error.message);
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

function inputOf(text: RunOptions["stdin"]): Terminal["stdin"] {
  if (typeof text === "object" && Symbol.asyncIterator in text)
    return { isTTY: false, [Symbol.asyncIterator]: () => text[Symbol.asyncIterator]() };
  const bytes = Buffer.from(text ?? "");
  // In two pieces, as a pipe gives them.
  const pieces = [bytes.subarray(0, 1), bytes.subarray(1)].filter((piece) => piece.length > 0);
  return {
    isTTY: text === undefined,
    async *[Symbol.asyncIterator]() {
      yield* pieces;
    },
  };
}

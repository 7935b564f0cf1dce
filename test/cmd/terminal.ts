/** A fake terminal that supplies a command's input and captures its output. */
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

/** Also has the exact bytes of standard output, and standard error separately. */
export interface Written extends Run {
  readonly bytes: Buffer;
  readonly stderr: string;
}

export interface RunOptions {
  readonly env?: Readonly<Record<string, string>>;
  /** Undefined simulates an interactive terminal with no input. */
  readonly stdin?: string | Uint8Array | AsyncIterable<Uint8Array> | undefined;
  /** Awaited on each write to standard output. */
  readonly onOutput?: (bytes: Buffer) => Promise<void>;
  readonly isTTY?: boolean;
  /** Standard input and output are files, as after `<` and `>`. */
  readonly areFiles?: boolean;
}

/** The result's `stdout` combines standard output and standard error. */
export async function runCommand(command: Command, argv: readonly string[], options: RunOptions = {}): Promise<Run> {
  const { exitCode, stdout, failure } = await runWithStreams(command, argv, options);
  return { exitCode, stdout, failure };
}

export async function runWithStreams(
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
  const result = (exitCode: number, failure: string): Written => ({
    exitCode,
    failure,
    stdout: Buffer.concat(written.map(({ bytes }) => bytes)).toString(),
    bytes: Buffer.concat(written.filter(({ isError }) => !isError).map(({ bytes }) => bytes)),
    stderr: Buffer.concat(written.filter(({ isError }) => isError).map(({ bytes }) => bytes)).toString(),
  });
  try {
    return result(await command.run(argv, terminal), "");
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return result(error.exitCode, error.message);
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

function inputOf(text: RunOptions["stdin"]): Terminal["stdin"] {
  if (typeof text === "object" && Symbol.asyncIterator in text)
    return { isTTY: false, [Symbol.asyncIterator]: () => text[Symbol.asyncIterator]() };
  const bytes = Buffer.from(text ?? "");
  // Split into two chunks, as a pipe may do.
  const pieces = [bytes.subarray(0, 1), bytes.subarray(1)].filter((piece) => piece.length > 0);
  return {
    isTTY: text === undefined,
    async *[Symbol.asyncIterator]() {
      yield* pieces;
    },
  };
}

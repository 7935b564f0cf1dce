/** A file or a Redis server as what an import takes from it: it is recognised, and a file is read to its end once before the first key of it is written. */
import { decoded, encodingNamed, encodingOf, whyNoEncoding } from "../../../lib/client/formats/encoding.ts";
import { recognise } from "../../../lib/client/formats/formats.ts";
import { FormProblem, type Found } from "../../../lib/client/formats/found.ts";
import { createHead } from "../../../lib/client/formats/head.ts";
import type { Terminal } from "../../cli/command.ts";
import { EXIT, Failure } from "../../cli/exit.ts";
import { openRedis } from "./redis.ts";
import { openSource, type Source } from "./source.ts";

export interface Given {
  /** Of the form (lib/client/formats/formats.ts). */
  readonly form: string;
  /** What it is, in words. */
  readonly title: string;
  /** Of an export: keys that begin otherwise say nothing by being missing. */
  readonly prefix: string;
  /** No key is in it twice. */
  readonly isUnique: boolean;
  /** How many keys there are, where that is known. */
  readonly keys: number | undefined;
  read(): AsyncIterable<readonly Found[]>;
  close(): void;
}

export interface GivenOptions {
  readonly format: string | undefined;
  readonly encoding: string | undefined;
  readonly keyColumn: string | undefined;
  readonly onNote: (what: string, times?: number) => void;
  /** How many keys the first reading has met. */
  readonly onLook: (keys: number) => void;
}

/** Throws Failure. */
export async function openGiven(file: string | undefined, terminal: Terminal, options: GivenOptions): Promise<Given> {
  const source = await openSource(file, terminal);
  try {
    return await openText(source, options);
  } catch (error) {
    throw told(source.name, error);
  }
}

async function openText(source: Source, options: GivenOptions): Promise<Given> {
  const { name, head, isWhole, isFile } = source;
  const encoding = options.encoding === undefined ? encodingOf(head, isWhole) : encodingNamed(options.encoding);
  if (encoding === undefined) throw new FormProblem(whyNoEncoding(head));
  const beginning = new TextDecoder(encoding).decode(head, { stream: !isWhole });
  const { keyColumn } = options;
  const { form, about, prefix = "", read, check } = recognise(createHead(beginning, isWhole), options.format, { keyColumn });
  const text = (): AsyncIterable<string> => decoded(source.bytes(), encoding);
  let keys: number | undefined;
  if (isFile) {
    keys = 0;
    // What is wrong with the file as a whole is found here, before anything is written.
    for await (const count of check?.(text()) ?? countOf(read(text(), { keyColumn, onNote: () => undefined }))) {
      keys += count;
      options.onLook(keys);
    }
  }
  const title = [form.title, about, encoding === "utf-8" ? undefined : `in ${encoding}`].filter((part) => part !== undefined).join(", ");
  return {
    ...{ form: form.name, title, prefix, isUnique: form.name === "concord", keys },
    async *read() {
      try {
        yield* read(text(), { keyColumn, isChecked: isFile, onNote: options.onNote });
      } catch (error) {
        throw told(name, error);
      }
    },
    close: () => undefined,
  };
}

async function* countOf(all: AsyncIterable<readonly Found[]>): AsyncGenerator<number> {
  for await (const found of all) yield found.length;
}

function told(name: string, error: unknown): unknown {
  return error instanceof FormProblem ? new Failure(EXIT.usage, `${name}: ${error.message}`, { cause: error }) : error;
}

/** Throws Failure. */
export async function openServer(from: string, { onNote }: Pick<GivenOptions, "onNote">): Promise<Given> {
  const { name, keys, read, close } = await openRedis(from, onNote);
  // A scan may show a key twice, with the same value.
  return { form: "redis", title: `the keys of ${name}`, prefix: "", isUnique: false, keys, read, close };
}

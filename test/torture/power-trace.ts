/**
 * Parses a node's strace output into ordered events: writes, syncs, file creations, renames, and responses to clients.
 *
 * Calls overlap, so each has a start and an end event. A write may be on disk as soon as it starts. It is only guaranteed to be durable
 * when a later fdatasync has ended.
 */
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";

export type DiskEvent =
  | { readonly kind: "create"; readonly file: string; readonly truncate: boolean }
  | { readonly kind: "rename"; readonly file: string; readonly to: string }
  /** `id` links a call to its end event. */
  | {
      readonly kind: "write";
      readonly id: number;
      readonly file: string;
      readonly at: number;
      readonly data: Buffer;
      readonly isSync: boolean;
    }
  | { readonly kind: "sync"; readonly id: number; readonly file: string }
  | { readonly kind: "end"; readonly id: number; readonly ok: boolean }
  /** The node starts sending a response about these keys. */
  | { readonly kind: "response"; readonly keys: readonly string[] };

/** Traced calls; everything else runs at full speed (--seccomp-bpf). */
export const TRACED = "openat,lseek,pwrite64,pwritev,write,writev,sendmsg,fdatasync,fsync,ftruncate,fallocate,msync,rename,mmap";

interface Call {
  readonly name: string;
  readonly args: string;
  id: number;
}

export async function readTrace(path: string, folder: string): Promise<DiskEvent[]> {
  const reader = new TraceReader(folder);
  for await (const line of createInterface({ input: createReadStream(path, "latin1"), crlfDelay: Infinity })) reader.read(line);
  return reader.events;
}

class TraceReader {
  readonly events: DiskEvent[] = [];
  readonly #folder: string;
  readonly #open = new Map<string, Call>();
  readonly #positions = new Map<string, number>();
  readonly #syncing = new Set<string>();
  /** The ids of unfinished calls that produced an event. */
  readonly #begun = new Set<number>();
  #lastId = 0;

  constructor(folder: string) {
    this.#folder = folder;
  }

  read(line: string): void {
    const [, pid = "", rest = ""] = /^(\d+) +(.*)$/s.exec(line) ?? [];
    const resumed = /^<\.\.\. \w+ resumed>(.*)$/s.exec(rest);
    if (resumed !== null) {
      const call = this.#open.get(pid);
      this.#open.delete(pid);
      if (call !== undefined) this.#end({ ...call, args: call.args + resumed[1]! }, resultOf(resumed[1]!));
      return;
    }
    const begun = /^(\w+)\((.*)$/s.exec(rest);
    if (begun === null) return;
    const isUnfinished = rest.endsWith("<unfinished ...>");
    const call = { name: begun[1]!, args: begun[2]!.replace(/ *<unfinished \.\.\.>$/, ""), id: ++this.#lastId };
    this.#begin(call);
    if (isUnfinished) this.#open.set(pid, call);
    else this.#end(call, resultOf(rest));
  }

  #begin({ name, args, id }: Call): void {
    const { fd, file } = this.#fileOf(args);
    if (file === undefined) {
      if (name === "write" || name === "writev" || name === "sendmsg") this.#response(args);
      return;
    }
    const isSync = this.#syncing.has(`${fd} ${file}`);
    const write = (at: number, data: Buffer): void => {
      this.events.push({ kind: "write", id, file, at, data, isSync });
      this.#begun.add(id);
    };
    if (name === "fdatasync" || name === "fsync") {
      this.events.push({ kind: "sync", id, file });
      this.#begun.add(id);
    }
    if (name === "pwrite64" || name === "pwritev") write(Number(/, (\d+)\)?(?: += .*)?$/.exec(args)?.[1]), bytesOf(args));
    if (name === "write" || name === "writev") {
      const at = this.#positions.get(`${fd} ${file}`) ?? 0;
      const data = bytesOf(args);
      write(at, data);
      this.#positions.set(`${fd} ${file}`, at + data.length);
    }
    if (name === "ftruncate" || name === "fallocate" || name === "msync")
      throw new Error(`${name} of ${file}: the disk model does not support this call`);
    if (name === "mmap" && args.includes("PROT_WRITE"))
      throw new Error(`${file} is written through a memory map, which the disk model does not support`);
  }

  #end({ name, args, id }: Call, result: string): void {
    const succeeded = !result.startsWith("-1");
    const { fd, file } = this.#fileOf(args);
    if (name === "openat" && succeeded) this.#opened(args, result);
    if (name === "rename" && succeeded) {
      const [from = "", to = ""] = textsOf(args);
      const renamed = this.#within(from);
      if (renamed !== undefined) this.#renamed(renamed, this.#within(to) ?? to);
    }
    if (file === undefined) return;
    if (name === "lseek" && succeeded) this.#positions.set(`${fd} ${file}`, Number(result));
    else if (this.#begun.delete(id)) this.events.push({ kind: "end", id, ok: succeeded });
  }

  /** Open descriptors stay valid, and strace shows them with the new name. */
  #renamed(file: string, to: string): void {
    this.events.push({ kind: "rename", file, to });
    for (const opened of [...this.#syncing]) {
      const [fd, name] = opened.split(/ (.*)/s);
      if (name === file) this.#syncing.add(`${fd} ${to}`);
    }
  }

  #opened(args: string, result: string): void {
    const file = this.#within(textsOf(args)[0] ?? "");
    if (file === undefined) return;
    const fd = /^\d+/.exec(result)?.[0];
    this.#positions.set(`${fd} ${file}`, 0);
    if (/O_DSYNC|O_SYNC/.test(args)) this.#syncing.add(`${fd} ${file}`);
    else this.#syncing.delete(`${fd} ${file}`);
    if (args.includes("O_CREAT")) this.events.push({ kind: "create", file, truncate: args.includes("O_TRUNC") });
  }

  /** Resolves the call's descriptor to a file in the data folder, if it is one. */
  #fileOf(args: string): { readonly fd: string; readonly file: string | undefined } {
    const [, fd = "", path = ""] = /^(\d+)<([^>]*)>/.exec(args) ?? /, (\d+)<([^>]*)>, (?:0|0x0)\)?/.exec(args) ?? [];
    return { fd, file: this.#within(unescape(path)) };
  }

  /** The contents of the lock file and of the ballast do not matter after a restart. */
  #within(path: string): string | undefined {
    if (path === this.#folder) return ".";
    if (!path.startsWith(`${this.#folder}/`) || /\/(lock\.mdb|\.concord-ballast)$/.test(path)) return undefined;
    return path.slice(this.#folder.length + 1);
  }

  #response(args: string): void {
    const text = bytesOf(args).toString("latin1");
    if (!/^HTTP\/1\.1 200 /.test(text)) return;
    const keys = Array.from(text.matchAll(/"key":"([^"]*)"/g), ([, key = ""]) => key);
    if (keys.length > 0) this.events.push({ kind: "response", keys });
  }
}

function resultOf(text: string): string {
  return /\) += (.*)$/s.exec(text)?.[1] ?? "";
}

/** Concatenates all string arguments, such as the parts of a writev. */
function bytesOf(args: string): Buffer {
  return Buffer.concat(Array.from(args.matchAll(/"((?:\\x[0-9a-f]{2})*)"(\.\.\.)?/g), ([, text = "", cut]) => hex(text, cut)));
}

function textsOf(args: string): string[] {
  return Array.from(args.matchAll(/"((?:\\x[0-9a-f]{2})*)"/g), ([, text = ""]) => unescape(text));
}

function hex(text: string, cut: string | undefined): Buffer {
  if (cut !== undefined) throw new Error("strace has not recorded all bytes of a write");
  return Buffer.from(text.replaceAll("\\x", ""), "hex");
}

/** Some strace versions also print paths in hexadecimal. */
function unescape(text: string): string {
  return text.startsWith("\\x") ? Buffer.from(text.replaceAll("\\x", ""), "hex").toString() : text;
}

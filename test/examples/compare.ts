/**
 * Compares a lesson's expected output with the actual output. Ports and process ids are mapped one-to-one to those of this run.
 *
 * Values that vary between runs are masked: tokens, times, incarnations, counts of bytes, messages and requests, curl's messages, why a
 * peer is down, and details of the last repair. Everything else is compared, including hashes and the format of tokens and ETags.
 */
const FIRST_LESSON_PORT = 8001;

/** The nodes use 8001 to 8006, and the page uses 8000. */
export const PORTS = 6;

const VOLATILE: readonly (readonly [RegExp, string])[] = [
  [/"token":"[\w-]{11}(?:[\w-]{16})*"/g, '"token":"…"'],
  [/\b[0-9a-f]{16}:(\d+)\b/g, "…:$1"],
  [/\b\d{4}-\d\d-\d\dT[\d:.]+Z/g, "…"],
  [/"etag":"\\"[\w-]{11}\\""/g, '"etag":"…"'],
  [/^(concord-expires-in:) [\d.]+/i, "$1 …"],
  [/"(sinceMs|roundTripMs|uptimeMs|tookMs|bytesIn)":[\d.]+/g, '"$1":…'],
  [/\b(pid|kill|kill -9) \d+/g, "$1 …"],
  [/\b\d+(\.\d+)? (ms|s|min)\b/g, "… s"],
  [/\b\d[\d,]* (bytes|messages)\b/g, "… $1"],
  [/\bversion \d+\.\d+\.\d+/g, "version …"],
  [/\b\d+ requests?\b/g, "… requests"],
  [/\b[1-9]\d* writes were\b/g, "… writes were"],
  [/^(curl: \(\d+\)).*/, "$1 …"],
  [/( is down:) .*/, "$1 …"],
  [/http:\/\/localhost:\d+: (repaired|store hashes)/, "http://localhost:…: $1"],
  [/^disk .*/, "disk …"],
  [/^last repair .*/, "last repair …"],
  [/^last sent .*/, "last sent …"],
  // Column widths depend on the contents.
  [/ {2,}/g, "  "],
];

export class Translation {
  readonly #firstPort: number;
  readonly #pids = new Map<string, string>();

  constructor(firstPort: number) {
    this.#firstPort = firstPort;
  }

  /** Maps ports and process ids in a command. Throws if it would kill a process that the lesson did not start. */
  command(line: string): string {
    const ported = this.#ports(line, FIRST_LESSON_PORT, this.#firstPort);
    return ported.replace(/\bkill (-\w+ )?([^;&|]*)/g, (all, signal: string | undefined, pids: string) => {
      // Pid files under data/ always belong to the lesson.
      if (/^\$\(cat data\/[\w/-]+\/concord-pid\)\s*$/.test(pids)) return all;
      const real = pids
        .trim()
        .split(" ")
        .map((pid) => this.#pids.get(pid));
      if (real.includes(undefined)) throw new Error(`no process is known for: kill ${pids}`);
      return `kill ${signal ?? ""}${real.join(" ")}`;
    });
  }

  /** Maps actual output to the lesson's ports and process ids. */
  output(line: string): string {
    const byReal = new Map(Array.from(this.#pids, ([lesson, real]) => [real, lesson]));
    const ported = this.#ports(line, this.#firstPort, FIRST_LESSON_PORT).trimEnd();
    return ported.replace(/\b(pid|kill|kill -9) (\d+)/g, (_all, word: string, pid: string) => `${word} ${byReal.get(pid) ?? pid}`);
  }

  /** If the lines match, records the mapping of their process ids. */
  isSame(expected: string, printed: string): boolean {
    if (plain(expected) !== plain(this.output(printed))) return false;
    const [lesson, real] = [pidsIn(expected), pidsIn(printed)];
    if (lesson.some((pid, i) => (this.#pids.get(pid) ?? real[i]) !== real[i])) return false;
    lesson.forEach((pid, i) => this.#pids.set(pid, real[i] ?? ""));
    return true;
  }

  areSame(expected: readonly string[], printed: readonly string[]): boolean {
    return expected.length === printed.length && expected.every((line, i) => this.isSame(line, printed[i] ?? ""));
  }

  #ports(line: string, from: number, to: number): string {
    let text = line;
    for (let i = -1; i < PORTS; i++) text = text.replaceAll(new RegExp(`(?<![\\w.])${from + i}(?![\\w.])`, "g"), String(to + i));
    return text;
  }
}

export function plain(line: string): string {
  return VOLATILE.reduce((text, [pattern, replacement]) => text.replace(pattern, replacement), line.trimEnd());
}

function pidsIn(line: string): string[] {
  return Array.from(line.matchAll(/\b(?:pid|kill|kill -9) (\d+)/g), ([, pid = ""]) => pid);
}

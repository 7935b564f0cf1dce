/**
 * Brings lines to a node, in requests of some thousand (POST /v1/import), a few of them at once. The node says of each line what became of it.
 *
 * A node that stops in the middle is waited for, and where several are named the next one goes on. To send a request again does no harm: what is there
 * already is found equal. Counters are the exception between nodes, because each would add what the other has added too.
 */
import type { Client } from "../../../lib/client/sdk/client.ts";
import { ClientError, type ClientErrorCode } from "../../../lib/client/sdk/error.ts";
import { isItem, wireLine, type Bad, type Found, type Item } from "../../../lib/client/formats/found.ts";
import type { KeySet } from "../../../lib/client/formats/key-set.ts";
import { EXIT, Failure } from "../../cli/exit.ts";

export interface LoadOptions {
  readonly client: Client;
  /** Several nodes are named. */
  readonly hasOthers: boolean;
  readonly dryRun: boolean;
  readonly onlyNew: boolean;
  /** Remembers the keys, so that a second line for one is sent behind the first; undefined where there is no second. */
  readonly keys: KeySet | undefined;
  /** Why it waits for a node. */
  readonly onWait: (why: string) => void;
}

export interface Tally {
  new: number;
  changed: number;
  equal: number;
  /** With --only-new: there, with another value. */
  kept: number;
  /** Lines whose key another one had before. */
  repeated: number;
  refused: number;
  /** The first of them. */
  readonly bad: Bad[];
  /** Members that say nothing here. */
  readonly ignored: Set<string>;
}

export interface Loader {
  readonly tally: Tally;
  /** Resolves when there is room for more. */
  add(found: readonly Found[]): Promise<void>;
  /** Resolves when all of it is stored. */
  end(): Promise<Tally>;
}

const LINES_MAX = 4_000;
const CHARS_MAX = 1024 * 1024;

/** More than this a node takes in no request. */
const LINE_BYTES_MAX = 16 * 1024 * 1024;

/** One is written while the next one is on its way. */
const REQUESTS_MAX = 3;

/** Refusals that are told one by one. */
const BAD_MAX = 1_000;

/** A node that is started again is back in a few seconds. */
const PATIENCE_MS = 30_000;
const PAUSE_MS = 500;

interface Answer extends Pick<Tally, "new" | "changed" | "equal" | "kept"> {
  readonly refused: readonly { readonly line: number; readonly key?: string; readonly why: string }[];
  readonly ignored?: readonly string[];
}

export function createLoader(options: LoadOptions): Loader {
  const { keys } = options;
  const tally: Tally = { new: 0, changed: 0, equal: 0, kept: 0, repeated: 0, refused: 0, bad: [], ignored: new Set() };
  const underWay = new Set<Promise<void>>();
  const query = `?dryRun=${options.dryRun}&onlyNew=${options.onlyNew}`;
  const post = createPost(options, `/v1/import${query}`, tally);
  let items: Item[] = [];
  let lines: string[] = [];
  let chars = 0;
  let hasRepeated = false;
  let failure: unknown;

  const refuse = (bad: Bad): void => {
    tally.refused++;
    if (tally.bad.length < BAD_MAX) tally.bad.push(bad);
  };

  const send = async (sent: readonly Item[], body: string): Promise<void> => {
    const answer = await post(body);
    for (const name of ["new", "changed", "equal", "kept"] as const) tally[name] += answer[name];
    for (const { line, key, why } of answer.refused) refuse({ line: sent[line]?.line ?? 0, key: key ?? sent[line]?.key, why });
    for (const name of answer.ignored ?? []) tally.ignored.add(name);
  };

  const flush = async (): Promise<void> => {
    if (items.length === 0) return;
    const [sent, body, isInOrder] = [items, lines.join("\n"), hasRepeated];
    [items, lines, chars, hasRepeated] = [[], [], 0, false];
    if (isInOrder) await Promise.all(underWay);
    const request: Promise<void> = send(sent, body)
      .catch((error: unknown) => void (failure ??= error))
      .finally(() => underWay.delete(request));
    underWay.add(request);
    if (isInOrder) await request;
    while (underWay.size >= REQUESTS_MAX) await Promise.race(underWay);
    if (failure !== undefined) throw failure; // eslint-disable-line @typescript-eslint/only-throw-error -- as it was thrown
  };

  return {
    tally,
    async add(found) {
      for (const one of found) {
        if (!isItem(one)) {
          refuse(one);
          continue;
        }
        if (keys?.add(one.key) === false) {
          tally.repeated++;
          hasRepeated = true;
        }
        const line = wireLine(one);
        if (line.length * 3 > LINE_BYTES_MAX && Buffer.byteLength(line) > LINE_BYTES_MAX) {
          refuse({ line: one.line, key: one.key, why: "it is over 16 MiB, which is more than a node takes" });
          continue;
        }
        if (chars + line.length > CHARS_MAX) await flush();
        items.push(one);
        lines.push(line);
        chars += line.length;
        if (items.length >= LINES_MAX) await flush();
      }
    },
    async end() {
      await flush();
      await Promise.all(underWay);
      if (failure !== undefined) throw failure; // eslint-disable-line @typescript-eslint/only-throw-error -- as it was thrown
      tally.bad.sort((a, b) => a.line - b.line);
      return tally;
    },
  };
}

/** What a node that is started again, or another one, may answer. */
const PASSING: ReadonlySet<ClientErrorCode> = new Set(["unreachable", "timeout", "overloaded", "stopping", "behind", "damaged"]);

function createPost({ client, hasOthers, dryRun, onWait }: LoadOptions, path: string, tally: Tally): (body: string) => Promise<Answer> {
  let hasAnswered = false;
  return async (body) => {
    let brokenMs: number | undefined;
    for (;;) {
      try {
        const { status, text } = await client.request("POST", path, body, { "content-type": "application/x-ndjson" });
        if (status !== 200) throw new Failure(EXIT.refused, `${client.node} takes no imports: it is of an older release`);
        hasAnswered = true;
        return JSON.parse(text) as Answer;
      } catch (error) {
        const cause = error instanceof Error ? error.cause : undefined;
        if (!(cause instanceof ClientError) || !PASSING.has(cause.code)) throw error;
        // Nothing was answered yet: whoever has typed a wrong address wants to know at once.
        if (!hasAnswered && cause.code === "unreachable") throw error;
        brokenMs ??= performance.now();
        const isCounting = hasOthers && !dryRun && cause.mayBeStored && body.includes('"merge":"counter"');
        if (isCounting || performance.now() - brokenMs > PATIENCE_MS) throw howToGoOn(cause, tally, isCounting);
        onWait(cause.message);
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      }
    }
  };
}

function howToGoOn({ message }: ClientError, { new: added, changed, equal }: Tally, isCounting: boolean): Failure {
  const done = (added + changed + equal).toLocaleString("en");
  const first = isCounting ? "start that node again first, since it may have stored counters that others have not heard of; then " : "";
  return new Failure(
    EXIT.refused,
    `${message}; ${done} keys are in. To go on, ${first}run the same command again: what is there already is not written twice`,
  );
}

/**
 * The backups of a node: those that somebody asks for over HTTP, and those that it makes by itself.
 *
 * Its own lie in one folder, each named after the node and the time at which it was begun. By the names the node knows, also after a restart, when
 * the next one is due and which are too many. It deletes only what is named so, and only when a new one is there.
 */
import { mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { ConcordError } from "../../core/errors.ts";
import type { BackupsView } from "../../core/interface/status.ts";
import type { Clock, Log } from "../../core/ports.ts";
import { backupOf, toldBackupOf, type BackupOptions } from "../../storage/backup/backup.ts";
import { fileError, nameOfDraft, writeWholeFile } from "../../storage/atomic-file.ts";

/** What a node is told of the backups that it makes by itself. */
export interface BackupPlan {
  /** Made when missing. */
  readonly folder: string;
  readonly everyMs: number;
  /** So many stay; older ones are deleted. */
  readonly keep: number;
}

export interface Backups {
  /** The pieces of one, for whoever asked over HTTP. Throws `overloaded`. */
  stream(): ReadableStream<Uint8Array>;
  /** Undefined when the node makes none by itself. */
  view(): BackupsView | undefined;
  onTick(): void;
}

export interface BackupsDeps extends Omit<BackupOptions, "nowMs"> {
  readonly plan: BackupPlan | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/** Each reads everything. */
const STREAMS_MAX = 2;

/** After a failure, unless backups are more frequent. */
const AGAIN_MS = 10 * 60_000;

export function createBackups({ plan, clock, log, ...options }: BackupsDeps): Backups {
  let streams = 0;
  const own = plan === undefined ? undefined : createOwnBackups({ plan, clock, log, ...options });
  return {
    stream() {
      if (streams >= STREAMS_MAX) throw new ConcordError("overloaded", `${STREAMS_MAX} backups are being taken already; try again`);
      streams++;
      const pieces = toldBackupOf({ ...options, nowMs: clock.now().wallMs }, whyOf);
      const end = (): void => void streams--;
      return new ReadableStream<Uint8Array>(
        {
          async pull(controller) {
            const { value, done } = await pieces.next();
            if (done !== true) return controller.enqueue(value);
            end();
            controller.close();
          },
          async cancel() {
            end();
            await pieces.return();
          },
        },
        { highWaterMark: 0 },
      );
    },
    view: () => own?.view(),
    onTick: () => own?.onTick(),
  };
}

function createOwnBackups({ plan, clock, log, ...options }: BackupsDeps & { readonly plan: BackupPlan }): Omit<Backups, "stream"> {
  const { folder, everyMs, keep } = plan;
  const names = backupNames(options.name);
  let [last, failed]: [BackupsView["last"], BackupsView["failed"]] = [undefined, undefined];
  let running = false;
  /** By the monotonic clock. Undefined until the folder was looked at. */
  let dueMs: number | undefined;

  const findDue = async (): Promise<void> => {
    const { wallMs, monotonicMs } = clock.now();
    const newest = (await ownBackups(folder, names)).at(-1);
    const sinceMs = newest === undefined ? Infinity : wallMs - names.timeOf(newest)!;
    // One of the future was made by a clock that was wrong.
    dueMs = monotonicMs + (sinceMs < 0 ? everyMs : Math.max(0, everyMs - sinceMs));
  };

  /** Only one is made at a time, so those that are there were left by a node that was killed. */
  const removeDrafts = async (): Promise<void> => {
    for (const name of await readdir(folder))
      if (names.timeOf(nameOfDraft(name) ?? "") !== undefined) await rm(join(folder, name), { force: true });
  };

  const make = async (): Promise<void> => {
    const { wallMs: nowMs, monotonicMs } = clock.now();
    const file = join(folder, names.nameAt(nowMs));
    dueMs = monotonicMs + everyMs;
    try {
      await mkdir(folder, { recursive: true, mode: 0o700 }).catch((error: unknown) => Promise.reject(fileError(folder, error)));
      await removeDrafts();
      const bytes = await writeWholeFile(file, backupOf({ ...options, nowMs }));
      [last, failed] = [{ file, bytes, atMs: nowMs, tookMs: Math.round(clock.now().monotonicMs - monotonicMs) }, undefined];
      const old = (await ownBackups(folder, names)).slice(0, -keep);
      for (const name of old) await rm(join(folder, name), { force: true });
    } catch (error) {
      if (options.stopping.aborted) return;
      dueMs = monotonicMs + Math.min(everyMs, AGAIN_MS);
      failed = { atMs: nowMs, why: whyOf(error) };
      log.write("warn", `no backup was made: ${failed.why}`);
    }
  };

  return {
    view: () => ({ folder, everyMs, keep, running, ...(last && { last }), ...(failed && { failed }) }),
    onTick() {
      if (running || options.stopping.aborted || (dueMs !== undefined && clock.now().monotonicMs < dueMs)) return;
      running = true;
      void (dueMs === undefined ? findDue() : make()).finally(() => (running = false));
    },
  };
}

/** Of one node, in the order of their times. */
async function ownBackups(folder: string, { timeOf }: BackupNames): Promise<string[]> {
  const names = await readdir(folder).catch(() => []);
  return names.filter((name) => timeOf(name) !== undefined).sort();
}

export interface BackupNames {
  readonly nameAt: (ms: number) => string;
  /** Undefined for a file that is none of this node's backups. */
  readonly timeOf: (file: string) => number | undefined;
}

/** `node1-2026-12-22T03-00-00Z.backup`, in UTC: the order of the names is that of the times. */
export function backupNames(node: string): BackupNames {
  const begin = `${node.replace(/[^\p{L}\p{N}._-]/gu, "-")}-`;
  return {
    nameAt: (ms) => `${begin}${new Date(ms).toISOString().slice(0, 19).replaceAll(":", "-")}Z.backup`,
    timeOf(file) {
      const [, day, hour, minute, second] = /^(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)Z\.backup$/.exec(file.slice(begin.length)) ?? [];
      const ms = file.startsWith(begin) ? Date.parse(`${day}T${hour}:${minute}:${second}Z`) : NaN;
      return Number.isNaN(ms) ? undefined : ms;
    },
  };
}

/** For people who cannot read the log. */
function whyOf(error: unknown): string {
  if (error instanceof ConcordError && error.code === "damaged")
    return `${error.message}; the node looks over all that it has stored now: try again when concord scrub has found nothing that is lost`;
  return error instanceof Error ? error.message : String(error);
}

/**
 * The backups of a node: streamed on request over HTTP, or written on a schedule.
 *
 * Scheduled backups are stored in one folder and named after the node and their start time. The names determine when the next backup is due
 * and which ones to delete, even after a restart. Only files with such a name are deleted, and only after a complete backup has succeeded.
 */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Maintenance } from "../../api/http/operator.ts";
import type { Completeness } from "../../cluster/maintenance/completeness.ts";
import { ConcordError } from "../../core/errors.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { BackupsView } from "../../core/interface/status.ts";
import type { Clock, Log } from "../../core/ports.ts";
import { backupOf, type BackupOptions } from "../../storage/backup/backup.ts";
import { PieceWriter } from "../../storage/backup/backup-format.ts";
import { fileError } from "../../core/system-errors.ts";
import { nameOfDraft, writeWholeFile } from "../../storage/atomic-file.ts";
import { makeFolders } from "../../storage/make-folders.ts";

/** The settings for scheduled backups. */
export interface BackupPlan {
  /** Created if it is missing. */
  readonly folder: string;
  readonly everyMs: number;
  /** The number of backups to keep. Older ones are deleted. */
  readonly keep: number;
}

export interface Backups {
  /** Streams a backup for an HTTP request. Rejects with `overloaded` or `unavailable`. */
  stream: Maintenance["backup"];
  /** Undefined without scheduled backups. */
  view(): BackupsView | undefined;
  onTick(): void;
}

export interface BackupsDeps extends Omit<BackupOptions, "nowMs" | "warning" | "check"> {
  readonly plan: BackupPlan | undefined;
  readonly clock: Clock;
  readonly log: Log;
  readonly completeness: Pick<Completeness, "causesOf">;
  /** Whether the node has caught up with its peers since its start. */
  readonly hasCaughtUp: () => boolean;
}

/** Limits concurrent streams, because each one reads the whole store. */
const STREAMS_MAX = 2;

/** The retry delay after a failure, unless the backup interval is shorter. */
const RETRY_MS = 10 * 60_000;

/** The same after a partition or etcd was unavailable, which passes by itself. */
const RETRY_SOON_MS = 10_000;

/** A name that is only this far ahead comes from an ordinary correction of the clock. */
const CLOCK_ERROR_MS = 60_000;

const BEHIND = "this node had not caught up with its peers since its start, so it may have lacked their writes";

/** After the reason of a failure, the connection stays for this long, so that `concord backup` can still read it. */
const BREAK_AFTER_MS = 500;

export function createBackups({ plan, clock, log, ...options }: BackupsDeps): Backups {
  const { completeness } = options;
  let streams = 0;
  const scheduled = plan === undefined ? undefined : createScheduledBackups({ plan, clock, log, ...options });
  const check = (): void => refuseFor(completeness.causesOf("backup", "refused"));
  const explain = (error: unknown): ConcordError => {
    log.write("warn", `backup failed: ${reasonOf(error)}`);
    return new ConcordError("unavailable", reasonOf(error), { cause: error });
  };
  return {
    async stream() {
      check();
      if (streams >= STREAMS_MAX) throw new ConcordError("overloaded", `${STREAMS_MAX} backups are being taken already; try again`);
      streams++;
      const [warning] = completeness.causesOf("backup", "warns");
      const pieces = backupOf({ ...options, nowMs: clock.now().wallMs, warning, check });
      return { body: await streamOf(pieces, explain, () => streams--), isPartial: completeness.causesOf("listings", "marked").length > 0 };
    },
    view: () => scheduled?.view(),
    onTick: () => scheduled?.onTick(),
  };
}

function refuseFor([why]: readonly string[]): void {
  if (why !== undefined) throw new ConcordError("unavailable", `no backup now, because ${why}. Try again, or ask another node`);
}

/** Rejects unless the first rows can be read, so that the status says so. A later failure sends its reason, and then fails the stream. */
async function streamOf(pieces: AsyncGenerator<Buffer, void>, explain: (error: unknown) => Error, onEnd: () => void) {
  let isOpen = true;
  const end = (): void => {
    if (isOpen) onEnd();
    isOpen = false;
  };
  const next = (): Promise<Buffer | void> =>
    pieces.next().then(
      ({ value }) => value ?? end(),
      (error: unknown) => {
        end();
        throw explain(error);
      },
    );
  const first = [await next(), await next()];
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const piece = await Promise.resolve(first.shift() ?? next()).catch(async (error: Error) => {
      controller.enqueue(new PieceWriter().failed(error.message));
      await sleep(BREAK_AFTER_MS);
      throw error;
    });
    if (piece === undefined) controller.close();
    else controller.enqueue(piece);
  };
  const cancel = async (): Promise<void> => {
    end();
    await pieces.return();
  };
  return new ReadableStream<Uint8Array>({ pull, cancel }, { highWaterMark: 0 });
}

function createScheduledBackups({ plan, clock, log, ...options }: BackupsDeps & { readonly plan: BackupPlan }): Omit<Backups, "stream"> {
  const { folder, everyMs, keep } = plan;
  const names = backupNames(options.name);
  const incomplete = (): string[] => options.completeness.causesOf("schedule", "waits");
  /** A node that was away has an overdue backup, and outdated data. Its peers may never return, so the wait for them is limited. */
  const patientUntilMs = clock.now().monotonicMs + Math.min(everyMs, RETRY_MS);
  const obstacles = (): string[] => {
    const causes = incomplete();
    if (causes.length > 0 || options.hasCaughtUp() || clock.now().monotonicMs >= patientUntilMs) return causes;
    return ["this node has not caught up with its peers since its start"];
  };
  let last: BackupsView["last"];
  let failed: BackupsView["failed"];
  let running = false;
  let lostKeys = 0;
  /** Monotonic time. Undefined until the folder has been read. */
  let dueMs: number | undefined;

  let newestMs: number | undefined;
  let future: readonly string[] = [];

  /** Oldest first. It leaves out those that a wrong clock has dated in the future, or they would outlast every new backup. */
  const listPast = async (): Promise<string[]> => {
    const all = await listBackups(folder, names);
    const untilMs = clock.now().wallMs + CLOCK_ERROR_MS;
    const past = all.filter((name) => names.timeOf(name)! <= untilMs);
    future = all.slice(past.length);
    newestMs = names.timeOf(past.at(-1) ?? "");
    return past;
  };

  const findDue = async (): Promise<void> => {
    await listPast();
    const { wallMs, monotonicMs } = clock.now();
    dueMs = monotonicMs + Math.max(0, everyMs - (wallMs - (newestMs ?? -Infinity)));
  };

  /** Only one backup runs at a time, so any existing draft was left by a killed process. */
  const removeDrafts = async (): Promise<void> => {
    for (const name of await readdir(folder))
      if (names.timeOf(nameOfDraft(name) ?? "") !== undefined) await rm(join(folder, name), { force: true });
  };

  const make = async (): Promise<void> => {
    const { wallMs: nowMs, monotonicMs } = clock.now();
    const file = join(folder, names.nameAt(nowMs));
    const dueSinceMs = dueMs;
    dueMs = monotonicMs + everyMs;
    let causes: readonly string[] = [];
    const check = (): void => {
      causes = incomplete();
      refuseFor(causes);
    };
    try {
      await makeFolders(folder).catch((error: unknown) => Promise.reject(fileError(folder, error)));
      await removeDrafts();
      const writer = new PieceWriter();
      const warning = options.hasCaughtUp() ? undefined : BEHIND;
      const bytes = await writeWholeFile(file, backupOf({ ...options, nowMs, warning, check }, writer));
      if (warning !== undefined) log.write("warn", `the backup ${file} may be outdated: ${warning}`);
      last = { file, bytes, atMs: nowMs, tookMs: Math.round(clock.now().monotonicMs - monotonicMs) };
      failed = undefined;
      lostKeys = writer.lostKeys.count;
      // An older backup may have the only copy of a lost key.
      const old = (await listPast()).slice(0, -keep).filter((name) => name !== names.nameAt(nowMs));
      for (const name of lostKeys > 0 ? [] : old) await rm(join(folder, name), { force: true });
    } catch (error) {
      // The copy became incomplete meanwhile, as a new voter's does when the history begins. The schedule waits for that as usual.
      if (causes.length > 0) dueMs = dueSinceMs;
      if (causes.length > 0 || options.stopping.aborted) return;
      const passes = error instanceof ConcordError && error.code === "unavailable";
      dueMs = monotonicMs + Math.min(everyMs, passes ? RETRY_SOON_MS : RETRY_MS);
      const why = reasonOf(error);
      if (!passes || why !== failed?.why) log.write("warn", `backup failed: ${why}`);
      failed = { atMs: nowMs, why };
    }
  };

  const waitingNow = (): BackupsView["waiting"] => {
    const forMs = Math.round(clock.now().monotonicMs - (dueMs ?? Infinity));
    if (forMs < 0) return undefined;
    const why = running ? "the previous backup is still running" : obstacles()[0];
    return why === undefined ? undefined : { forMs, why };
  };

  return {
    view() {
      const waiting = waitingNow();
      const problems = { ...(failed && { failed }), ...(waiting && { waiting }), ...(lostKeys > 0 && { lostKeys }) };
      const files = { ...(newestMs !== undefined && { newestMs }), ...(future.length > 0 && { future }) };
      return { folder, everyMs, keep, running, ...(last && { last }), ...files, ...problems };
    },
    onTick() {
      // The report ends when the operator has moved them away.
      if (future.length > 0 && !running) void listPast();
      if (running || options.stopping.aborted || (dueMs !== undefined && clock.now().monotonicMs < dueMs)) return;
      if (dueMs !== undefined && obstacles().length > 0) return;
      running = true;
      void (dueMs === undefined ? findDue() : make()).finally(() => (running = false));
    },
  };
}

/** What an operator must know about the scheduled backups. A short wait, as after the start of a new node, is no problem. */
export function backupProblems({ folder, everyMs, failed, waiting, lostKeys, future }: BackupsView): string[] {
  const problems = failed === undefined ? [] : [`the last backup into ${folder} has failed: ${failed.why}`];
  if (waiting !== undefined && waiting.forMs >= Math.min(everyMs, RETRY_MS))
    problems.push(`the backup into ${folder} is overdue, because ${waiting.why}`);
  if (lostKeys !== undefined)
    problems.push(`the last backup lacks keys that the disk has lost (${lostKeys}), so ${folder} keeps all older ones; see concord scrub`);
  if (future !== undefined)
    problems.push(`${folder} holds backups that are dated in the future, and are never deleted: ${future.join(", ")}. Move or delete them`);
  return problems;
}

/** Lists this node's backups, oldest first. */
async function listBackups(folder: string, { timeOf }: BackupNames): Promise<string[]> {
  const names = await readdir(folder).catch(() => []);
  return names.filter((name) => timeOf(name) !== undefined).sort();
}

export interface BackupNames {
  readonly nameAt: (ms: number) => string;
  /** Undefined if the file is not a backup of this node. */
  readonly timeOf: (file: string) => number | undefined;
}

/** Names such as `node1-2026-12-22T03-00-00Z.backup`. They use UTC, so they sort chronologically. */
export function backupNames(node: string): BackupNames {
  const prefix = `${node.replace(/[^\p{L}\p{N}._-]/gu, "-")}-`;
  return {
    nameAt: (ms) => `${prefix}${new Date(ms).toISOString().slice(0, 19).replaceAll(":", "-")}Z.backup`,
    timeOf(file) {
      const [, day, hour, minute, second] = /^(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)Z\.backup$/.exec(file.slice(prefix.length)) ?? [];
      const ms = file.startsWith(prefix) ? Date.parse(`${day}T${hour}:${minute}:${second}Z`) : NaN;
      return Number.isNaN(ms) ? undefined : ms;
    },
  };
}

/** Explains a failure to a client, which cannot see the log. */
function reasonOf(error: unknown): string {
  if (error instanceof DamagedRecordError)
    return `${error.message}; the node is scrubbing its data now: try again when concord scrub reports no lost keys`;
  return error instanceof Error ? error.message : String(error);
}

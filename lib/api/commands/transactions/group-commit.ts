/**
 * Group commit for commands that read before they write, such as HSET and LPOP.
 *
 * One at a time, such commands on one key would each wait for a sync. Instead, the commands that a client has pipelined, and those of all
 * clients that wait for the same keys, run in order on one draft and are committed as one write.
 */
import { ConcordError } from "../../../core/errors.ts";
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import type { Body, Groups, Store } from "../command.ts";
import { CommandError, sizeOfReply, type Reply } from "../reply.ts";
import { createPacer, nextTurn } from "../turns.ts";
import { runAtomically } from "./atomic.ts";

interface Job {
  readonly store: Store;
  readonly body: Body;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
}

interface Group {
  readonly keys: Map<string, Buffer>;
  readonly jobs: Job[];
}

/** Bounds how long the first command of a group waits for its reply. */
const JOBS_MAX = 256;

export function createGroups(): Groups {
  /** For each key, the last group that waits for it and has not started. */
  const waiting = new Map<string, Group>();

  const submit = (group: Group): void => {
    const names = [...group.keys.keys()];
    const earlier = waiting.get(names[0]!);
    if (earlier !== undefined && earlier.jobs.length < JOBS_MAX && names.every((name) => waiting.get(name) === earlier))
      return void earlier.jobs.push(...group.jobs);
    for (const name of names) waiting.set(name, group);
    void commit(group, () => {
      for (const name of names) if (waiting.get(name) === group) waiting.delete(name);
    });
  };

  const forClient = (): Groups => {
    let open: Group | undefined;
    const begin = (): Group => {
      const group: Group = { keys: new Map(), jobs: [] };
      queueMicrotask(() => {
        if (open === group) open = undefined;
        submit(group);
      });
      return group;
    };
    return {
      forClient,
      get isOpen() {
        return open !== undefined && open.jobs.length < JOBS_MAX;
      },
      run: (store, keys, body) =>
        new Promise((resolve, reject) => {
          if (open === undefined || open.jobs.length >= JOBS_MAX) open = begin();
          for (const key of keys) open.keys.set(key.toString("latin1"), key);
          open.jobs.push({ store, body, resolve, reject });
        }),
    };
  };

  return forClient();
}

/** Settles every job. After `close`, no job may join the group. */
async function commit({ keys, jobs }: Group, close?: () => void): Promise<void> {
  const runAll = async (draft: Store): Promise<Reply> => {
    close?.();
    const replies: Reply[] = [];
    const [budget, pace] = [new ReplyBudget(), createPacer()];
    for (const { body } of jobs) {
      replies.push(await runOne(body, draft).finally(pace));
      budget.spend(0, sizeOfReply(replies.at(-1)!));
    }
    return replies;
  };
  try {
    const replies = (await runAtomically(jobs[0]!.store, runAll, [...keys.values()])) as readonly Reply[];
    jobs.forEach(({ resolve, reject }, i) => (replies[i] instanceof Error ? reject(replies[i]) : resolve(replies[i]!)));
  } catch (error) {
    close?.();
    // One refused write fails the whole group, so its commands are repeated singly. After any other error the group may have been stored.
    const isRefused = error instanceof ConcordError && (error.code === "invalid" || error.code === "too-large");
    if (isRefused && jobs.length > 1) for (const job of jobs) await nextTurn().then(() => commit({ keys, jobs: [job] }));
    else for (const { reject } of jobs) reject(error);
  }
}

/** An error of the store may come after a part of the command's writes, so it discards the draft. */
async function runOne(body: Body, draft: Store): Promise<Reply> {
  try {
    return await body(draft);
  } catch (error) {
    if (error instanceof CommandError) return error;
    throw error;
  }
}

/** Loads BullMQ, which is installed only for the checks and the benchmark, and declares the parts of it that they use. */
import type { EventEmitter } from "node:events";
import { load } from "../section.ts";

/** Both major versions, under names of their own. Version 6 leaves the choice of a client to its user. */
export const PACKAGES = { bullmq5: "npm:bullmq@^5.81.6", bullmq6: "npm:bullmq@^6.9.0", ioredis: "^5.11.1" } as const;

export const VERSIONS = [5, 6] as const;
export type Version = (typeof VERSIONS)[number];

export interface Data {
  readonly n: number;
}

export interface Job {
  readonly id: string;
  readonly name: string;
  readonly data: Data;
  readonly timestamp: number;
  readonly processedOn: number;
  readonly attemptsMade: number;
  readonly failedReason: string;
  getState(): Promise<string>;
  getChildrenValues(): Promise<Readonly<Record<string, number>>>;
  updateProgress(progress: number): Promise<void>;
  log(line: string): Promise<number>;
  waitUntilFinished(events: Closable): Promise<unknown>;
}

export interface Closable extends EventEmitter {
  waitUntilReady(): Promise<unknown>;
  close(force?: boolean): Promise<void>;
}

export interface Queue extends Closable {
  readonly name: string;
  add(name: string, data: Data, options?: object): Promise<Job>;
  addBulk(jobs: readonly { readonly name: string; readonly data: Data; readonly opts?: object }[]): Promise<Job[]>;
  getJob(id: string): Promise<Job | undefined>;
  getJobLogs(id: string): Promise<{ readonly logs: readonly string[] }>;
  getJobCountByTypes(...types: readonly string[]): Promise<number>;
  getWorkersCount(): Promise<number>;
  upsertJobScheduler(id: string, repeat: object, template: object): Promise<Job>;
  getJobSchedulers(): Promise<readonly { readonly key: string }[]>;
  removeJobScheduler(id: string): Promise<boolean>;
  pause(): Promise<void>;
  resume(): Promise<void>;
  clean(graceMs: number, limit: number, type: string): Promise<readonly string[]>;
  obliterate(options?: object): Promise<void>;
}

export interface Worker extends Closable {
  /** Only for a worker without a processor. */
  getNextJob(token: string): Promise<Job | undefined>;
}

export interface FlowProducer extends Closable {
  add(flow: object): Promise<{ readonly job: Job }>;
}

export type Processor = (job: Job) => Promise<unknown>;

export interface BullMq {
  readonly Queue: new (name: string, options: object) => Queue;
  readonly Worker: new (name: string, processor: Processor | null, options: object) => Worker;
  readonly QueueEvents: new (name: string, options: object) => Closable;
  readonly FlowProducer: new (options: object) => FlowProducer;
}

export function loadBullMq(version: Version): Promise<BullMq> {
  return load<BullMq>(`bullmq${version}`);
}

/**
 * The application of the story. It pushes numbered jobs, pops them and increments a counter, with the program of from-redis.md. It also
 * has a producer and workers at each node, which stay with that node.
 */
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { Redis, type RedisOptions } from "ioredis";
import { Account } from "../../interop/failover/account.ts";
import { ROOT } from "../../support/launch.ts";
import { waitFor } from "../../support/wait.ts";
import { exampleIn } from "./guide.ts";
import type { Host } from "./hosts.ts";

export const WORKERS_PER_NODE = 10;

/** One through the Sentinels, and one at each node. Each has one push at a time. */
export const PRODUCERS = 4;

const QUEUE = "numbered";
const PAUSE_MS = 50;

/** What has happened since the previous report. */
export interface Report {
  readonly jobs: number;
  readonly lost: readonly number[];
  readonly doubled: readonly number[];
  /** The counter's growth, less the acknowledged increments. */
  readonly surplus: number;
  /** Of the commands of the guide's client. */
  readonly errors: readonly string[];
}

interface Program {
  readonly redis: Redis;
  readonly secrets: Omit<RedisOptions, "replyMapping">;
}

/** Each call runs the page's program once more. */
function programAt(desk: Host): () => Promise<Program> {
  const folder = join(desk.folder, "application");
  mkdirSync(folder);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  const file = join(folder, "main.mjs");
  writeFileSync(file, `${exampleIn("from-redis", "new Redis(").text}\nexport { redis, secrets };\n`);
  let runs = 0;
  return () => import(`${pathToFileURL(file).href}?${runs++}`) as Promise<Program>;
}

export class Application {
  /** The guide's client. */
  readonly redis: Redis;
  readonly #account = new Account("the application");
  /** For each worker: the number of times that it has found the queue empty. */
  readonly #emptyPops: number[] = [];
  #nextJob = 0;
  #increments = 0;
  #writing = 0;
  #isPaused = false;
  #reported = { jobs: 0, lost: 0, doubled: 0, surplus: 0 };

  static async start(desk: Host, names: readonly string[]): Promise<Application> {
    process.chdir(desk.folder);
    process.env["REDISCLI_AUTH"] = (await desk.run("printenv REDISCLI_AUTH")).trim();
    const run = programAt(desk);
    const { redis, secrets } = await run();
    const application = new Application(redis);
    const { note } = application.#account;
    application.#produce(redis, note);
    application.#count();
    application.#work((await run()).redis, note);
    // These clients get errors while their node stops, as the guide says.
    const ignore = (): void => undefined;
    const openAt = (name: string) => new Redis(8001, `${name}.example.org`, { ...secrets, maxRetriesPerRequest: null }).on("error", ignore);
    for (const name of names) {
      application.#produce(openAt(name), ignore);
      for (let worker = 0; worker < WORKERS_PER_NODE; worker++) application.#work(openAt(name), ignore);
    }
    return application;
  }

  private constructor(redis: Redis) {
    this.redis = redis;
  }

  async moreJobs(): Promise<void> {
    const goal = this.#account.acknowledged.length + 50;
    await this.#until("more jobs", () => this.#account.acknowledged.length >= goal);
  }

  /** Runs `step` while nothing is written, and every job has left the queue and reached its worker. */
  async whileIdle<T>(step: () => Promise<T>): Promise<T> {
    this.#isPaused = true;
    await this.#until("the last writes", () => this.#writing === 0);
    // The first of the two pops may have ended before the last push.
    const goals = this.#emptyPops.map((count) => count + 2);
    await this.#until("every worker to find no job", () => this.#emptyPops.every((count, at) => count >= goals[at]!));
    return step().finally(() => (this.#isPaused = false));
  }

  /** Call while idle. */
  async report(): Promise<Report> {
    const { acknowledged, lost, doubled, lines } = this.#account;
    const surplus = Number(await this.redis.get("counter")) - this.#increments;
    const before = this.#reported;
    this.#reported = { jobs: acknowledged.length, lost: lost.length, doubled: doubled.length, surplus };
    const jobs = { jobs: acknowledged.length - before.jobs, lost: lost.slice(before.lost), doubled: doubled.slice(before.doubled) };
    return { ...jobs, surplus: surplus - before.surplus, errors: lines.splice(0) };
  }

  /** The cluster has returned to a state with this counter. */
  rewind(counter: number): void {
    this.#increments = counter - this.#reported.surplus;
  }

  #until(what: string, condition: () => boolean): Promise<unknown> {
    return waitFor(what, condition, { nodes: [{ name: "the application", port: 0, lines: this.#account.lines }] });
  }

  #produce(client: Redis, onError: (error: unknown) => void): void {
    void this.#keepWriting(onError, async () => {
      const job = this.#nextJob++;
      await client.lpush(QUEUE, job);
      this.#account.acknowledged.push(job);
    });
  }

  #count(): void {
    void this.#keepWriting(this.#account.note, async () => {
      await this.redis.incr("counter");
      this.#increments++;
    });
  }

  async #keepWriting(onError: (error: unknown) => void, write: () => Promise<void>): Promise<never> {
    for (;;) {
      await sleep(PAUSE_MS * Math.random());
      if (this.#isPaused) continue;
      this.#writing++;
      await write().catch(onError);
      this.#writing--;
    }
  }

  #work(client: Redis, onError: (error: unknown) => void): void {
    const worker = this.#emptyPops.push(0) - 1;
    const pop = async (): Promise<void> => {
      const reply = await client.brpop(QUEUE, 1);
      if (reply === null) this.#emptyPops[worker]!++;
      else this.#account.received.push(Number(reply[1]));
    };
    void (async () => {
      for (;;) await pop().catch((error: unknown) => sleep(PAUSE_MS, onError(error)));
    })();
  }
}

/** Nodes that run Redis commands in virtual time. They are apart, except while a test lets some of them meet. */
import assert from "node:assert/strict";
import { COMMANDS } from "../../../lib/api/commands/commands.ts";
import { Status } from "../../../lib/api/commands/reply.ts";
import { createCommandRunner, type CommandRunner } from "../../../lib/api/commands/runner.ts";
import { runAtomically } from "../../../lib/api/commands/transactions/atomic.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, policiesOf, type DrivenNode } from "../../support/driven-nodes.ts";
import { createMemoryNetwork } from "../../support/memory-network.ts";

export const FORMS = ["alone", "MULTI", "Lua"] as const;

export type Form = (typeof FORMS)[number];

/** Runs the commands in ARGV, and returns their replies. A table would end at the first nil. */
export const SCRIPT = `local replies = {}
for at, line in ipairs(ARGV) do
  local words = {}
  for word in string.gmatch(line, "%S+") do table.insert(words, word) end
  replies[at] = redis.call(unpack(words))
end
return replies`;

const MEETING_TICKS_MAX = 60;

export class Sites {
  readonly clock = createClock();
  readonly nodes: DrivenNode[] = [];
  readonly #network = createMemoryNetwork();
  readonly #runners: CommandRunner[] = [];
  #reachable: readonly number[] = [];

  /** `merge`: rules in the syntax of `--merge`. */
  static async create(count: number, merge: readonly string[] = []): Promise<Sites> {
    const sites = new Sites();
    const { clock } = sites;
    const peers = Array.from({ length: count }, (_, at) => `n${at}`);
    for (const name of peers) {
      const node = await createDrivenNode(name, { peers, clock, merge, network: sites.#network });
      sites.nodes.push(node);
      const nowMs = (): number => clock.now().wallMs;
      sites.#runners.push(createCommandRunner({ kv: node.kv, policies: policiesOf(merge), nowMs, toPeers: () => undefined }));
    }
    await sites.together(35_000);
    return sites;
  }

  store(at: number): Store {
    return this.nodes[at]!.node.replica.store;
  }

  /** Runs commands that are separated by "; ". Resolves with their replies, in which text is a string. */
  async run(at: number, lines: string, form: Form = "alone"): Promise<unknown[]> {
    this.clock.advance(1);
    const runner = this.#runners[at]!;
    const commands = lines.split("; ").map((line) => line.split(" ") as [string, ...string[]]);
    if (form === "Lua") return plain(await runner.run("EVAL", [SCRIPT, "0", ...lines.split("; ")], THIS_PROCESS)) as unknown[];
    const replies: unknown[] = [];
    if (form === "alone") for (const [name, ...words] of commands) replies.push(await runner.run(name, words, THIS_PROCESS));
    else
      await runAtomically(runner.store, async (draft) => {
        replies.length = 0;
        for (const [name, ...words] of commands)
          replies.push(
            await COMMANDS.get(name)!.run(
              draft,
              words.map((word) => Buffer.from(word)),
            ),
          );
        return null;
      });
    return replies.map(plain);
  }

  /** The reply to one command, which must be the same at every node. */
  async agreed(line: string): Promise<unknown> {
    const replies = await Promise.all(this.nodes.map(async (_, at) => (await this.run(at, line))[0]));
    for (const reply of replies) assert.deepEqual(reply, replies[0], `the nodes differ in ${line}`);
    return replies[0];
  }

  /** These nodes, or all, exchange what they have. That takes a few seconds. */
  async meet(...some: number[]): Promise<void> {
    const met = some.length === 0 ? [...this.nodes.keys()] : some;
    const summaries = () => new Set(met.map((at) => JSON.stringify(this.store(at).summary())));
    await this.#connected(met, async () => {
      for (let ticks = 0; summaries().size > 1; ticks++) {
        assert.ok(ticks < MEETING_TICKS_MAX, "the nodes do not converge");
        await this.#tick();
      }
    });
  }

  /** These nodes, or all, reach each other for so long. */
  together(ms: number, ...some: number[]): Promise<void> {
    return this.#connected(some.length === 0 ? [...this.nodes.keys()] : some, () => this.apart(ms));
  }

  async apart(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 1_000) await this.#tick(Math.min(left, 1_000));
  }

  async #connected(some: readonly number[], work: () => Promise<void>): Promise<void> {
    for (const at of some) this.#network.attach(`n${at}`, this.nodes[at]!.node);
    this.#reachable = some;
    await work();
    this.#reachable = [];
    for (const at of this.nodes.keys()) this.#network.detach(`n${at}`);
  }

  /** A node that is not attached could still send, so during a meeting only those who meet run. */
  async #tick(ms = 1_000): Promise<void> {
    this.clock.advance(ms);
    for (const [at, { node, kv }] of this.nodes.entries()) {
      if (this.#reachable.length > 0 && !this.#reachable.includes(at)) continue;
      node.tick();
      kv.onTick();
    }
    for (let turns = 0; turns < 5; turns++) await flushMicrotasks();
  }
}

function plain(reply: unknown): unknown {
  if (Array.isArray(reply) || reply instanceof Set || reply instanceof Map) return [...reply].map(plain);
  if (reply instanceof Status) return reply.text;
  return reply instanceof Uint8Array ? Buffer.from(reply).toString() : reply;
}

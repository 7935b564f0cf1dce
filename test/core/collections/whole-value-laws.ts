/** Laws for a hash that some nodes write as a whole value, as earlier releases did, and others member by member. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CommandNodes } from "./command-nodes.ts";
import { anySchedule, NODES, type Step } from "./schedules.ts";

type Action = "whole" | "members" | "delete" | "expire";

interface Done {
  readonly action: Action;
  /** The name of the field that it writes. */
  readonly field: string;
  readonly seen: ReadonlySet<Done>;
}

const TTL_MS = 5_000;

class History {
  readonly done: Done[] = [];
  readonly #nodes: CommandNodes;
  readonly #known = Array.from({ length: NODES }, () => new Set<Done>());

  constructor(nodes: CommandNodes) {
    this.#nodes = nodes;
  }

  async play(steps: readonly Step<Action>[]): Promise<void> {
    for (const step of steps) await ("from" in step ? this.#send(step.from, step.at) : this.#run(step.at, step.action));
  }

  async #send(from: number, to: number): Promise<void> {
    await this.#nodes.send(from, to);
    for (const done of this.#known[from]!) this.#known[to]!.add(done);
  }

  async #run(at: number, action: Action): Promise<void> {
    const field = `f${this.done.length}`;
    this.#nodes.setStoring(at, action === "whole" ? "whole" : "members");
    const line = action === "delete" ? "DEL k" : action === "expire" ? `PEXPIRE k ${TTL_MS}` : `HSET k ${field} v`;
    if ((await this.#nodes.run(at, line)) === 0) return;
    this.done.push({ action, field, seen: new Set(this.#known[at]) });
    this.#known[at]!.add(this.done.at(-1)!);
  }
}

async function fieldsShown(nodes: CommandNodes): Promise<string[]> {
  await nodes.converge();
  const [first, ...others] = nodes.texts().map((text) => Object.keys(JSON.parse(text ?? "{}") as object).sort());
  for (const fields of others) assert.deepEqual(fields, first);
  return first!;
}

/** Each node may begin with a value of its own. */
const anyStart = fc.subarray([0, 1, 2], { minLength: 1 }).map((some) => some.map((at): Step<Action> => ({ at, action: "whole" })));

export const LATE_FIELD_LAW = fc.asyncProperty(
  anyStart,
  anySchedule(fc.constantFrom<Action>("whole", "members", "expire", "expire")),
  anySchedule(fc.constantFrom<Action>("whole", "members")),
  async (start, before, after) => {
    const nodes = await CommandNodes.create(NODES);
    const history = new History(nodes);
    await history.play([...start, ...before]);
    await nodes.wait(2 * TTL_MS);
    const early = history.done.length;
    await history.play(after);
    const shown = await fieldsShown(nodes);
    const missing = history.done.slice(early).filter(({ field }) => !shown.includes(field));
    assert.deepEqual(missing, []);
    // Removing what has expired must not change what the key shows.
    await nodes.wait(8_000_000);
    assert.deepEqual(await fieldsShown(nodes), shown);
  },
);

export const DELETED_FIELD_LAW = fc.asyncProperty(
  anyStart,
  anySchedule(fc.constantFrom<Action>("whole", "delete", "expire")),
  async (start, steps) => {
    const nodes = await CommandNodes.create(NODES);
    const history = new History(nodes);
    await history.play([...start, { at: 1, from: start[0]!.at }, ...steps]);
    const writes = history.done.filter(({ action }) => action === "whole");
    // A whole value repeats the fields that its writer has seen, so a write that is concurrent with the deletion keeps them.
    const hasDeleted = (deletion: Done, write: Done): boolean =>
      deletion.seen.has(write) && writes.every((later) => !later.seen.has(write) || deletion.seen.has(later) || later.seen.has(deletion));
    const deleted = writes.filter((write) => history.done.some((done) => done.action === "delete" && hasDeleted(done, write)));
    const shown = await fieldsShown(nodes);
    const returned = deleted.filter(({ field }) => shown.includes(field));
    assert.deepEqual(returned, []);
  },
);

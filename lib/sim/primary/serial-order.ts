/**
 * Checks from the replies alone that they fit one serial order of whole transactions. Only the loss of a majority begins a new order.
 *
 * Each transaction changes some cells and puts its own number into the head, on condition that the head is as it has read it. So the
 * transactions form a tree, and the head names the state that a reply must show.
 *
 *   mixed-state      the cells are as the transactions up to the head have left them
 *   forked-history   all replies lie on one path of the tree
 *   stale-state      none lies before a reply that was given when its request began
 */
import type { World } from "../world/world.ts";

export const HEAD = "serial/head";
export const CELLS = ["serial/a", "serial/b", "serial/c", "serial/d", "serial/e"];

type Cells = readonly (string | undefined)[];

interface State {
  readonly head: string | undefined;
  readonly cells: Cells;
  readonly parent: State | undefined;
  readonly depth: number;
}

export class SerialOrder {
  readonly #world: Pick<World, "fail">;
  /** The latest state that a reply has shown. */
  #latest: State = { head: undefined, cells: CELLS.map(() => undefined), parent: undefined, depth: 0 };
  readonly #byHead = new Map([[this.#latest.head, this.#latest]]);

  constructor(world: Pick<World, "fail">) {
    this.#world = world;
  }

  /** Returns the check of the reply. */
  beginRead(head: string | undefined, cells: Cells): () => void {
    const state = this.#byHead.get(head)!;
    const least = this.#latest;
    return () => {
      if (cells.join() !== state.cells.join())
        this.#world.fail("mixed-state", `a reply shows [${cells.join()}], but transaction ${head} left [${state.cells.join()}]`);
      if (state.depth < least.depth) this.#world.fail("stale-state", `a reply shows transaction ${head}, and an earlier one ${least.head}`);
      this.#show(state);
    };
  }

  /** `after`: the head that it has read. `changes`: by cell, with undefined for a deletion. Returns the check of the reply. */
  beginWrite(head: string, after: string | undefined, changes: ReadonlyMap<string, string | undefined>): () => void {
    const parent = this.#byHead.get(after)!;
    const cells = CELLS.map((cell, at) => (changes.has(cell) ? changes.get(cell) : parent.cells[at]));
    const state = { head, cells, parent, depth: parent.depth + 1 };
    this.#byHead.set(head, state);
    return () => this.#show(state);
  }

  /** A merge has mixed several transactions. All later ones build on its result. */
  continueFrom(head: string | undefined, cells: Cells): void {
    this.#latest = { head, cells, parent: this.#latest, depth: this.#latest.depth + 1 };
    this.#byHead.set(head, this.#latest);
  }

  #show(state: State): void {
    const [earlier, later] = state.depth < this.#latest.depth ? [state, this.#latest] : [this.#latest, state];
    let ancestor = later;
    while (ancestor.depth > earlier.depth) ancestor = ancestor.parent!;
    if (ancestor !== earlier) this.#world.fail("forked-history", `transactions ${earlier.head} and ${later.head} have not seen each other`);
    this.#latest = later;
  }
}

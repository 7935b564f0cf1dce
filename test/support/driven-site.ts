/** Driven nodes that start, stop and move on one network, with one manual clock. */
import { dialledAt } from "../../lib/core/peer-routes.ts";
import type { Remembered } from "../../lib/core/wire/member-gossip.ts";
import { createClock } from "./deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode, type DrivenNodeOptions } from "./driven-nodes.ts";
import { createMemoryNetwork } from "./memory-network.ts";

/** What a node keeps across a restart. */
export type Folder = Pick<DrivenNodeOptions, "id" | "storage"> & { readonly remembered: Remembered };

export class DrivenSite {
  /** A node's name is also its address. These addresses lead to a node of another name. */
  names: Record<string, string> = {};
  readonly nodes = new Map<string, DrivenNode>();
  readonly clock = createClock();
  readonly #options = new Map<string, DrivenNodeOptions>();
  readonly #network = createMemoryNetwork((to) => this.names[dialledAt(to)] ?? dialledAt(to));
  #starts = 0;

  static async of(names: string[], optionsOf: (name: string) => DrivenNodeOptions = () => ({})): Promise<DrivenSite> {
    const site = new DrivenSite();
    for (const name of names) await site.start(name, { peers: names, ...optionsOf(name) });
    await site.run(15);
    return site;
  }

  /** `ownName` seeds the node's random numbers, and so its id. */
  async start(name: string, options: DrivenNodeOptions = {}, ownName = name): Promise<DrivenNode> {
    const shared = this.#network;
    const network = { ...shared, transport: () => shared.transport(name), attach: () => undefined };
    const node = await createDrivenNode(ownName, { address: name, clock: this.clock, network, ...options });
    shared.attach(name, node.node);
    this.#options.set(name, options);
    this.nodes.set(name, node);
    return node;
  }

  /** With other random numbers than any earlier node at this address. */
  startAnew(address: string, options: DrivenNodeOptions = {}): Promise<DrivenNode> {
    return this.start(address, options, `${address}.${++this.#starts}`);
  }

  /** The new process has the name with an apostrophe. */
  async restart(name: string, options: DrivenNodeOptions = {}): Promise<void> {
    const { id, address } = this.replica(name).self;
    const { remembered } = this.kill(name);
    const next = `${name}'`;
    for (const [from, target] of Object.entries({ [name]: name, ...this.names })) if (target === name) this.names[from] = next;
    await this.start(next, { ...this.#options.get(name), id, address, remembered, ...options });
  }

  kill(name: string): Folder {
    const folder = this.folderOf(name);
    this.nodes.delete(name);
    this.#network.detach(name);
    return folder;
  }

  async stop(name: string): Promise<Folder> {
    await this.nodes.get(name)!.node.stop();
    return this.kill(name);
  }

  async run(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.clock.advance(1_000);
      for (const { node } of this.nodes.values()) node.tick();
      await flushMicrotasks();
    }
  }

  folderOf(name: string): Folder {
    const { self, members } = this.replica(name);
    return { id: self.id, remembered: members.remembered, storage: this.nodes.get(name)!.storage };
  }

  replica(name: string) {
    return this.nodes.get(name)!.node.replica;
  }

  /** The members that a node knows, such as "b up". */
  members(name: string): string[] {
    const members = this.replica(name).membership.peers();
    return members.map((member) => `${member.name} ${member.isUp ? "up" : "down"}`).sort();
  }

  all(name: string): string[] {
    return this.members(name).map((member) => member.replace(/ \w+$/, ""));
  }

  up(name: string): string[] {
    return this.members(name).flatMap((member) => /^(.*) up$/.exec(member)?.[1] ?? []);
  }

  /** Why the node has reported peers as down. */
  reasons(name: string): string[] {
    return this.nodes.get(name)!.events.flatMap((event) => (event.kind === "peer-down" ? event.why : []));
  }

  write(name: string, copies: number): Promise<unknown> {
    return this.nodes.get(name)!.kv.write([{ key: "k", value: Buffer.from("1") }], { copies });
  }
}

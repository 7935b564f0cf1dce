/**
 * The list of agreed prefixes. It lives in etcd and only grows; each node stores it and sends it with its pings.
 *
 * A node stops serving a prefix from its own store as soon as it knows of it. etcd serves the prefix only once every node has reported
 * that. In between the prefix is pending, so that no key is ever writable in both places.
 *
 * A new node cannot tell agreed keys from others until etcd or its peers have given it the list, so it serves no key before that.
 */
import { ConcordError } from "../../core/errors.ts";
import type { Log } from "../../core/ports.ts";
import { prefixEnd } from "../client/messages.ts";
import type { EtcdAccess } from "./commit.ts";
import { haveToldAll, isUnderAny, obstacleTo, parsePrefixReport } from "./prefix-rules.ts";
import type { Obstacle, PrefixReport, PrefixState, Reporter } from "./prefix-rules.ts";
import { nameAfter } from "./record.ts";

export interface PrefixDeps {
  readonly backend: EtcdAccess;
  readonly log: Log;
  /** From the flags and from the data folder. */
  readonly initial: readonly string[];
  /** The node was a member before this start, so no prefix has become active without it. */
  readonly wasMember: boolean;
  /** Resolves when the list is durable, and so are the local writes that were accepted before the call. */
  readonly save: (prefixes: readonly string[]) => Promise<void>;
  /** Whether this node's own store has a key under the prefix that `counts` accepts. */
  readonly holdsKeys: (prefix: string, counts: (key: string) => boolean) => boolean;
  /** Runs before a prefix can become active. Returns false while it is not finished. */
  readonly prepare?: (() => boolean) | undefined;
  readonly peers: () => readonly { readonly name: string; readonly isUp: boolean; readonly prefixes: unknown }[];
  /** False while more peers may be discovered, or one has neither answered nor failed. */
  readonly hasTriedAll: () => boolean;
  readonly publish: (report: PrefixReport) => void;
}

export interface PrefixView {
  readonly prefix: string;
  readonly state: "pending" | "active";
  /** What a pending prefix waits for. */
  readonly why?: string;
}

const UNCHECKED: Obstacle = { why: "etcd has not answered yet", isPassing: true };
const PREPARING: Obstacle = { why: "this node is still loading the agreed keys of a backup into etcd; try again soon", isPassing: true };

export class Prefixes {
  readonly #deps: PrefixDeps;
  #known: readonly string[];
  #isComplete: boolean;
  #saved: readonly string[] = [];
  #active: readonly string[] = [];
  #store = "";
  #published: PrefixReport | undefined;
  #obstacles = new Map<string, Obstacle>();
  #running: Promise<void> = Promise.resolve();
  #next: Promise<void> | undefined;

  constructor(deps: PrefixDeps) {
    this.#deps = deps;
    this.#known = [...new Set(deps.initial)];
    this.#isComplete = deps.wasMember;
  }

  /** Whether `known` includes every active prefix. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  get whyIncomplete(): string {
    const silent = this.#peers().filter(({ isUp, report }) => !isUp || report?.doubt === "waiting");
    const names = silent.map(({ name }) => name).join(", ") || "its peers";
    return (
      `this new node serves no keys until it has learnt which of them are agreed, and neither etcd nor ${names} has told it: ` +
      "start the missing nodes, or remove them with concord forget"
    );
  }

  /** Whether a pending prefix can become active without an operator. It uses the latest reports, because a round needs etcd. */
  get isActivating(): boolean {
    const nodes = [{ name: this.#deps.backend.writer, isUp: true, report: this.#published }, ...this.#peers()];
    const needsOperator = (prefix: string) => this.#deps.hasTriedAll() && obstacleTo(prefix, this.#store, nodes)?.isPassing === false;
    return this.#known.some((prefix) => this.isPending(prefix) && !needsOperator(prefix));
  }

  /** Call before the first ping, so that the peers never take this node for one without `--agree`. */
  async start(): Promise<void> {
    // The next round reports a failure.
    if (!this.#isComplete)
      await this.#readList()
        .then(() => this.#save())
        .catch(() => undefined);
    this.learnFromPeers();
    this.#report();
  }

  get known(): readonly string[] {
    return this.#known;
  }

  get active(): readonly string[] {
    return this.#active;
  }

  isPending(key: string): boolean {
    return !isUnderAny(this.#active, key) && isUnderAny(this.#known, key);
  }

  /** Why the key's prefix is pending. */
  obstacleOf(key: string): Obstacle {
    const prefix = this.#known.find((one) => isUnderAny([one], key)) ?? "";
    const { why, isPassing } = this.#obstacles.get(prefix) ?? UNCHECKED;
    return { why: `the agreed prefix ${JSON.stringify(prefix)} is pending, because ${why}`, isPassing };
  }

  view(): PrefixView[] {
    return this.#known.map((prefix) =>
      this.#active.includes(prefix)
        ? { prefix, state: "active" }
        : { prefix, state: "pending", why: (this.#obstacles.get(prefix) ?? UNCHECKED).why },
    );
  }

  /** Adopts the prefixes in the peers' last pings. */
  learnFromPeers(): void {
    const peers = this.#peers();
    for (const { report } of peers) this.#learn(report?.states.map(([prefix]) => prefix) ?? []);
    this.#isComplete ||= this.#deps.hasTriedAll() && haveToldAll(peers);
  }

  /** Resolves after a round that began after this call, so that `active` is then up to date. Rejects with ConcordError. */
  sync(): Promise<void> {
    this.#next ??= this.#running.then(() => {
      this.#next = undefined;
      return this.#round();
    });
    this.#running = this.#next.catch(() => undefined);
    return this.#next;
  }

  #peers(): Reporter[] {
    return this.#deps.peers().map(({ name, isUp, prefixes }) => ({ name, isUp, report: parsePrefixReport(prefixes) }));
  }

  #learn(prefixes: readonly string[]): void {
    const added = prefixes.filter((prefix) => !this.#known.includes(prefix));
    if (added.length > 0) this.#known = [...new Set([...this.#known, ...added])];
  }

  async #round(): Promise<void> {
    this.learnFromPeers();
    await this.#save();
    let listed: ReadonlySet<string>;
    try {
      listed = await this.#readList();
    } catch (error) {
      // The others can store the prefixes while etcd is starting.
      if (this.#store === "") this.#report();
      throw error;
    }
    await this.#save();
    const isPrepared = this.#deps.prepare?.() ?? true;
    const own = { name: this.#deps.backend.writer, isUp: true, report: this.#report(isPrepared) };
    const obstacles = new Map<string, Obstacle>();
    for (const prefix of this.#saved.filter((one) => !this.#active.includes(one))) {
      const obstacle = isPrepared ? obstacleTo(prefix, this.#store, [own, ...this.#peers()]) : PREPARING;
      if (obstacle === undefined || !listed.has(prefix)) await this.#write(prefix, obstacle === undefined);
      if (obstacle === undefined) this.#setActive([...this.#active, prefix]);
      else obstacles.set(prefix, obstacle);
    }
    this.#obstacles = obstacles;
  }

  async #save(): Promise<void> {
    // After a restart, a stored list counts as complete.
    if (!this.#isComplete) return;
    const known = this.#known;
    if (known.length > this.#saved.length) await this.#deps.save(known);
    this.#saved = known;
  }

  async #readList(): Promise<ReadonlySet<string>> {
    const { link, names } = this.#deps.backend;
    const { kvs } = await link.read((client, options) => client.range({ key: names.prefixes, end: prefixEnd(names.prefixes) }, options));
    const rows = kvs.map((kv) => ({ prefix: nameAfter(names.prefixes, kv)!, isActive: kv.value.toString() === "active" }));
    this.#store = `${link.clusterId} ${names.all}`;
    this.#learn(rows.map(({ prefix }) => prefix));
    this.#isComplete = true;
    this.#setActive(rows.filter(({ isActive }) => isActive).map(({ prefix }) => prefix));
    return new Set(rows.map(({ prefix }) => prefix));
  }

  #setActive(prefixes: readonly string[]): void {
    for (const prefix of prefixes)
      if (!this.#active.includes(prefix)) this.#deps.log.write("info", `keys with the prefix ${JSON.stringify(prefix)} are agreed`);
    this.#active = prefixes;
  }

  #report(isPrepared = false): PrefixReport {
    const stateOf = (prefix: string): PrefixState => {
      if (this.#active.includes(prefix)) return "active";
      return this.#deps.holdsKeys(prefix, (key) => this.isPending(key)) ? "occupied" : "clear";
    };
    // Without `store`, the report does not let the others activate a prefix.
    const [store, prefixes] = isPrepared ? [this.#store, this.#saved] : ["", this.#known];
    const report = { store, states: prefixes.map((prefix) => [prefix, stateOf(prefix)] as const), doubt: this.#doubt() };
    if (JSON.stringify(report) !== JSON.stringify(this.#published)) this.#deps.publish(report);
    this.#published = report;
    return report;
  }

  #doubt(): PrefixReport["doubt"] {
    if (this.#isComplete) return undefined;
    return this.#deps.hasTriedAll() && this.#peers().every(({ isUp }) => isUp) ? "unconfirmed" : "waiting";
  }

  /** Safe to repeat, and never turns an active prefix back. */
  async #write(prefix: string, isActive: boolean): Promise<void> {
    const { link, names } = this.#deps.backend;
    const key = names.prefixes + prefix;
    const request = { compare: isActive ? [] : [{ key, modRevision: 0 }], success: [{ put: key, value: isActive ? "active" : "pending" }] };
    await link
      .read((client, options) => client.txn(request, options))
      .catch((error: unknown) => {
        // The request that waits for this round has not been sent.
        throw error instanceof ConcordError && error.code === "unknown-outcome"
          ? new ConcordError("unavailable", "etcd did not answer")
          : error;
      });
  }
}

/**
 * The list of all members of the cluster, which the nodes keep equal among themselves.
 *
 * A row belongs to the node that it describes: of two versions of a row the higher one counts, and only that node raises it. Others may
 * say of it that it has gone for good (`forgotten`). If it has not, it will hear so, and raise its version, which overrules them. So the
 * rows can travel by any way, in any order and as often as they like.
 *
 * Whether a member is up is not on the list: each node finds that out by its own pings.
 */
import { DEFAULT_DIGEST_KEY, shortHash } from "../../core/data/digest.ts";
import { ByteWriter } from "../../core/data/bytes.ts";
import { ADDRESSES_MAX, BELONGS, MEMBERS_MAX, type Belongs, type KeptMember, type ToldMember } from "../../core/wire/member-gossip.ts";

/** What a node says of itself. */
export interface OwnRow {
  readonly id: string;
  readonly name: string;
  readonly instance: string;
  readonly address: string;
}

/** Who has gone is remembered for so long, in case somebody was away who still takes it for a member. */
const GONE_FOR_MS = 30 * 86_400_000;

const GONE_MAX = 512;

export class Roll {
  readonly #own: () => OwnRow;
  readonly #hasJoined: boolean;
  #version: number;
  #hasLeft = false;
  /** The others, by their ids. */
  readonly #rows = new Map<string, KeptMember>();
  #hash: string | undefined;
  #ids: readonly string[] | undefined;

  /** `wallMs`: a version that is higher than that of the last start, unless the clock was set back; then it is raised when others tell. */
  constructor(own: () => OwnRow, hasJoined: boolean, kept: readonly KeptMember[], wallMs: number) {
    this.#own = own;
    this.#hasJoined = hasJoined;
    this.#version = Math.max(1, Math.floor(wallMs));
    for (const row of kept) this.#rows.set(row.id, row);
  }

  /** Equal on nodes that have the same members. */
  get hash(): string {
    if (this.#hash !== undefined) return this.#hash;
    const writer = new ByteWriter(256);
    const here = this.list().filter(({ belongs }) => belongs === "here");
    for (const { id, version } of here.sort((a, b) => (a.id < b.id ? -1 : 1))) {
      writer.fixedChars(id);
      writer.varint(version);
    }
    return (this.#hash = shortHash(DEFAULT_DIGEST_KEY, writer.view()));
  }

  /** Of all that are here, this node among them, in order. */
  get ids(): readonly string[] {
    return (this.#ids ??= this.list()
      .flatMap(({ id, belongs }) => (belongs === "here" ? id : []))
      .sort());
  }

  /** Of this node's own row. */
  get version(): number {
    return this.#version;
  }

  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  /** For the next start. */
  get kept(): readonly KeptMember[] {
    return [...this.#rows.values()];
  }

  find(id: string): KeptMember | undefined {
    return this.#rows.get(id);
  }

  /** All rows, this node's own first. `routeOf`: where this node reaches the one with that id. */
  list(routeOf: (id: string) => string | undefined = () => undefined): ToldMember[] {
    const { id, name, instance, address } = this.#own();
    const belongs = this.#hasLeft ? "left" : "here";
    const ownRow: ToldMember = { id, name, instance, version: this.#version, belongs, hasJoined: this.#hasJoined, addresses: [address] };
    const others = this.kept.map(({ goneMs: _, ...row }) => {
      const route = routeOf(row.id);
      return route === undefined ? row : { ...row, addresses: joined([...row.addresses.slice(0, 1), route], row.addresses) };
    });
    return [ownRow, ...others];
  }

  /** Takes over what is newer. Returns the rows that have changed. */
  merge(list: readonly ToldMember[], wallMs: number): KeptMember[] {
    const { id: ownId } = this.#own();
    const changed: KeptMember[] = [];
    for (const told of list) {
      if (told.id === ownId) this.#hearOfSelf(told);
      else if (this.#mergeRow(told, wallMs)) changed.push(this.#rows.get(told.id)!);
    }
    if (changed.length > 0) this.#changed();
    return changed;
  }

  /** A node that tells no list of its own, because its version does not know one, is entered by those who meet it. */
  enter({ id, name, instance, address }: OwnRow, wallMs: number): boolean {
    const known = this.#rows.get(id);
    if (known?.belongs === "here") return false;
    const version = known === undefined ? 0 : known.version + 1;
    return this.merge([{ id, name, instance, version, belongs: "here", hasJoined: false, addresses: [address] }], wallMs).length > 0;
  }

  /** This member will not come back. */
  forget(id: string, how: Exclude<Belongs, "here">, wallMs: number): boolean {
    const row = this.#rows.get(id);
    return row !== undefined && this.merge([{ ...row, belongs: how }], wallMs).length > 0;
  }

  /** This node leaves the cluster. */
  leave(): void {
    this.#hasLeft = true;
    this.#version++;
    this.#changed();
  }

  /** The own id has changed. */
  renew(): void {
    this.#changed();
  }

  /** Drops the oldest of those that have gone. */
  onTick(wallMs: number): void {
    const gone = this.kept.filter(({ goneMs }) => goneMs > 0).sort((a, b) => a.goneMs - b.goneMs);
    const tooMany = gone.length - GONE_MAX;
    for (const [at, { id, goneMs }] of gone.entries()) if (at < tooMany || wallMs - goneMs > GONE_FOR_MS) this.#rows.delete(id);
  }

  #changed(): void {
    this.#hash = undefined;
    this.#ids = undefined;
  }

  /** Somebody takes this node for gone, or remembers an earlier life of it whose clock was ahead. */
  #hearOfSelf({ version, belongs, instance }: ToldMember): void {
    const isOwn = instance === this.#own().instance && belongs === "here";
    if (this.#hasLeft || version < this.#version || isOwn) return;
    this.#version = version + 1;
    this.#changed();
  }

  #mergeRow(told: ToldMember, wallMs: number): boolean {
    const known = this.#rows.get(told.id);
    const isGone = told.belongs !== "here";
    if (known === undefined && !isGone && this.#hereCount() >= MEMBERS_MAX) return false;
    const isNewer =
      known === undefined ||
      told.version > known.version ||
      (told.version === known.version && BELONGS.indexOf(told.belongs) > BELONGS.indexOf(known.belongs));
    const goneMs = isGone ? (known !== undefined && known.goneMs > 0 ? known.goneMs : Math.max(1, wallMs)) : 0;
    if (isNewer) this.#rows.set(told.id, { ...told, goneMs });
    else if (told.version === known.version) this.#rows.set(told.id, { ...known, addresses: joined(known.addresses, told.addresses) });
    return isNewer;
  }

  #hereCount(): number {
    let count = 1;
    for (const { belongs } of this.#rows.values()) if (belongs === "here") count++;
    return count;
  }
}

function joined(first: readonly string[], more: readonly string[]): readonly string[] {
  const all = new Set([...first, ...more]);
  return all.size === first.length ? first : [...all].slice(0, ADDRESSES_MAX);
}

/**
 * Which cluster a node belongs to, so that one wrong address in a list of peers does not pour the data of one cluster into another.
 *
 * A cluster has an id, which its first nodes draw when all the peers that they were told of have answered. Who comes later takes it over.
 * When two nodes meet whose clusters have no id in common, they exchange nothing, unless that is clearly meant:
 *
 *   both were given the same name (--cluster)            somebody says that they belong together
 *   each has the other on its list of peers              so does this
 *   each knows the other as a member                     a cut has parted them before there was an id
 *   one was always alone, and nothing is written there   it has nothing to pour
 *   one was always alone, at an address of the other's   a member that has lost its disk is back
 *
 * Where two clusters become one, their nodes go by the ids of both, and the others of each learn it from them with their next pings.
 */
import { formatIncarnation } from "../../core/data/dot.ts";
import { CLUSTER_IDS_MAX, type KeptCluster, type ToldCluster } from "../../core/wire/member-gossip.ts";

/** What decides besides what the other tells. */
export interface Meeting {
  /** The other one is on this node's own list of peers. */
  readonly isListed: boolean;
  /** It is on the list of members. */
  readonly isKnown: boolean;
  /** At its address there was a member of this cluster before. */
  readonly isAtKnownAddress: boolean;
  /** Nothing has ever been written here. */
  readonly isNew: boolean;
}

export class Belonging {
  readonly name: string;
  #ids: readonly string[];
  #isAlone: boolean;

  constructor(name: string, kept: KeptCluster = { ids: [], isAlone: true }) {
    this.name = name;
    this.#ids = kept.ids;
    this.#isAlone = kept.isAlone;
  }

  get kept(): KeptCluster {
    return { ids: this.#ids, isAlone: this.#isAlone };
  }

  get hasId(): boolean {
    return this.#ids.length > 0;
  }

  /** The first nodes are together: from now on others can be told apart. */
  form(id: string): void {
    this.#ids = [id];
  }

  /** A node of a version that knows nothing of this counts as one of this cluster. */
  metReleased(): void {
    this.#isAlone = false;
  }

  /** Two nodes have met. Returns false if they are of different clusters; otherwise this one takes over what there is to take over. */
  meet(theirs: ToldCluster, meeting: Meeting): boolean {
    if (!this.#belongsWith(theirs, meeting)) return false;
    // Who was alone brings no others along, so nobody else needs its id.
    if (this.#isAlone && !theirs.isAlone && theirs.ids.length > 0) this.#ids = theirs.ids;
    else if (!theirs.isAlone || this.#isAlone) this.#ids = union(this.#ids, theirs.ids);
    // Who has no id yet may be about to take over another one than this node's.
    if (theirs.ids.length > 0) this.#isAlone = false;
    return true;
  }

  #belongsWith(theirs: ToldCluster, { isListed, isKnown, isAtKnownAddress, isNew }: Meeting): boolean {
    if (this.name !== "" && theirs.name !== "") return this.name === theirs.name;
    if (!this.hasId || theirs.ids.length === 0 || theirs.ids.some((id) => this.#ids.includes(id))) return true;
    if ((isListed && theirs.listsYou) || (isKnown && theirs.knowsYou)) return true;
    return (this.#isAlone && (isNew || theirs.knowsYourAddress)) || (theirs.isAlone && (theirs.isNew || isAtKnownAddress));
  }
}

/** In order, so that all nodes keep the same ones. */
function union(a: readonly string[], b: readonly string[]): readonly string[] {
  const all = [...new Set([...a, ...b])].sort();
  return all.length === a.length ? a : all.slice(0, CLUSTER_IDS_MAX);
}

/** For people: the name, or else the first id in hexadecimal digits. */
export function clusterText({ name, ids }: Pick<ToldCluster, "name" | "ids">): string {
  const id = formatIncarnation(ids[0] ?? "");
  return name === "" ? `cluster ${id}` : `cluster ${JSON.stringify(name)}`;
}

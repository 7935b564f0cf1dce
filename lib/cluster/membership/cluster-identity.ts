/**
 * Cluster identity: which nodes may exchange data. It keeps one wrong address from merging two clusters.
 *
 * `judge` is the whole rule. The first nodes draw an id once every peer in their flags has answered, and later nodes adopt it.
 * Both nodes of a meeting apply it to the same two claims, so they reach the same verdict.
 */
import { DEFAULT_DIGEST_KEY, shortHash } from "../../core/data/digest.ts";
import { formatIncarnation } from "../../core/data/dot.ts";
import { CLUSTER_IDS_MAX, type SavedCluster, type ClusterGossip } from "../../core/wire/member-gossip.ts";

/** What a node reports about itself and about the node that it talks to. */
export type Claim = Omit<ClusterGossip, "isWaiting">;

/** `not-yet`: one of the two waits for its `--join` target, which decides its cluster. */
export type Verdict = "together" | "apart" | "not-yet";

/**
 * The first line that applies decides. Without names or a shared id, two nodes are together if one has no id yet, or if each has the other
 * in its flags or as a member. So are they if one has drawn its id alone since it started, and is empty, at a member's address, or has the
 * other as a member. A hub that crashes just after a spoke's first ping does not know that spoke.
 */
export function judge(a: Claim, b: Claim): Verdict {
  const either = (holds: (one: Claim, other: Claim) => boolean): boolean => holds(a, b) || holds(b, a);
  if (a.name !== "" && b.name !== "") return a.name === b.name ? "together" : "apart";
  if (a.ids.some((id) => b.ids.includes(id))) return "together";
  if (either((one, other) => one.isJoining && !one.listsYou && !other.isJoining)) return "not-yet";
  if (either((one) => one.ids.length === 0)) return "together";
  if ((a.listsYou && b.listsYou) || (a.knowsYou && b.knowsYou)) return "together";
  if (either((one, other) => one.isAlone && (one.isNew || one.knowsYou || other.knowsYourAddress))) return "together";
  return "apart";
}

export class ClusterIdentity {
  /** From `--cluster`; "" without it. */
  readonly name: string;
  /** The last name that the data folder ran under. It outlasts a start without `--cluster`. */
  readonly #storedName: string;
  #ids: readonly string[];
  #isAlone: boolean;

  /** `isEmpty` is true if nothing was ever written to the store. */
  constructor(name: string, saved: SavedCluster | undefined, isEmpty: boolean) {
    // Discard an id that no other node shares and that protects no data.
    const ids = saved === undefined || (saved.isAlone && isEmpty) ? [] : saved.ids;
    const isRenamed = name !== "" && saved?.name !== undefined && saved.name !== name;
    this.name = name;
    this.#storedName = name === "" ? (saved?.name ?? "") : name;
    // A new name gives up the old ids. Otherwise a renamed copy of a folder would still belong to the original's cluster.
    this.#ids = isRenamed && ids.length > 0 ? [shortHash(DEFAULT_DIGEST_KEY, new TextEncoder().encode(name))] : ids;
    // A store that restarts with data and an id is a cluster of its own, not a member that has just lost its disk.
    this.#isAlone = ids.length === 0 && saved?.isAlone !== false;
  }

  get saved(): SavedCluster {
    return { ids: this.#ids, isAlone: this.#isAlone, name: this.#storedName };
  }

  get hasId(): boolean {
    return this.#ids.length > 0;
  }

  /** Founds a new cluster with this id. */
  form(id: string): void {
    this.#ids = [id];
  }

  /** Takes over the ids of a node that was judged to be of the same cluster. Merged clusters keep the ids of both, so the other members follow. */
  adopt(theirs: Pick<Claim, "ids" | "isAlone">): void {
    // A node without an id may still adopt a different one, so meeting it changes nothing.
    if (theirs.ids.length === 0) return;
    // No other node uses the id of a node that is alone, so that id can be dropped.
    if (!this.hasId || (this.#isAlone && !theirs.isAlone)) this.#ids = theirs.ids;
    else if (this.#isAlone || !theirs.isAlone) this.#ids = union(this.#ids, theirs.ids);
    this.#isAlone = false;
  }
}

/** Sorted, so that all nodes keep the same ids when there are too many. */
function union(a: readonly string[], b: readonly string[]): readonly string[] {
  const all = [...new Set([...a, ...b])].sort();
  return all.length === a.length ? a : all.slice(0, CLUSTER_IDS_MAX);
}

/** Why two nodes exchange nothing, as a clause about the other node. */
export function reasonFor(verdict: Exclude<Verdict, "together">, ours: Claim, theirs: Claim): string {
  if (verdict === "apart") return `it belongs to ${clusterText(theirs)} and this node to ${clusterText(ours)}, so they exchange nothing`;
  return ours.isJoining ? "this node waits for its --join target first" : "it waits for its --join target first";
}

/** The name, or else the first id in hexadecimal. */
function clusterText({ name, ids }: Claim): string {
  return `cluster ${name === "" ? formatIncarnation(ids[0] ?? "") : JSON.stringify(name)}`;
}

/** The JSON object that a node publishes on its pings (cluster/replica/node-reports.ts). Each part of the node sets its own fields. */
import type { Node } from "../cluster/node/node.ts";

/** Merges the fields into the object, and sends it to the members that lack it. */
export type Publish = (fields: object) => void;

export function createBulletin(node: Pick<Node, "operate">): Publish {
  const all = {};
  return (fields) => node.operate({ type: "report", text: JSON.stringify(Object.assign(all, fields)) });
}

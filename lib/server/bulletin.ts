/** The JSON object that a node publishes on its pings (cluster/replica/node-reports.ts). Each part of the node sets its own fields. */
import type { Node } from "../cluster/node/node.ts";

/** Merges the fields into the object, and sends it to the members that lack it. */
export type Publish = (fields: object) => void;

export function createBulletin(node: Pick<Node, "operate">): Publish {
  const all = {};
  return (fields) => node.operate({ type: "report", text: JSON.stringify(Object.assign(all, fields)) });
}

/** One field of what a member has published. Undefined if the text is not valid. */
export function publishedField(report: string | undefined, name: string): unknown {
  try {
    return (JSON.parse(report ?? "{}") as Readonly<Record<string, unknown>>)[name];
  } catch {
    return undefined;
  }
}

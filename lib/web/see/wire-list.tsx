/** Lists one node's links as buttons, for stages that have no space for a button beside each link. */
import { useState } from "preact/hooks";
import { linksOf, type ClusterSnapshot } from "./cluster.ts";
import type { Action } from "./guesses.ts";

export function WireList({ cluster, onAction }: { readonly cluster: ClusterSnapshot; readonly onAction: (action: Action) => void }) {
  const [name, setName] = useState(cluster.nodes[0]!.name);
  return (
    <section class="wires" aria-label="Links">
      <label>
        Links of{" "}
        <select value={name} onChange={({ currentTarget }) => setName(currentTarget.value)}>
          {cluster.nodes.map((node) => (
            <option key={node.name}>{node.name}</option>
          ))}
        </select>
      </label>
      {linksOf(cluster, name).map(({ name: wire, between, state }) => {
        const other = between.find((end) => end !== name)!;
        const [verb, does] = state === "cut" ? (["Join", "join"] as const) : (["Cut", "cut"] as const);
        return (
          <button
            key={wire}
            type="button"
            class={state === "cut" ? "danger" : ""}
            title={`${verb} the link to ${other}`}
            onClick={() => onAction({ wires: [wire], does })}
          >
            {verb} {other.replace("node", "")}
          </button>
        );
      })}
    </section>
  );
}

/** Lists one node's links as buttons, for clusters with too many links to draw. */
import { useState } from "preact/hooks";
import type { Action } from "./guesses.ts";
import type { ClusterSnapshot } from "./story.ts";

export function WireList({
  cluster: { nodes, wires },
  onAction,
}: {
  readonly cluster: ClusterSnapshot;
  readonly onAction: (action: Action) => void;
}) {
  const [name, setName] = useState(nodes[0]!.name);
  const own = Object.entries(wires).filter(([wire]) => wire.split("-").includes(name));
  return (
    <section class="wires" aria-label="Links">
      <label>
        Links of{" "}
        <select value={name} onChange={({ currentTarget }) => setName(currentTarget.value)}>
          {nodes.map((node) => (
            <option key={node.name}>{node.name}</option>
          ))}
        </select>
      </label>
      {own.map(([wire, { cut }]) => {
        const other = wire.split("-").find((end) => end !== name);
        return (
          <button key={wire} type="button" onClick={() => onAction({ wire, does: cut ? "join" : "cut" })}>
            {cut ? "Join" : "Cut"} {other}
          </button>
        );
      })}
    </section>
  );
}

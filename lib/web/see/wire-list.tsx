/** The wires of one node as buttons, where there are too many of them to be drawn. */
import { useState } from "preact/hooks";
import type { Deed } from "./guesses.ts";
import type { SeenCluster } from "./story.ts";

export function WireList({ cluster: { nodes, wires }, onDeed }: { readonly cluster: SeenCluster; readonly onDeed: (deed: Deed) => void }) {
  const [name, setName] = useState(nodes[0]!.name);
  const own = Object.entries(wires).filter(([wire]) => wire.split("-").includes(name));
  return (
    <section class="wires" aria-label="Wires">
      <label>
        The wires of{" "}
        <select value={name} onChange={({ currentTarget }) => setName(currentTarget.value)}>
          {nodes.map((node) => (
            <option key={node.name}>{node.name}</option>
          ))}
        </select>
      </label>
      {own.map(([wire, { cut }]) => {
        const other = wire.split("-").find((end) => end !== name);
        return (
          <button key={wire} type="button" onClick={() => onDeed({ wire, does: cut ? "join" : "cut" })}>
            {cut ? "Join" : "Cut"} {other}
          </button>
        );
      })}
    </section>
  );
}

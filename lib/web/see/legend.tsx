/** Explains the marks on the stage. The colours have the same meaning in the other views. */
import { groupOf, majorityText } from "./agreed.ts";
import { isRing, type ClusterSnapshot } from "./cluster.ts";

export function Legend({ cluster }: { readonly cluster: ClusterSnapshot }) {
  const group = groupOf(cluster);
  return (
    <ul class="legend" aria-label="Legend">
      {isRing(cluster) ? (
        <li>
          <strong>Partitions:</strong>
          {["ready", "filling", "dropping"].map((look) => (
            <>
              <i class={`cell ${look}`} /> {look}
            </>
          ))}
        </li>
      ) : (
        <li>
          <strong>Same picture, same data</strong>
        </li>
      )}
      <li>
        <i class="equal" /> same data
      </li>
      <li>
        <i class="unequal" /> different data
      </li>
      <li>
        <i class="cut" /> cut link
      </li>
      <li>
        <span class="pill data">+key</span> write
      </li>
      <li>
        <span class="pill asks">seen</span> request
      </li>
      <li>
        <span class="pill lost">+key</span> lost
      </li>
      <li>
        <i class="dot" /> ping
      </li>
      <li>
        <span class="pill conflict">7 | 8</span> conflict
      </li>
      <li>
        {isRing(cluster) ? (
          <>
            <code>p7</code> partition
          </>
        ) : (
          <>
            <code>a2</code> ID of a write
          </>
        )}
      </li>
      {group?.mode === "member" && (
        <li>
          <span class="pill agreed">agreed</span> needs a majority: {majorityText(group)}
        </li>
      )}
    </ul>
  );
}

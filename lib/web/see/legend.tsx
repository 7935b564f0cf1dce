/** Explains the marks on the stage. The colours have the same meaning in the other views. */
export function Legend() {
  return (
    <ul class="legend" aria-label="Legend">
      <li>
        <strong>Same picture, same data</strong>
      </li>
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
        <code>a2</code> ID of a write
      </li>
    </ul>
  );
}

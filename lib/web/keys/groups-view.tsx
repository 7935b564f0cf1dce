/** The consumer groups of a stream, as a table. */
import type { ConsumerGroup } from "./key-state.ts";
import { cellText } from "./member-requests.ts";
import { count } from "../../client/doctor/wording.ts";

const COLUMNS: readonly (readonly [title: string, textOf: (group: ConsumerGroup) => string])[] = [
  ["Group", ({ name }) => cellText(name)],
  ["Consumers", ({ consumers }) => count(consumers)],
  ["Pending", ({ pending }) => count(pending)],
  ["Not delivered", ({ lag }) => (lag === null ? "unknown" : count(lag))],
  ["Last delivered", ({ lastDeliveredId }) => lastDeliveredId],
];

export function GroupsView({ groups = [] }: { readonly groups: readonly ConsumerGroup[] | undefined }) {
  if (groups.length === 0) return null;
  return (
    <div class="members" role="group" aria-label="Consumer groups" tabIndex={0}>
      <table>
        <thead>
          <tr>
            {COLUMNS.map(([title]) => (
              <th key={title}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {groups.map((group) => (
            <tr key={group.name}>
              {COLUMNS.map(([title, textOf]) => (
                <td key={title} class="mono" data-name={title}>
                  {textOf(group)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

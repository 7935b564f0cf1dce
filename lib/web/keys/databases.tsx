/** The selector of the Redis database, with the number of keys in each. */
import { useEffect, useMemo, useState } from "preact/hooks";
import { hrefOf } from "../hooks.tsx";
import { jsonOf, type ApiClient } from "../request.ts";
import { createThrottle } from "./throttle.ts";
import { count, plural } from "../../client/doctor/wording.ts";

const DATABASES = Array.from({ length: 16 }, (_, db) => db);

/** The response to GET /v1/count?db=all. */
export interface KeyCounts {
  readonly count: number;
  readonly databases: Readonly<Record<number, number>>;
  /** The node stopped counting. */
  readonly more?: true;
}

/** `hash` changes whenever the node's data changes. */
export function useKeyCounts(client: ApiClient, hash: string): KeyCounts | undefined {
  const [counts, setCounts] = useState<KeyCounts>();
  const read = async (): Promise<void> => {
    const reply = await client.send({ method: "GET", path: "v1/count?db=all&partial" });
    setCounts(reply.ok ? (jsonOf(reply) as KeyCounts) : undefined);
  };
  const counting = useMemo(() => createThrottle(read), [client]);
  useEffect(() => counting.request(), [counting, hash]);
  useEffect(() => () => counting.close(), [counting]);
  return counts;
}

export function DatabaseSelect({ db, counts }: { readonly db: number; readonly counts: KeyCounts | undefined }) {
  const open = (select: HTMLSelectElement): void => {
    location.hash = hrefOf({ view: "keys", item: undefined, db: Number(select.value) });
    // The user may decline to leave a form, so only the route changes what is selected.
    select.value = String(db);
  };
  return (
    <select aria-label="Database" value={db} onChange={({ currentTarget }) => open(currentTarget)}>
      {DATABASES.map((one) => (
        <option key={one} value={one}>
          db {one}
          {counts?.databases[one] !== undefined && ` (${count(counts.databases[one])})`}
        </option>
      ))}
    </select>
  );
}

/** "8 keys in database 0, 11 in all". */
export function countsText({ count: all, databases, more }: KeyCounts, db: number): string {
  const here = databases[db] ?? 0;
  return `${more ? "At least " : ""}${plural(here, "key")} in database ${db}${all === here ? "" : `, ${count(all)} in all`}`;
}

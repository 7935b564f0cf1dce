/**
 * Deliberate incompatibilities with a release, keyed by the path that the failing test prints, with the reason. List each in the next
 * release notes. Remove an entry when it no longer differs.
 */
export const INTENDED_CHANGES: Readonly<Record<string, string>> = {
  ...sameReason("a string of 1 MiB is now accepted, because its quotes do not count towards the limit", [
    '.POST /store {"key":"k","value":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx… (1048610 characters).status',
    '.POST /store {"key":"k","value":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx… (1048610 characters).body.error',
    ".GET /store/hash?x=1.body.hash",
  ]),
  ...sameReason("applications need values of more than 1 MiB", ["concord serve --max-value", "concord console --max-value"]),
  ...sameReason("a write refuses what it would not use, and a read may carry anything", [".GET /store/hash?x=1.headers.concord-ignored"]),
  ...sameReason("an unknown token is distinguished from a missing one, as RFC 6750 specifies", [
    '.with tokens: POST /store {"key":"k","value":1} (unknown token).headers.www-authenticate',
  ]),
  ...sameReason("only a summary may have quantiles; the sample names that dashboards use are unchanged", [
    ".GET /metrics.body.concord_event_loop_lag_seconds",
  ]),
  ...sameReason("JSON responses show values of a text type as text, and use base64 only for binary data", [
    ".GET /v1/why/v/text.body.writes[1].value",
    ".GET /v1/why/v/text.body.writes[1].encoding",
  ]),
};

function sameReason(reason: string, places: readonly string[]): Record<string, string> {
  return Object.fromEntries(places.map((place) => [place, reason]));
}

/** Returns unintended losses and obsolete entries of this file, for paths with the given prefix. */
export function unintended(losses: readonly string[], prefix: string): string[] {
  const isIntended = (loss: string, place: string): boolean => loss.startsWith(`${place} `);
  const places = Object.keys(INTENDED_CHANGES).filter((place) => place.startsWith(prefix));
  return [
    ...new Set(losses.filter((loss) => !places.some((place) => isIntended(loss, place)))),
    ...places
      .filter((place) => !losses.some((loss) => isIntended(loss, place)))
      .map((place) => `${place} is in intended-changes.ts and does not differ`),
  ];
}

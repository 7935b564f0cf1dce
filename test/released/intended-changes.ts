/**
 * What was changed on purpose since a release, although programs may have counted on it: by the place that the failing test names, with the
 * reason. Each is to be told in the notes of the next release. What no longer differs is to go from here.
 */
export const MEANT: Readonly<Record<string, string>> = {
  ...sameReason("a text of 1 MiB is no longer than the longest value, and is taken: its quotes do not count", [
    '.POST /store {"key":"k","value":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx… (1048610 characters).status',
    '.POST /store {"key":"k","value":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx… (1048610 characters).body.error',
    ".GET /store/hash?x=1.body.hash",
  ]),
  ...sameReason("a token that is not known is told apart from none, as RFC 6750 has it", [
    '.with tokens: POST /store {"key":"k","value":1} (unknown token).headers.www-authenticate',
  ]),
  ...sameReason("only a summary has quantiles; the names of its samples, by which dashboards go, are the same", [
    ".GET /metrics.body.concord_event_loop_lag_seconds",
  ]),
  ...sameReason("text of a text type is text in JSON answers, and base64 only what text cannot say", [
    ".GET /v1/why/v/text.body.writes[1].value",
    ".GET /v1/why/v/text.body.writes[1].encoding",
  ]),
};

function sameReason(reason: string, places: readonly string[]): Record<string, string> {
  return Object.fromEntries(places.map((place) => [place, reason]));
}

/** Losses that nobody meant, and what is meant and not lost, of the places that begin so. */
export function unmeant(losses: readonly string[], begin: string): string[] {
  const isMeant = (loss: string, place: string): boolean => loss.startsWith(`${place} `);
  const places = Object.keys(MEANT).filter((place) => place.startsWith(begin));
  return [
    ...new Set(losses.filter((loss) => !places.some((place) => isMeant(loss, place)))),
    ...places
      .filter((place) => !losses.some((loss) => isMeant(loss, place)))
      .map((place) => `${place} is in intended-changes.ts and does not differ`),
  ];
}

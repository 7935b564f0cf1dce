/**
 * A write to an expired collection starts a new one. Another node may have extended the old one in time, so its members are only hidden,
 * by a **renewal**: a value in the deadline entry (deadline.ts) that holds their dots. The sweep removes both on proof.
 *
 * Say that `cart` expires at 12:00, and that node A, cut off, extends it at 11:55. At 12:05 a client adds an item at B, which then shows
 * only that item. When A's extension arrives, the renewal is void, and the old items show beside the new one.
 */
import type { Context } from "../data/context.ts";
import { NO_SIBLINGS, type Sibling, type Siblings } from "../data/entry.ts";
import type { Stored } from "../policy/stored.ts";
import { intentContent } from "./intent.ts";

/** When a collection was created, and the time until which other nodes may have written to it. */
export interface Lifetime {
  readonly beganMs: number;
  readonly endedMs: number;
}

/** A key keeps its oldest ones. Otherwise a rate limiter beside a dead member would carry sixty windows through each request. */
export const RENEWALS_MAX = 3;

const MEDIA_TYPE = "application/octet-stream; renews=";

export function renewalContent(hidden: Context, { beganMs, endedMs }: Lifetime): Stored {
  return { contentType: `${MEDIA_TYPE}${beganMs}-${endedMs}`, value: intentContent(hidden).value };
}

export function isRenewal({ contentType }: Sibling): boolean {
  return contentType.startsWith(MEDIA_TYPE);
}

/** That of the collection which the renewal hides. */
export function lifetimeOf({ contentType }: Sibling): Lifetime {
  const [beganMs, endedMs] = contentType.slice(MEDIA_TYPE.length).split("-").map(Number);
  return { beganMs: beganMs || 0, endedMs: endedMs || 0 };
}

/** A member's values, without those that renewals hide. */
export function unlessHidden(siblings: Siblings, hidden: Context | undefined): Siblings {
  if (hidden === undefined) return siblings;
  const shown = siblings.filter(({ dot }) => !hidden.has(dot));
  return shown.length === 0 ? NO_SIBLINGS : shown;
}

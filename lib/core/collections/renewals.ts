/**
 * A write to an expired collection starts a new one. Another node may have extended the old one in time, so its members are only hidden,
 * by a **renewal**: a value in the deadline entry (deadline.ts) that holds their dots. The sweep removes both on proof.
 *
 * Say that `cart` expires at 12:00, and that node A, cut off, extends it at 11:55. At 12:05 a client adds an item at B, which then shows
 * only that item. When A's extension arrives, the renewal is void, and the old items show beside the new one.
 */
import { renewalType, type Lifetime } from "../data/causal-text.ts";
import type { Context } from "../data/context.ts";
import { NO_SIBLINGS, type Siblings } from "../data/entry.ts";
import type { Stored } from "../policy/stored.ts";
import { intentContent } from "./intent.ts";

/** A key keeps its oldest ones. Otherwise a rate limiter beside a dead member would carry sixty windows through each request. */
export const RENEWALS_MAX = 3;

export function renewalContent(hidden: Context, lifetime: Lifetime): Stored {
  return { contentType: renewalType(lifetime), value: intentContent(hidden).value };
}

/** A member's values, without those that renewals hide. */
export function unlessHidden(siblings: Siblings, hidden: Context | undefined): Siblings {
  if (hidden === undefined) return siblings;
  const shown = siblings.filter(({ dot }) => !hidden.has(dot));
  return shown.length === 0 ? NO_SIBLINGS : shown;
}

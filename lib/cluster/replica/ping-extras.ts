/** Piggybacks extra fields, such as the cluster time and the member list, on outgoing pings and pongs. */
import type { Output } from "../../core/interface/output.ts";
import type { Extras } from "../../core/wire/extras.ts";
import type { Ping } from "../../core/wire/message.ts";
import type { Partition } from "../../core/data/placement.ts";
import type { Store } from "../../core/store/store.ts";

export type PingOutput = Extract<Output, { readonly type: "send" | "reply" }> & { readonly message: Ping };

/** `extrasOf`: returns the fields to add to a ping or pong. */
export function withPingExtras(outputs: Output[], extrasOf: (output: PingOutput) => Partial<Extras>): Output[] {
  // Most steps are client writes, which send no ping.
  if (!outputs.some(isPingOrPong)) return outputs;
  return outputs.map((output): Output => {
    if (!isPingOrPong(output)) return output;
    const extras = Object.assign({}, output.message.extras, extrasOf(output));
    return { ...output, message: { ...output.message, extras } };
  });
}

/** Tells the peers that they must store the names of deleted keys too. */
export function withFeedExtra(outputs: Output[], data: { readonly copies: Iterable<{ readonly store: Store }> }): Output[] {
  const isWanted = outputs.some(isPingOrPong) && Iterator.from(data.copies).some(({ store }) => store.feed.isWanted);
  return isWanted ? withPingExtras(outputs, () => ({ hasFeed: true })) : outputs;
}

/** Empty unless one of the copies has equal siblings. */
export function duplicatesExtra(copies: readonly (readonly [Partition, Store])[]): Pick<Extras, "duplicates"> {
  const some = copies.map(([partition, store]) => [partition, store.duplicates.total] as const).filter(([, { count }]) => count > 0);
  return some.length === 0 ? {} : { duplicates: new Map(some) };
}

function isPingOrPong(output: Output): output is PingOutput {
  return "message" in output && (output.message.kind === "ping" || output.message.kind === "pong");
}

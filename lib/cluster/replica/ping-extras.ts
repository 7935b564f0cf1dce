/** What nodes tell each other beside their summaries, with each ping and its answer: their time, and who belongs to the cluster. */
import type { Output } from "../../core/interface/output.ts";
import type { Extras } from "../../core/wire/extras.ts";
import type { Ping } from "../../core/wire/message.ts";

export type PingOutput = Extract<Output, { readonly type: "send" | "reply" }> & { readonly message: Ping };

/** `extrasOf`: what is added to the ping, or to the answer. */
export function withPingExtras(outputs: Output[], extrasOf: (output: PingOutput) => Partial<Extras>): Output[] {
  // Most steps are writes of clients, and ping nobody.
  if (!outputs.some(isOfPing)) return outputs;
  return outputs.map((output): Output => {
    if (!isOfPing(output)) return output;
    const extras = Object.assign({}, output.message.extras, extrasOf(output));
    return { ...output, message: { ...output.message, extras } };
  });
}

function isOfPing(output: Output): output is PingOutput {
  return "message" in output && (output.message.kind === "ping" || output.message.kind === "pong");
}

/** `concord increment`: adds to a number, whichever nodes others add to it at. Prints what it is now, for scripts that count or limit. */
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, usageFailure } from "../cli/exit.ts";
import { IF_MATCH, readIfMatch, readTtl } from "../cli/write-flags.ts";

export const increment = createCommand({
  name: "increment",
  summary: "adds to a number",
  details: [
    "Prints the number as the node shows it then. The key is empty, or holds a whole number; what is added at all nodes adds up.",
    "When it fails for want of an answer, it may have been added all the same.",
  ],
  args: {
    key: { type: "positional", required: true, description: "The key." },
    by: { type: "positional", required: false, description: "A whole number, 1 without it; may be negative." },
    ttl: {
      type: "string",
      valueHint: "60",
      description: "Seconds until the number is gone. Without, it stays as long as it would have.",
    },
    "if-match": IF_MATCH,
    json: { type: "boolean", description: "Prints the node's answer as JSON, with its ETag." },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord increment visits", "counts one more"],
    ["concord increment stock -5", "takes five away"],
    ["concord increment tries/ada --ttl=60", "counts, and forgets a minute after this"],
  ],
  async run({ key, by = "1", ttl, "if-match": ifMatch, json, ...asking }, { stdout }) {
    if (!/^[+-]?\d{1,16}$/.test(by)) throw usageFailure(`what is added is a whole number, not ${JSON.stringify(by)}`);
    const options = { ...readTtl(ttl), ...readIfMatch(ifMatch) };
    const answer = await withClient(asking, ({ store }) => store.increment(key, Number(by), options));
    stdout.write(`${json ? JSON.stringify(answer) : String(answer.value ?? "gone")}\n`);
    return EXIT.done;
  },
});

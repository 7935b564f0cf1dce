/** `concord increment`: adds to a replicated counter and prints the new value. */
import { KEY_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, usageFailure } from "../cli/exit.ts";
import { IF_MATCH, readIfMatch, readTtl } from "../cli/write-flags.ts";

export const increment = createCommand({
  name: "increment",
  summary: "adds to a number",
  details: [
    "Prints the new value as this node sees it. The key must be missing or hold a whole number. Increments made on different nodes " +
      "add up.",
    "If the command fails without a response, the increment may still have been applied.",
  ],
  args: {
    key: { type: "positional", required: true, description: "The key." },
    by: { type: "positional", required: false, description: "The whole number to add, which may be negative. Default: 1." },
    ttl: {
      type: "string",
      valueHint: "60",
      description: "Seconds until the counter expires. Default: the expiry is unchanged.",
    },
    "if-match": IF_MATCH,
    json: { type: "boolean", description: "Prints the node's response as JSON, including the ETag." },
    ...KEY_FLAGS,
  },
  examples: [
    ["concord increment visits", "add 1"],
    ["concord increment stock -5", "subtract 5"],
    ["concord increment tries/ada --ttl=60", "add 1, and expire the counter in a minute"],
  ],
  async run({ key, by = "1", ttl, "if-match": ifMatch, json, ...connection }, { stdout }) {
    if (!/^[+-]?\d{1,16}$/.test(by)) throw usageFailure(`the amount must be a whole number, not ${JSON.stringify(by)}`);
    const options = { ...readTtl(ttl), ...readIfMatch(ifMatch) };
    const response = await withClient(connection, ({ store }) => store.increment(key, Number(by), options));
    stdout.write(`${json ? JSON.stringify(response) : String(response.value ?? "gone")}\n`);
    return EXIT.done;
  },
});

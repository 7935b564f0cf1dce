/**
 * Bugs that the campaign plants in its running nodes, to show that it would find them. Each node loads this module first. It changes
 * nothing until SIGUSR2, and then switches to the bug that the file in TORTURE_PLANT names.
 */
import { readFileSync } from "node:fs";
import { EtcdClient } from "../../../lib/agree/client/client.ts";

type Calls = Pick<EtcdClient, "txn">;

const { txn } = EtcdClient.prototype as Calls;
let transactions = 0;

export const PLANTS = {
  "conditions are not sent": {
    txn(this: EtcdClient, request, options) {
      return txn.call(this, { ...request, compare: [] }, options);
    },
  },
  "a write is sent twice": {
    async txn(this: EtcdClient, request, options) {
      const first = await txn.call(this, request, options);
      return ++transactions % 5 === 0 ? txn.call(this, request, options) : first;
    },
  },
  "a member answers reads by itself": {
    txn(this: EtcdClient, request, options) {
      const success = request.success.map((one) => ("range" in one ? { range: { ...one.range, serializable: true } } : one));
      // Otherwise a member that is cut off refuses the read before the others have written anything.
      const withoutLeader = { ...options, needsLeader: !success.every((one) => "range" in one) };
      return txn.call(this, { ...request, success }, withoutLeader);
    },
  },
} satisfies Record<string, Partial<Calls>>;

export type Plant = keyof typeof PLANTS;

const file = process.env["TORTURE_PLANT"];
if (file !== undefined)
  process.on("SIGUSR2", () => {
    const name = readFileSync(file, "utf8") as Plant;
    Object.assign(EtcdClient.prototype, { txn }, PLANTS[name]);
    console.log(`planted: ${name}`);
  });

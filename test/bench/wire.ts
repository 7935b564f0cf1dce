/**
 * `npm run bench -- wire [keys]`: the traffic between two real nodes during repairs, with a used store of a million keys by default.
 *
 * Protocol bytes are frame bytes without the entries. HTTP headers are shown separately.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { PINGS, sumOf } from "../support/wire-tap.ts";
import type { Teardown } from "../support/teardown.ts";
import { Wire, type Counted } from "../support/wire.ts";

const KEYS = 1_000_000;

export async function run(): Promise<void> {
  const keys = Number(process.argv[3] ?? KEYS);
  const scope = createScope();
  try {
    const wire = await Wire.create(scope, keys, { isUsed: true });
    await warm(wire);
    console.log(`${keys} keys on both nodes, ${(await wire.stays.client.status()).incarnations} incarnations; bytes of both directions\n`);
    console.log(columns(["case", "strategy", "requests", "protocol", "+ headers", "entries", "everything", "seconds"]));
    await inSync(wire);
    for (const changed of [10, 1_000, 10_000, 100_000])
      await print(
        `split, ${changed} keys written`,
        wire.split(() => wire.write(500, changed)),
      );
    await print(
      "restart, 10 keys written",
      wire.outage(() => wire.write(300, 10)),
    );
    for (const differences of [2, 48, 1_000, 10_000, 100_000]) {
      const lost = wire.outage(async () => {
        await wire.loseContext();
        await wire.write(0, differences / 2, (i) => 150_000 + 13 * i);
      });
      await print(`context lost, ${differences} differ`, lost);
    }
    let from = 0;
    for (const deleted of [1, 48, 1_000, 10_000, 100_000]) {
      const first = from;
      from += 7 * deleted;
      const forgotten = wire.split(async () => {
        await wire.remove(deleted, (i) => 20_000 + first + 7 * i);
        await wire.forgetDeletions();
      });
      await print(`split, ${deleted} forgotten deletions`, forgotten);
    }
    const bothLost = wire.outage(async () => {
      await wire.write(0, 5_000, (i) => 150_000 + 13 * i);
      await wire.loseBothContexts();
    });
    await print("both contexts lost, 10000 differ", bothLost);
    await print(
      "one side empty",
      wire.outage(() => wire.empty()),
    );
  } finally {
    await scope.end();
  }
}

/** JIT warm-up: the first repair of a process is the slowest. */
async function warm(wire: Wire): Promise<void> {
  await wire.outage(() => wire.write(0, 2_000));
}

async function inSync(wire: Wire): Promise<void> {
  await wire.inSync();
  const crossings = () => [...wire.toStays.messages, ...wire.toReturns.messages];
  while (crossings().length < 4) await sleep(200);
  const { exchanges, protocolBytes, headerBytes } = sumOf(crossings(), PINGS);
  const each = (bytes: number): string => String(Math.round(bytes / exchanges / 2));
  console.log(columns(["in sync, one ping or pong", "", "", each(protocolBytes), each(protocolBytes + headerBytes), "", "", ""]));
}

async function print(what: string, scenario: Promise<Counted>): Promise<void> {
  const { allBytes, repair, receipt, took } = await scenario;
  const figures = [receipt.requests, repair.protocolBytes, repair.protocolBytes + repair.headerBytes, repair.entryBytes, allBytes];
  console.log(columns([what, receipt.kind, ...figures.map(String), (took / 1000).toFixed(1)]));
}

function columns(cells: readonly string[]): string {
  const widths = [32, 8, 9, 9, 10, 11, 11, 8];
  return cells.map((cell, i) => (i === 0 ? cell.padEnd(widths[0]!) : cell.padStart(widths[i]!))).join(" ");
}

interface EndingScope extends Teardown {
  end(): Promise<void>;
}

function createScope(): EndingScope {
  const steps: (() => unknown)[] = [];
  return {
    teardown: (step: () => unknown) => void steps.push(step),
    async end() {
      for (const step of steps.reverse()) await step();
    },
  };
}

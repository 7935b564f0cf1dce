/**
 * Draws what two disconnected nodes know about some keys, and predicts the result of their merge. GET /v1/why shows whether a node has a
 * write, has removed it, or has never seen it. The merge rule needs nothing else.
 *
 *   node draw.ts 8001 8002 data/rule.svg colour shape      the nodes' ports, the output file, and the keys
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { drawRule, fateOf, type State, type Write } from "./picture.ts";

interface Why {
  readonly writes: readonly { readonly dot: string; readonly value?: unknown }[];
  readonly gone: readonly { readonly dot: string; readonly value?: unknown }[];
}

const [onePort, otherPort, picture, ...keys] = process.argv.slice(2);
if (picture === undefined || keys.length === 0)
  throw new Error("two ports, a file and some keys are needed, such as: 8001 8002 data/rule.svg colour shape");
const writes = (await Promise.all(keys.map(writesOf))).flat();
const named = nameDots(writes);
print(named);
mkdirSync(dirname(picture), { recursive: true });
writeFileSync(picture, drawRule(named));
console.log(`drawn: ${picture}`);

/** The writes to `key` that at least one of the nodes has seen. */
async function writesOf(key: string): Promise<Write[]> {
  const [one, other] = await Promise.all([fetchWhy(onePort!, key), fetchWhy(otherPort!, key)]);
  const known = new Map([one, other].flatMap(({ writes: held, gone }) => [...gone, ...held]).map((write) => [write.dot, write.value]));
  return [...known].map(([dot, value]) => {
    return { key, value: String(value), dot, states: [stateOf(dot, one), stateOf(dot, other)] };
  });
}

async function fetchWhy(port: string, key: string): Promise<Why> {
  return (await (await fetch(`http://localhost:${port}/v1/why/${encodeURIComponent(key)}`)).json()) as Why;
}

function stateOf(dot: string, { writes: held, gone }: Why): State {
  if (held.some((write) => write.dot === dot)) return "holds it";
  return gone.some((write) => write.dot === dot) ? "had it" : "has not seen it";
}

/** Replaces each 16-digit identity with a letter. */
function nameDots(all: readonly Write[]): Write[] {
  const identities = [...new Set(all.map(({ dot }) => dot.split(":")[0]))];
  return all.map((write) => {
    const [identity, count = ""] = write.dot.split(":");
    return { ...write, dot: String.fromCharCode("a".charCodeAt(0) + identities.indexOf(identity)) + count };
  });
}

function print(all: readonly Write[]): void {
  const rows = all.map((write) => [`${write.key} = ${write.value}`, write.dot, ...write.states, fateOf(write)]);
  const table = [["WRITE", "DOT", "NODE 1", "NODE 2", "WHEN THEY MEET"], ...rows];
  const widths = table[0]!.map((_, i) => Math.max(...table.map((row) => row[i]!.length)));
  for (const row of table)
    console.log(
      row
        .map((cell, i) => cell.padEnd(widths[i]!))
        .join("  ")
        .trimEnd(),
    );
}

/**
 * The write load for the traced node. Each writer has its own keys and sends one request at a time, so the responses for a key are in write
 * order.
 */
import { Prng } from "../../lib/sim/prng.ts";
import { tryRequest } from "./clients.ts";

/** The successive values of each key, with undefined for a delete. Every key starts absent. */
export type KeySteps = ReadonlyMap<string, readonly (string | undefined)[]>;

export interface Load {
  readonly steps: KeySteps;
  /** Groups of keys that are always written in one batch, so their values must match. */
  readonly together: readonly (readonly string[])[];
}

const WRITERS = 4;
const KEYS_PER_WRITER = 5;
/** Large enough for a few batches to trigger a checkpoint. */
const BULK_KEYS = 400;
/** Larger than a WAL record, so the value goes directly to LMDB. */
const LARGE_CHARS = 300_000;

export async function writeLoad(url: string, seed: number, stepCount: number): Promise<Load> {
  const steps = new Map<string, (string | undefined)[]>();
  const few = Array.from({ length: WRITERS }, (_, writer) => ["x", "y", "z"].map((name) => `w${writer}/${name}`));
  const many = Array.from({ length: WRITERS }, (_, writer) => Array.from(Array(BULK_KEYS).keys(), (i) => `w${writer}/bulk/${i}`));
  const stepsOf = (key: string): (string | undefined)[] => {
    let list = steps.get(key);
    if (list === undefined) steps.set(key, (list = []));
    return list;
  };
  const putTogether = async (keys: readonly string[], value: string): Promise<void> => {
    for (const key of keys) stepsOf(key).push(value);
    const operations = keys.map((key) => ({ op: "put", key, value }));
    await check(await tryRequest(`${url}/v1/batch`, "POST", {}, JSON.stringify({ operations }), TIMEOUT_MS));
  };
  const writer = async (number: number): Promise<void> => {
    const prng = new Prng(`power ${seed}/writer ${number}`);
    for (let step = 0; step < stepCount; step++) {
      const name = `${seed}-${number}-${step}-`;
      if (prng.chance(0.08)) {
        await putTogether(many[number]!, name);
        continue;
      }
      // Small values, values of several pages, and some that need LMDB overflow pages.
      const value = name + "v".repeat(prng.chance(0.03) ? LARGE_CHARS : prng.skewed(0, 12_000));
      if (prng.chance(0.2)) {
        await putTogether(few[number]!, value);
        continue;
      }
      const key = `w${number}/${prng.below(KEYS_PER_WRITER)}`;
      const list = stepsOf(key);
      const isDeletion = list.at(-1) !== undefined && prng.chance(0.2);
      list.push(isDeletion ? undefined : value);
      if (isDeletion) await check(await tryRequest(`${url}/store/key?key=${encodeURIComponent(key)}`, "DELETE", {}, undefined, TIMEOUT_MS));
      else await check(await tryRequest(`${url}/store`, "POST", {}, JSON.stringify({ key, value }), TIMEOUT_MS));
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, (_, number) => writer(number)));
  return { steps, together: [...few, ...many] };
}

/** A traced node is slow. */
const TIMEOUT_MS = 30_000;

async function check(response: { readonly status: number; readonly text: string } | undefined): Promise<void> {
  if (response?.status !== 200) throw new Error(`the recorded node did not accept a write: ${response?.text ?? "no response"}`);
}

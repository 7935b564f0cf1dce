/** A storage whose context has many writers, as after years of restarts. */
import { Context } from "../../../lib/core/data/context.ts";
import type { Storage } from "../../../lib/core/ports.ts";
import { openTestStore } from "../../support/stores.ts";

export async function agedStorage(writers: number): Promise<Storage> {
  const { store, storage, persist } = await openTestStore("old");
  store.joinContext(Context.of(Array.from({ length: writers }, (_, at) => ({ incarnation: String(at).padStart(8, "0"), counter: 1 }))));
  await persist();
  return storage;
}

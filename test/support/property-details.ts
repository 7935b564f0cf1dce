/** Runs a property that is meant to fail, such as one beside a planted bug. */
import * as fc from "fast-check";

/** Resolves with the outcome, where `fc.assert` would reject. */
export async function detailsOf<T>(property: fc.Property<T>, parameters: fc.Parameters<T>): Promise<fc.RunDetails<T>> {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<T>>();
  const keepDetails: fc.Plugin<T> = () => ({ onAllRunsComplete: resolve });
  await fc.assert(property, { ...parameters, noDefaultPlugins: true, plugins: [...(parameters.plugins ?? []), keepDetails] });
  return promise;
}

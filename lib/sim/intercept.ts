/** The product has no hooks for the simulator, so the checks wrap methods of its objects. This is the only way in which they may. */

type Method = (...args: never[]) => unknown;

/**
 * Runs `around` in place of a method. `proceed` calls the method with the product's own arguments and takes none itself, so a check
 * cannot drop or change one.
 */
export function intercept<Name extends string, Target extends Record<Name, Method>>(
  target: Target,
  name: Name,
  around: (proceed: () => ReturnType<Target[Name]>, ...args: Parameters<Target[Name]>) => ReturnType<Target[Name]>,
): void {
  const method = target[name];
  const wrapper = (...args: Parameters<Target[Name]>) => around(() => method.apply(target, args) as ReturnType<Target[Name]>, ...args);
  Object.assign(target, { [name]: wrapper });
}

/** `Disposable`, if the program's compiler settings know that. The name itself would not compile for ES2022. */
export type Closing = SymbolConstructor extends { readonly dispose: infer Key extends symbol } ? Record<Key, () => void> : unknown;

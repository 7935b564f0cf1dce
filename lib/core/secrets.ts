/** An address as a message may show it: without a login, and without a query, which may hold a token. It need not be a valid URL. */
export function withoutSecrets(address: string): string {
  return address.replace(/^([a-z]*:?\/\/)?.*@/is, "$1…@").replace(/\?.+/s, "?…");
}

/** Splits a list at its commas, except those in a login: half of a password would not be recognised as one. */
export function splitAddresses(list: string): string[] {
  return list.split(/,(?!(?:(?!:\/\/).)*@)/s).map((address) => address.trim());
}

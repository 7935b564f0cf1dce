/** An address as a message may show it: without a login, and without a query, which may hold a token. It need not be a valid URL. */
export function withoutSecrets(address: string): string {
  return address.replace(/^([a-z]*:?\/\/)?.*@/is, "$1…@").replace(/\?.+/s, "?…");
}

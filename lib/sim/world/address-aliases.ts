/**
 * Address aliases: `n2~b` refers to machine n2, just as localhost and 127.0.0.1 refer to one host. The network routes by machine, but a
 * node sees each response as coming from the address that it used, as with HTTP.
 */
import { rowOf, type Message } from "../../core/wire/message.ts";

export function machineAt(address: string): string {
  return address.split(/[~?]/, 1)[0]!;
}

export class AddressAliases {
  /** The address used for each request, by exchange number. */
  readonly #requested = new Map<number, string>();
  /** The address last used for each machine. */
  readonly #last = new Map<string, string>();

  onRequest(to: string, machine: string, { exchange }: Message): void {
    this.#requested.set(exchange, to);
    this.#last.set(machine, to);
  }

  /** `moved`: the current addresses of machines that have moved. */
  senderOf(machine: string, { kind, exchange }: Message, moved: ReadonlyMap<string, string>): string {
    const address = moved.get(machine) ?? machine;
    return rowOf(kind).answer === undefined ? (this.#requested.get(exchange) ?? address) : address;
  }

  /** The address last used for the machine. */
  lastOf(machine: string): string {
    return this.#last.get(machine) ?? machine;
  }
}

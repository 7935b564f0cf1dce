/**
 * Several addresses for one machine: `n2~b` leads to n2, as localhost and 127.0.0.1 may lead to one. The network knows machines; a node hears of
 * each answer by the address that it had asked, as over HTTP.
 */
import { rowOf, type Message } from "../../core/wire/message.ts";

export function machineAt(address: string): string {
  return address.split("~", 1)[0]!;
}

export class Spelling {
  /** By the exchange of the request. */
  readonly #asked = new Map<number, string>();
  /** By the machine. */
  readonly #last = new Map<string, string>();

  /** Returns the machine that a request goes to. */
  machineFor(to: string, { exchange }: Message): string {
    const machine = machineAt(to);
    this.#asked.set(exchange, to);
    this.#last.set(machine, to);
    return machine;
  }

  /** `moved`: where machines are that are not at their names any more. */
  senderOf(machine: string, { kind, exchange }: Message, moved: ReadonlyMap<string, string>): string {
    const address = moved.get(machine) ?? machine;
    return rowOf(kind).answer === undefined ? (this.#asked.get(exchange) ?? address) : address;
  }

  /** The address at which that machine was last asked for. */
  lastOf(machine: string): string {
    return this.#last.get(machine) ?? machine;
  }
}

/** The way from one of the student's nodes to another: a loopback proxy that can be cut, and that notes when it is used. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";

/** A write takes a few requests, and a repair one for each of a dozen keys. Only a loop makes this many in that time. */
const [FLOOD_USES, FLOOD_MS] = [200, 10_000];

export class Link {
  /** When the caller has connected or sent something, also in vain. */
  uses: number[] = [];
  isFlooded = false;
  #isCut = false;
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer((caller) => this.#accept(caller));
  readonly #targetPort: number;

  private constructor(targetPort: number) {
    this.#targetPort = targetPort;
  }

  static async open(targetPort: number): Promise<Link> {
    const link = new Link(targetPort);
    await once(link.#server.listen(0, "127.0.0.1"), "listening");
    return link;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  join(): void {
    this.#isCut = false;
  }

  close(): void {
    this.cut();
    this.#server.close();
  }

  #accept(caller: Socket): void {
    const note = (): void => {
      const nowMs = performance.now();
      this.uses.push(nowMs);
      this.isFlooded ||= this.uses.length > FLOOD_USES && nowMs - this.uses.at(-FLOOD_USES)! < FLOOD_MS;
      // The loop would otherwise grow until it starves the checker.
      if (this.isFlooded) this.cut();
    };
    note();
    if (this.#isCut) return void caller.destroy();
    const target = connect(this.#targetPort, "127.0.0.1");
    for (const socket of [caller, target]) {
      this.#sockets.add(socket);
      socket.on("close", () => this.#sockets.delete(socket)).on("error", () => [caller, target].forEach((one) => one.destroy()));
    }
    caller.on("data", note).pipe(target).pipe(caller);
  }
}

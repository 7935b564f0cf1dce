/** A watcher and a subscriber that check all that they read against what was sent. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { connect, type Socket } from "node:net";
import type { Readable } from "node:stream";
import type { Http2Client } from "../../support/http2.ts";
import { itemsOf, parse, type Resp } from "../redis/resp-client.ts";

export interface World {
  readonly port: number;
  readonly http2: Http2Client;
  /** The key of each change, and the channel of each message. The first has the number 1. */
  readonly keys: string[];
  readonly channels: string[];
  /** How many messages the node has acknowledged. */
  acknowledged: number;
  /** The node has reason to drop a slow reader, or a part of its log. */
  readonly mayDrop: boolean;
  mayReset: boolean;
  fail(error: unknown): void;
}

export interface CheckedReader {
  /** The number of the last change or message that it knows of. */
  readonly position: number;
  /** Connects unless it is connected. */
  connect(): Promise<void>;
  disconnect(): void;
  setPaused(isPaused: boolean): void;
}

export const paddingOf = (number: number): string => "x".repeat(number % 7 === 0 ? 300 : 0);

export interface WatchPlan {
  readonly prefixes: readonly string[];
  readonly isHttp2: boolean;
  readonly hasTypes: boolean;
}

export class Watcher implements CheckedReader {
  position = 0;
  lastId: string | undefined;
  readonly #world: World;
  readonly #plan: WatchPlan;
  #stream: Readable | undefined;

  constructor(world: World, plan: WatchPlan) {
    this.#world = world;
    this.#plan = plan;
  }

  async connect(): Promise<void> {
    if (this.#stream !== undefined) return;
    const { prefixes, hasTypes } = this.#plan;
    const stream = (this.#stream = await this.#open(
      `/v1/watch?types=${hasTypes}&prefixes=${encodeURIComponent(JSON.stringify(prefixes))}`,
    ));
    let text = "";
    let hasOverrun = false;
    const onData = (chunk: string): void => {
      const blocks = (text + chunk).split("\n\n");
      text = blocks.pop()!;
      for (const block of blocks) {
        assert.equal(hasOverrun, false, `an event follows the overrun: ${block}`);
        hasOverrun = /^event: overrun$/m.test(block);
        if (hasOverrun) assert.ok(this.#world.mayDrop, "an overrun without a reason");
        else this.#check(block);
      }
    };
    const onEnd = (): void => {
      this.#stream = undefined;
      assert.deepEqual([hasOverrun, text], [true, ""], "the stream ends without an overrun");
    };
    const guarded = (run: (chunk: string) => void) => guard(this.#world, () => this.#stream === stream, run);
    stream.setEncoding("utf8").on("data", guarded(onData)).on("end", guarded(onEnd));
    stream.on("error", () => undefined);
  }

  disconnect(): void {
    this.#stream?.destroy();
    this.#stream = undefined;
  }

  setPaused(isPaused: boolean): void {
    this.#stream?.[isPaused ? "pause" : "resume"]();
  }

  async #open(path: string): Promise<Readable> {
    const headers: Record<string, string> = this.lastId === undefined ? {} : { "last-event-id": this.lastId };
    if (!this.#plan.isHttp2)
      return (await once(get({ host: "127.0.0.1", port: this.#world.port, path, headers, agent: false }), "response"))[0];
    const stream = this.#world.http2.open("GET", path, headers).end();
    await once(stream, "response");
    return stream;
  }

  #check(block: string): void {
    const field = (name: string) => new RegExp(`^${name}: (.*)$`, "m").exec(block)?.[1];
    const [id, event] = [field("id"), field("event")];
    assert.match(id ?? "", /^[0-9a-f]{12}-\d+$/, block);
    const number = Number(id!.split("-")[1]);
    if (event === "reset") assert.ok(this.#world.mayReset, "a reset without a reason");
    else if (this.lastId !== undefined) {
      const due = this.#world.keys.slice(this.position, number).filter((key) => this.#plan.prefixes.some((one) => key.startsWith(one)));
      const key = event === "put" ? this.#world.keys[number - 1]! : undefined;
      assert.ok(number >= this.position, `event ${number} follows ${this.position}`);
      assert.deepEqual(due, key === undefined ? [] : [key], `between ${this.position} and ${number}`);
      const type = this.#plan.hasTypes ? ',"type":"string"' : "";
      if (key !== undefined) assert.match(field("data") ?? "", new RegExp(`^\\{"key":"${key}",.*"value":"x*"${type}\\}$`));
    }
    [this.lastId, this.position] = [id, number];
  }
}

interface Subscription {
  /** It may get the messages after the first number, and must get those after the second. */
  mayFrom: number;
  mustFrom: number;
}

/** A name with a star is a pattern. */
export class Subscriber implements CheckedReader {
  position = 0;
  readonly #world: World;
  readonly #protocol: 2 | 3;
  #socket: Socket | undefined;
  #wanted = new Set<string>();
  #active = new Map<string, Subscription>();
  /** The checks of the replies that are due, oldest first. */
  #replies: ((reply: Resp) => void)[] = [];

  constructor(world: World, protocol: 2 | 3) {
    this.#world = world;
    this.#protocol = protocol;
  }

  async connect(): Promise<void> {
    if (this.#socket !== undefined) return;
    const socket = (this.#socket = connect({ port: this.#world.port, host: "127.0.0.1", noDelay: true }));
    [this.#wanted, this.#active, this.#replies, this.position] = [new Set(), new Map(), [], 0];
    let text = "";
    const onData = (chunk: string): void => {
      text += chunk;
      for (let parsed = parse(text, 0); parsed !== undefined; parsed = parse(text, 0)) {
        text = text.slice(parsed.end);
        this.#check(parsed.reply);
      }
    };
    const onClose = (): void => {
      this.#socket = undefined;
      assert.ok(this.#world.mayDrop, "a subscriber was disconnected without a reason");
    };
    const guarded = (run: (chunk: string) => void) => guard(this.#world, () => this.#socket === socket, run);
    socket.setEncoding("latin1").on("data", guarded(onData)).on("close", guarded(onClose));
    socket.on("error", () => undefined);
    if (this.#protocol === 3) this.#send("HELLO 3", () => undefined);
    this.toggle("end");
    await once(socket, "connect");
  }

  disconnect(): void {
    this.#socket?.destroy();
    this.#socket = undefined;
  }

  setPaused(isPaused: boolean): void {
    this.#socket?.[isPaused ? "pause" : "resume"]();
  }

  /** Subscribes, or else unsubscribes. */
  toggle(name: string): void {
    const isNew = !this.#wanted.delete(name);
    if (isNew) this.#wanted.add(name);
    const word = `${name.endsWith("*") ? "p" : ""}${isNew ? "" : "un"}subscribe`;
    const mayFrom = this.#world.acknowledged;
    this.#send(`${word} ${name}`, (reply) => {
      assert.deepEqual(itemsOf(reply).slice(0, 2), [`$${word}`, `$${name}`]);
      if (isNew) this.#active.set(name, { mayFrom, mustFrom: this.#world.channels.length });
      else this.#active.delete(name);
    });
  }

  ping(text: string): void {
    this.#send(`PING ${text}`, (reply) => assert.equal(this.#protocol === 3 ? reply : itemsOf(reply)[1], `$${text}`));
  }

  #send(line: string, check: (reply: Resp) => void): void {
    const { acknowledged } = this.#world;
    this.#socket?.write(`${line}\r\n`);
    this.#replies.push((reply) => {
      this.#checkNoneMissed(acknowledged);
      check(reply);
    });
  }

  #check(reply: Resp): void {
    const words = itemsOf(reply).map((item) => (item as string).slice?.(1));
    if (words[0] !== "message" && words[0] !== "pmessage") {
      assert.ok(this.#replies.length > 0, `a reply without a command: ${JSON.stringify(reply)}`);
      return this.#replies.shift()!(reply);
    }
    const number = Number.parseInt(words.at(-1)!);
    const subscription = this.#active.get(words[1]!);
    assert.equal((reply as Exclude<Resp, string>).type, this.#protocol === 3 ? ">" : "*");
    assert.deepEqual(words.slice(-2), [this.#world.channels[number - 1], number + paddingOf(number)]);
    assert.ok(subscription !== undefined, `message ${number} is outside its subscription`);
    assert.ok(number > subscription.mayFrom && number >= this.position, `message ${number} is doubled or late`);
    this.#checkNoneMissed(number - 1);
    [subscription.mayFrom, subscription.mustFrom, this.position] = [number, number, number];
  }

  #checkNoneMissed(upTo: number): void {
    for (const [name, { mustFrom }] of this.#active) {
      const missed = this.#world.channels.slice(mustFrom, upTo).filter((channel) => channel === name || `${channel[0]}*` === name);
      assert.deepEqual(missed, [], `${name} has missed messages between ${mustFrom} and ${upTo}`);
    }
  }
}

/** A listener that ignores an abandoned connection, and reports its errors. */
function guard(world: World, isCurrent: () => boolean, run: (chunk: string) => void): (chunk: string) => void {
  return (chunk) => {
    try {
      if (isCurrent()) run(chunk);
    } catch (error) {
      world.fail(error);
    }
  };
}

/**
 * One client's connection: commands in, answers out, in the order in which they came.
 *
 * A client may send ahead. Writes then go to the node one after the other without waiting, so that a hundred of them share one write to the disk; a
 * command that reads begins when the writes before it are durable, and sees them.
 */
import type { Socket } from "node:net";
import type { Log } from "../../core/ports.ts";
import type { Channels, Listener, Subscriptions } from "./channels.ts";
import { checkCount, type Command, type Store } from "../commands/command.ts";
import { COMMANDS } from "../commands/commands.ts";
import type { KeyEvents } from "./key-events.ts";
import { CommandReader, type ReaderLimits } from "./reader.ts";
import { whyUnknown } from "../commands/unsupported.ts";
import { encodeReplies, Refused, refusedBy, type Protocol, type Reply } from "../commands/reply.ts";
import { SESSION_COMMANDS, type AboutNode, type Session, type SessionCommand } from "./session.ts";
import { effectOf } from "../commands/strings.ts";
import { Transaction } from "../commands/transactions/transaction.ts";
import { createWritten, type Written } from "./wait.ts";

export type Role = "metrics" | "ro" | "rw";

/** As of now: the token file may change. */
export interface Tokens {
  roleOf(token: string): Role | undefined;
}

/** The same rules as over HTTP. */
export interface ConnectionAccess {
  /** Undefined where clients need none. */
  readonly tokens: (() => Tokens | undefined) | undefined;
  /** Why whoever is at the other end is not answered at all. */
  whyNot(socket: Socket): string | undefined;
  onRefused(from: string, problem: string): void;
}

/** Commands since the start; those that were refused are counted in both. */
export interface CommandCounts {
  read: number;
  write: number;
  /** Of the connection or the node, and those that are not there. */
  other: number;
  refused: number;
}

export interface ConnectionDeps {
  readonly counts: CommandCounts;
  readonly store: Store;
  /** Undefined lets everybody in. */
  readonly access: ConnectionAccess | undefined;
  /** Clients wait here until the node has met its peers. */
  readonly gate: { readonly isOpen: boolean; readonly opened: Promise<void> };
  readonly about: AboutNode;
  readonly log: Log;
  readonly limits: ReaderLimits;
}

/** A slot in the queue of replies; undefined while its command is running. */
interface Place {
  reply: Reply | undefined;
}

const SESSION_TABLE: ReadonlyMap<string, SessionCommand> = new Map(SESSION_COMMANDS.map((command) => [command.name, command]));

/** Session commands that MULTI queues. */
const QUEUED_SESSION_COMMANDS = new Set(["PING", "ECHO", "UNWATCH"]);

/** Commands of the table that touch no key. */
const WITHOUT_DATABASE = new Set(["PUBLISH", "SCRIPT", "TIME"]);

/** What a page in a browser would have sent, if it had got here: a request, whose body may hold commands. */
const OF_HTTP = new Set(["POST", "HOST:"]);

/** Before a token was shown: room for it, and for little else. */
const FIRST_LIMITS: ReaderLimits = { argumentsMax: 10, bytesMax: 16 * 1024 };

/** Answers that may wait on one connection. */
const PLACES_MAX = 1_000;

/** As long as one client keeps the others waiting, and how often that is looked at. */
const SLICE_MS = 2;
const LOOK_EVERY = 32;

/** Bytes of answers after which they are sent, and the client has to take them before it gets more. */
const REPLY_BYTES_MAX = 256 * 1024;

const PARTING_MS = 500;

const ONLY_LISTENS =
  "a client that listens to channels may send (P)SUBSCRIBE, (P)UNSUBSCRIBE, PING and QUIT, or take version 3 of the protocol (HELLO 3)";

const INTERNAL = new Refused("ERR an internal error; the node's log says more");

/** Messages of channels that a client has not taken yet: one that is slower is cut off. */
const UNREAD_BYTES_MAX = 8 * 1024 * 1024;

export class Connection implements Session, Listener {
  readonly id: number;
  name = "";
  protocol: Protocol = 2;
  readonly transaction: Transaction;
  readonly subscriptions: Subscriptions;
  readonly #socket: Socket;
  readonly #deps: ConnectionDeps;
  readonly #reader: CommandReader;
  readonly #written: Written;
  #token: string | undefined;
  #role: Role | undefined;
  /** Those that said so. */
  #knownBy: Tokens | undefined;
  #replies: Reply[] = [];
  #replyBytes = 0;
  readonly #places: Place[] = [];
  /** Read, and begins when nothing before it is under way. */
  #next: readonly Buffer[] | undefined;
  /** The command under way is to be over before the next begins. */
  #isAlone = false;
  /** The last SELECT named a database that does not exist. A client that ignores the error must not touch database 0 instead. */
  #hasNoDatabase = false;
  #isEnding = false;
  #isLast = false;
  #isWorking = false;
  #isScheduled = false;

  constructor(id: number, socket: Socket, deps: ConnectionDeps) {
    this.id = id;
    this.#socket = socket;
    this.#deps = deps;
    this.transaction = new Transaction(deps.store);
    this.subscriptions = deps.store.channels.open(this);
    socket.on("close", () => {
      this.subscriptions.close();
      this.transaction.unwatch();
    });
    this.#written = createWritten(deps.store.values.kv);
    this.#reader = new CommandReader(deps.access?.tokens === undefined ? deps.limits : FIRST_LIMITS);
    if (!deps.gate.isOpen) void deps.gate.opened.then(() => this.#work());
    socket.on("drain", () => this.#work());
  }

  get about(): AboutNode {
    return this.#deps.about;
  }

  get channels(): Channels {
    return this.#deps.store.channels;
  }

  get keyEvents(): KeyEvents {
    return this.#deps.store.keyEvents;
  }

  /** Half a command has come, and nothing else keeps the rest. */
  get isStalled(): boolean {
    return this.#places.length === 0 && this.#next === undefined && this.#reader.isInside;
  }

  /** A token is needed, and none was shown. */
  get isStranger(): boolean {
    return this.#deps.access?.tokens !== undefined && this.#token === undefined;
  }

  take(packet: Buffer): void {
    if (this.#isEnding) return;
    this.#reader.push(packet);
    this.#work();
  }

  speak(protocol: Protocol): void {
    this.#flush();
    this.protocol = protocol;
  }

  authenticate(token: string, namesUser: boolean): void {
    const { access, limits } = this.#deps;
    if (access?.tokens === undefined) {
      // Like Redis, whose default user accepts any password until one is set.
      if (namesUser) return;
      throw new Refused("ERR AUTH <password> called without any password configured for the default user: this node takes no tokens");
    }
    const tokens = access.tokens();
    const role = readerIn(tokens, token);
    if (role === undefined) {
      access.onRefused(this.#socket.remoteAddress ?? "a closed connection", "the token is not one of this node's");
      throw new Refused("WRONGPASS invalid username-password pair: the token is not one of this node's token file");
    }
    [this.#token, this.#role, this.#knownBy] = [token, role, tokens];
    this.#reader.limits = limits;
  }

  waitFor(peers: number, timeoutMs: number): Promise<number> {
    return this.#written.waitFor(peers, timeoutMs);
  }

  /** Ends a client whose token has been taken away: it may only listen, and ask nothing any more. */
  lookAgain(): void {
    const tokens = this.#deps.access?.tokens;
    if (tokens === undefined || this.#token === undefined || readerIn(tokens(), this.#token) !== undefined) return;
    this.#socket.end("-NOAUTH the token is not one of this node's any more\r\n", () => this.#socket.destroy());
  }

  checkKnown(): void {
    this.#checkRole("read");
  }

  checkWriter(): void {
    this.#checkRole("write");
  }

  /** A message of a channel. */
  tell(bytes: Buffer): void {
    if (this.#isEnding || !this.#socket.writable) return;
    try {
      this.#checkRole("read");
      if (this.#socket.writableLength > UNREAD_BYTES_MAX)
        throw new Refused(`it has ${UNREAD_BYTES_MAX} bytes of messages to read, and does not`);
    } catch (error) {
      this.#deps.log.write(
        "warn",
        `a client that listens to channels was cut off: ${error instanceof Error ? error.message : String(error)}`,
      );
      return void this.#socket.destroy();
    }
    this.#flush();
    this.#socket.write(bytes);
  }

  end(): void {
    this.#isEnding = true;
    this.#next = undefined;
    this.#work();
  }

  /** The client sends no more: what it has sent is still carried out. */
  finish(): void {
    this.#isLast = true;
    this.#work();
  }

  /** Carries out what has come, as far as that may begin now. */
  #work(): void {
    if (this.#isWorking || this.#socket.destroyed) return;
    this.#isWorking = true;
    const hasMore = this.#carryOut();
    this.#isWorking = false;
    this.#flush();
    if (this.#places.length === 0 && (this.#isEnding || (this.#isLast && !hasMore))) this.#part();
    // What is not read yet is kept by the system, and by the client.
    else if (hasMore) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  /** The last answer is to arrive, so what the client still sends is read and thrown away for a moment. */
  #part(): void {
    if (!this.#socket.writableEnded) this.#socket.end(() => setTimeout(() => this.#socket.destroy(), PARTING_MS).unref());
    this.#isEnding = true;
    this.#socket.resume();
  }

  /** Returns whether something is left that could not begin. */
  #carryOut(): boolean {
    let untilMs = Infinity;
    for (let begun = 1; !this.#isEnding; begun++) {
      if (this.#mustWait()) return true;
      const given = this.#next ?? this.#read();
      this.#next = undefined;
      if (given === undefined) return false;
      if (!this.#begin(given)) {
        this.#next = given;
        return true;
      }
      // Most packets hold one command: for those the clock is not read.
      if (begun === 2) untilMs = performance.now() + SLICE_MS;
      if (begun % LOOK_EVERY === 0 && performance.now() > untilMs) {
        setImmediate(() => this.#work());
        return true;
      }
    }
    return false;
  }

  #mustWait(): boolean {
    if (this.#replyBytes > REPLY_BYTES_MAX) this.#flush();
    return this.#isAlone || this.#places.length >= PLACES_MAX || this.#socket.writableNeedDrain || !this.#deps.gate.isOpen;
  }

  #read(): readonly Buffer[] | undefined {
    try {
      return this.#reader.next();
    } catch (error) {
      // Where the next command begins is not known any more.
      this.#answer(this.#refusal(error));
      this.#isEnding = true;
      return undefined;
    }
  }

  /** False when it has to wait for what is under way. */
  #begin([word, ...given]: readonly Buffer[]): boolean {
    const name = word!.toString("latin1").toUpperCase();
    const command = COMMANDS.get(name);
    if (name === "SELECT") this.#hasNoDatabase = given.length !== 1 || !/^-?0+$/.test(given[0]!.toString("latin1"));
    if (this.transaction.isOpen && SESSION_TABLE.get(name)?.isOfTransactions !== true && !OF_HTTP.has(name)) {
      this.#queue(name, command, given);
      return true;
    }
    if (this.protocol === 2 && this.subscriptions.count > 0 && SESSION_TABLE.get(name)?.isOfListeners !== true && !OF_HTTP.has(name)) {
      this.#answer(this.#refusal(new Refused(`ERR Can't execute '${name.slice(0, 40).toLowerCase()}': ${ONLY_LISTENS}`)));
      return true;
    }
    const effect = command === undefined ? "read" : effectOf(command, given);
    const mayPipeline = effect === "write" && !this.#deps.store.changes.isReserving;
    if (!mayPipeline && this.#places.length > 0) return false;
    try {
      const reply = command === undefined ? this.#runForSession(name, given) : this.#run(command, given);
      if (!(reply instanceof Promise)) this.#answer(reply);
      else this.#await(reply, effect !== "write");
    } catch (error) {
      this.#answer(this.#refusal(error));
    }
    return true;
  }

  /** Between MULTI and EXEC. */
  #queue(name: string, command: Command | undefined, given: readonly Buffer[]): void {
    try {
      const session = QUEUED_SESSION_COMMANDS.has(name) ? SESSION_TABLE.get(name)! : undefined;
      if (session !== undefined) {
        checkCount(session, given);
        return this.#answer(this.transaction.queue({ ...session, run: (_, kept) => session.run(this, kept) }, given));
      }
      if (command === undefined)
        throw new Refused(SESSION_TABLE.has(name) ? `ERR ${name} cannot be a part of a transaction` : whyUnknown(name));
      if (command.looksAtAll === true) throw new Refused(`ERR ${name} looks at all keys and cannot be a part of a transaction`);
      this.#admit(command, given);
      this.#answer(this.transaction.queue(command, given));
    } catch (error) {
      this.transaction.break();
      this.#answer(this.#refusal(error));
    }
  }

  #run(command: Command, given: readonly Buffer[]): Reply | Promise<Reply> {
    this.#admit(command, given);
    return command.run(this.#deps.store, given);
  }

  /** Counts a data command, and throws Refused unless this connection may run it. */
  #admit(command: Command, given: readonly Buffer[]): void {
    const does = command.effect === "read" ? "read" : "write";
    this.#deps.counts[does]++;
    this.#checkRole(does);
    checkCount(command, given);
    if (this.#hasNoDatabase && !WITHOUT_DATABASE.has(command.name))
      throw new Refused("ERR no database is selected, because the last SELECT failed: there is only database 0; send SELECT 0");
    if (does === "write") this.#written.note(command, given);
  }

  #runForSession(name: string, given: readonly Buffer[]): Reply | Promise<Reply> {
    this.#deps.counts.other++;
    if (OF_HTTP.has(name)) {
      this.#deps.log.write(
        "warn",
        "somebody sent HTTP in the middle of the Redis protocol, as a page in a browser might: the connection was ended",
      );
      this.#socket.destroy();
      this.#isEnding = true;
    }
    const command = SESSION_TABLE.get(name);
    if (command?.isFirst !== true) this.#checkRole("read");
    if (command === undefined) throw new Refused(whyUnknown(name));
    checkCount(command, given);
    return command.run(this, given);
  }

  /** Throws Refused. */
  #checkRole(does: "read" | "write"): void {
    const { access } = this.#deps;
    if (access?.tokens === undefined) return;
    const tokens = access.tokens();
    if (tokens !== this.#knownBy) {
      this.#knownBy = tokens;
      this.#role = this.#token === undefined ? undefined : readerIn(tokens, this.#token);
    }
    if (this.#role === undefined) throw new Refused("NOAUTH Authentication required: a token is needed here, with AUTH TOKEN");
    if (this.#role === "ro" && does === "write") {
      throw new Refused("NOPERM this token may read and not write: take one that the token file lists with rw");
    }
  }

  #answer(reply: Reply): void {
    if (this.#places.length > 0) this.#places.push({ reply });
    else this.#send(reply);
  }

  #await(work: Promise<Reply>, isAlone: boolean): void {
    const place: Place = { reply: undefined };
    this.#places.push(place);
    this.#isAlone = isAlone;
    const onReply = (reply: Reply): void => {
      place.reply = reply;
      if (isAlone) this.#isAlone = false;
      if (this.#isScheduled) return;
      // What becomes durable together is answered together.
      this.#isScheduled = true;
      process.nextTick(() => this.#sendReady());
    };
    work.then(onReply, (error: unknown) => onReply(this.#refusal(error)));
  }

  #sendReady(): void {
    this.#isScheduled = false;
    let ready = 0;
    for (; ready < this.#places.length; ready++) {
      const { reply } = this.#places[ready]!;
      if (reply === undefined) break;
      this.#send(reply);
    }
    this.#places.splice(0, ready);
    this.#work();
  }

  #send(reply: Reply): void {
    this.#replies.push(reply);
    if (reply instanceof Uint8Array) this.#replyBytes += reply.length;
  }

  #flush(): void {
    if (this.#replies.length === 0) return;
    const bytes = encodeReplies(this.#replies, this.protocol);
    this.#replies = [];
    this.#replyBytes = 0;
    if (this.#socket.writable) this.#socket.write(bytes);
  }

  #refusal(error: unknown): Refused {
    this.#deps.counts.refused++;
    const refused = refusedBy(error);
    if (refused !== undefined) return refused;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#deps.log.write("error", `a command failed in a way that it should not: ${text}`);
    return INTERNAL;
  }
}

/** A token for metrics is nothing here. */
function readerIn(tokens: Tokens | undefined, token: string): "ro" | "rw" | undefined {
  const role = tokens?.roleOf(token);
  return role === "metrics" ? undefined : role;
}

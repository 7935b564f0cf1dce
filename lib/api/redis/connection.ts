/**
 * One Redis client connection. Replies are sent in the order of the commands.
 *
 * Pipelined writes are submitted without waiting for each other, so they share a group commit. A command that reads waits until the writes
 * before it are durable, and so sees them.
 */
import type { Socket } from "node:net";
import type { Log } from "../../core/ports.ts";
import type { Channels, Subscriber, Subscriptions } from "../commands/pubsub/channels.ts";
import { checkArity, runRouted, type Command, type Store } from "../commands/command.ts";
import { COMMANDS } from "../commands/commands.ts";
import type { KeyEvents } from "../commands/pubsub/key-events.ts";
import { CommandReader, type ReaderLimits } from "./reader.ts";
import { unknownCommandMessage } from "../commands/unsupported.ts";
import { encodeReplies, CommandError, toCommandError, type Protocol, type Reply } from "../commands/reply.ts";
import { SESSION_COMMANDS, type NodeInfo, type Session, type SessionCommand } from "./session.ts";
import { effectOf } from "../commands/strings.ts";
import { Transaction } from "../commands/transactions/transaction.ts";
import { createWriteTracker, type WriteTracker } from "./wait.ts";

export type Role = "metrics" | "ro" | "rw";

/** The current tokens. The token file may change at any time. */
export interface Tokens {
  roleOf(token: string): Role | undefined;
}

/** The same rules as over HTTP. */
export interface ConnectionAccess {
  /** Undefined if clients need no token. */
  readonly tokens: (() => Tokens | undefined) | undefined;
  /** The reason to reject this connection, if any. */
  denialFor(socket: Socket): string | undefined;
  onDenied(from: string, problem: string): void;
}

/** Commands since startup. A failed command is counted under its kind and also in `refused`. */
export interface CommandCounts {
  read: number;
  write: number;
  /** Session commands and unknown commands. */
  other: number;
  refused: number;
}

export interface ConnectionDeps {
  readonly counts: CommandCounts;
  readonly store: Store;
  /** Undefined disables access control. */
  readonly access: ConnectionAccess | undefined;
  /** Commands wait until the node has contacted its peers. */
  readonly gate: { readonly isOpen: boolean; readonly opened: Promise<void> };
  readonly about: NodeInfo;
  readonly log: Log;
  readonly limits: ReaderLimits;
}

/** A slot in the queue of replies; undefined while its command is running. */
interface ReplySlot {
  reply: Reply | undefined;
}

const SESSION_TABLE: ReadonlyMap<string, SessionCommand> = new Map(SESSION_COMMANDS.map((command) => [command.name, command]));

/** Session commands that MULTI queues. */
const QUEUED_SESSION_COMMANDS = new Set(["PING", "ECHO", "UNWATCH"]);

/** Commands of the shared table that touch no key. */
const WITHOUT_DATABASE = new Set(["PUBLISH", "SCRIPT", "TIME"]);

/** These words start lines of an HTTP request. A web page could send one with Redis commands in its body. */
const HTTP_WORDS = new Set(["POST", "HOST:"]);

/** Before authentication: just enough for AUTH or HELLO. */
const UNAUTHENTICATED_LIMITS: ReaderLimits = { argumentsMax: 10, bytesMax: 16 * 1024 };

/** Pending replies per connection. */
const SLOTS_MAX = 1_000;

/** How long one client may run before yielding, and after how many commands the time is checked. */
const SLICE_MS = 2;
const CLOCK_CHECK_EVERY = 32;

/** Buffered replies are flushed at this size, so that backpressure from the socket takes effect. */
const REPLY_BYTES_MAX = 256 * 1024;

const LINGER_MS = 500;

const SUBSCRIBED_MODE_HINT =
  "a subscribed client can only send (P)SUBSCRIBE, (P)UNSUBSCRIBE, PING and QUIT, unless it uses RESP3 (HELLO 3)";

const INTERNAL = new CommandError("ERR internal error; see the node's log");

/** A subscriber with more unread bytes than this is disconnected. */
const UNREAD_BYTES_MAX = 8 * 1024 * 1024;

export class Connection implements Session, Subscriber {
  readonly id: number;
  name = "";
  protocol: Protocol = 2;
  readonly transaction: Transaction;
  readonly subscriptions: Subscriptions;
  readonly #socket: Socket;
  readonly #deps: ConnectionDeps;
  readonly #reader: CommandReader;
  readonly #writeTracker: WriteTracker;
  #token: string | undefined;
  #role: Role | undefined;
  /** The token set from which `#role` was derived. */
  #roleSource: Tokens | undefined;
  #replies: Reply[] = [];
  #replyBytes = 0;
  readonly #slots: ReplySlot[] = [];
  /** A parsed command that waits for the running commands to finish. */
  #next: readonly Buffer[] | undefined;
  /** The running command must finish before the next one starts. */
  #isExclusive = false;
  /** The last SELECT named a database that does not exist. A client that ignores the error must not touch database 0 instead. */
  #hasNoDatabase = false;
  #isEnding = false;
  #isInputClosed = false;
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
    this.#writeTracker = createWriteTracker(deps.store.values.kv, deps.store.keyspace);
    this.#reader = new CommandReader(deps.access?.tokens === undefined ? deps.limits : UNAUTHENTICATED_LIMITS);
    if (!deps.gate.isOpen) void deps.gate.opened.then(() => this.#work());
    socket.on("drain", () => this.#work());
  }

  get about(): NodeInfo {
    return this.#deps.about;
  }

  get channels(): Channels {
    return this.#deps.store.channels;
  }

  get keyEvents(): KeyEvents {
    return this.#deps.store.keyEvents;
  }

  /** The connection is only waiting for the rest of a partly received command. */
  get isStalled(): boolean {
    return this.#slots.length === 0 && this.#next === undefined && this.#reader.hasPartialCommand;
  }

  /** A token is required, and the client has not sent one. */
  get isUnauthenticated(): boolean {
    return this.#deps.access?.tokens !== undefined && this.#token === undefined;
  }

  receive(packet: Buffer): void {
    if (this.#isEnding) return;
    this.#reader.push(packet);
    this.#work();
  }

  setProtocol(protocol: Protocol): void {
    this.#flush();
    this.protocol = protocol;
  }

  authenticate(token: string, namesUser: boolean): void {
    const { access, limits } = this.#deps;
    if (access?.tokens === undefined) {
      // Like Redis, whose default user accepts any password until one is set.
      if (namesUser) return;
      throw new CommandError(
        "ERR AUTH <password> called without any password configured for the default user: this node does not use tokens",
      );
    }
    const tokens = access.tokens();
    const role = dataRoleOf(tokens, token);
    if (role === undefined) {
      access.onDenied(this.#socket.remoteAddress ?? "a closed connection", "the token is not in this node's token file");
      throw new CommandError("WRONGPASS invalid username-password pair: the token is not in this node's token file");
    }
    [this.#token, this.#role, this.#roleSource] = [token, role, tokens];
    this.#reader.limits = limits;
  }

  waitFor(peers: number, timeoutMs: number): Promise<number> {
    return this.#writeTracker.waitFor(peers, timeoutMs);
  }

  /** Disconnects the client if its token was revoked. A subscriber may never send another command that would be checked. */
  recheckToken(): void {
    const tokens = this.#deps.access?.tokens;
    if (tokens === undefined || this.#token === undefined || dataRoleOf(tokens(), this.#token) !== undefined) return;
    this.#socket.end("-NOAUTH the token has been revoked\r\n", () => this.#socket.destroy());
  }

  checkAuthenticated(): void {
    this.#checkRole("read");
  }

  checkWriter(): void {
    this.#checkRole("write");
  }

  /** Sends a pub/sub message. */
  sendMessage(bytes: Buffer): void {
    if (this.#isEnding || !this.#socket.writable) return;
    try {
      this.#checkRole("read");
      if (this.#socket.writableLength > UNREAD_BYTES_MAX)
        throw new CommandError(`it has more than ${UNREAD_BYTES_MAX} bytes of unread messages`);
    } catch (error) {
      this.#deps.log.write("warn", `disconnected a subscriber: ${error instanceof Error ? error.message : String(error)}`);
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

  /** The client has closed its side. Commands that it has already sent still run. */
  finish(): void {
    this.#isInputClosed = true;
    this.#work();
  }

  /** Runs the received commands that can start now. */
  #work(): void {
    if (this.#isWorking || this.#socket.destroyed) return;
    this.#isWorking = true;
    const hasMore = this.#runCommands();
    this.#isWorking = false;
    this.#flush();
    if (this.#slots.length === 0 && (this.#isEnding || (this.#isInputClosed && !hasMore))) this.#closeGracefully();
    // Backpressure: unread input stays in the kernel's buffers and with the client.
    else if (hasMore) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  /** Reads and discards input for a moment before closing, so that a TCP reset does not destroy the last reply. */
  #closeGracefully(): void {
    if (!this.#socket.writableEnded) this.#socket.end(() => setTimeout(() => this.#socket.destroy(), LINGER_MS).unref());
    this.#isEnding = true;
    this.#socket.resume();
  }

  /** Returns true if a command could not start yet. */
  #runCommands(): boolean {
    let untilMs = Infinity;
    for (let begun = 1; !this.#isEnding; begun++) {
      if (this.#mustWait()) return true;
      const args = this.#next ?? this.#read();
      this.#next = undefined;
      if (args === undefined) return false;
      if (!this.#begin(args)) {
        this.#next = args;
        return true;
      }
      // Most packets hold one command, which needs no clock read.
      if (begun === 2) untilMs = performance.now() + SLICE_MS;
      if (begun % CLOCK_CHECK_EVERY === 0 && performance.now() > untilMs) {
        setImmediate(() => this.#work());
        return true;
      }
    }
    return false;
  }

  #mustWait(): boolean {
    if (this.#replyBytes > REPLY_BYTES_MAX) this.#flush();
    return this.#isExclusive || this.#slots.length >= SLOTS_MAX || this.#socket.writableNeedDrain || !this.#deps.gate.isOpen;
  }

  #read(): readonly Buffer[] | undefined {
    try {
      return this.#reader.next();
    } catch (error) {
      // After a protocol error, the start of the next command cannot be found.
      this.#reply(this.#errorReply(error));
      this.#isEnding = true;
      return undefined;
    }
  }

  /** Returns false if the command must wait for the running ones. */
  #begin([word, ...args]: readonly Buffer[]): boolean {
    const name = word!.toString("latin1").toUpperCase();
    const command = COMMANDS.get(name);
    if (name === "SELECT") this.#hasNoDatabase = args.length !== 1 || !/^-?0+$/.test(args[0]!.toString("latin1"));
    if (this.transaction.isOpen && SESSION_TABLE.get(name)?.runsInsideMulti !== true && !HTTP_WORDS.has(name)) {
      this.#queue(name, command, args);
      return true;
    }
    if (
      this.protocol === 2 &&
      this.subscriptions.count > 0 &&
      SESSION_TABLE.get(name)?.allowedWhileSubscribed !== true &&
      !HTTP_WORDS.has(name)
    ) {
      this.#reply(this.#errorReply(new CommandError(`ERR Can't execute '${name.slice(0, 40).toLowerCase()}': ${SUBSCRIBED_MODE_HINT}`)));
      return true;
    }
    const effect = command === undefined ? "read" : effectOf(command, args);
    const { changes, routed } = this.#deps.store;
    // A write that goes to another node could be overtaken by the next one.
    const isOrdered = effect === "write" && routed?.isLocal(command!, args) !== false;
    const mayPipeline = isOrdered && !changes.isReserving;
    if (!mayPipeline && this.#slots.length > 0) return false;
    try {
      const reply = command === undefined ? this.#runForSession(name, args) : this.#run(command, args);
      if (!(reply instanceof Promise)) this.#reply(reply);
      else this.#await(reply, !isOrdered);
    } catch (error) {
      this.#reply(this.#errorReply(error));
    }
    return true;
  }

  /** Between MULTI and EXEC. */
  #queue(name: string, command: Command | undefined, args: readonly Buffer[]): void {
    try {
      const session = QUEUED_SESSION_COMMANDS.has(name) ? SESSION_TABLE.get(name)! : undefined;
      if (session !== undefined) {
        checkArity(session, args);
        return this.#reply(this.transaction.queue({ ...session, run: (_, queuedArgs) => session.run(this, queuedArgs) }, args));
      }
      if (command === undefined)
        throw new CommandError(SESSION_TABLE.has(name) ? `ERR ${name} is not allowed in a transaction` : unknownCommandMessage(name));
      if (command.readsAllKeys === true) throw new CommandError(`ERR ${name} reads all keys, so it is not allowed in a transaction`);
      this.#admit(command, args);
      this.#reply(this.transaction.queue(command, args));
    } catch (error) {
      this.transaction.break();
      this.#reply(this.#errorReply(error));
    }
  }

  #run(command: Command, args: readonly Buffer[]): Reply | Promise<Reply> {
    this.#admit(command, args);
    return runRouted(this.#deps.store, command, args);
  }

  /** Counts a data command, and throws CommandError unless this connection may run it. */
  #admit(command: Command, args: readonly Buffer[]): void {
    const needed = command.effect === "read" ? "read" : "write";
    this.#deps.counts[needed]++;
    this.#checkRole(needed);
    checkArity(command, args);
    if (this.#hasNoDatabase && !WITHOUT_DATABASE.has(command.name))
      throw new CommandError("ERR no database is selected, because the last SELECT failed: there is only database 0; send SELECT 0");
    if (needed === "write") this.#writeTracker.note(command, args);
  }

  #runForSession(name: string, args: readonly Buffer[]): Reply | Promise<Reply> {
    this.#deps.counts.other++;
    if (HTTP_WORDS.has(name)) {
      this.#deps.log.write("warn", "closed a Redis connection that sent HTTP; this may be a cross-protocol attack from a web page");
      this.#socket.destroy();
      this.#isEnding = true;
    }
    const command = SESSION_TABLE.get(name);
    if (command?.allowedBeforeAuth !== true) this.#checkRole("read");
    if (command === undefined) throw new CommandError(unknownCommandMessage(name));
    checkArity(command, args);
    return command.run(this, args);
  }

  /** Throws CommandError. */
  #checkRole(needed: "read" | "write"): void {
    const { access } = this.#deps;
    if (access?.tokens === undefined) return;
    const tokens = access.tokens();
    if (tokens !== this.#roleSource) {
      this.#roleSource = tokens;
      this.#role = this.#token === undefined ? undefined : dataRoleOf(tokens, this.#token);
    }
    if (this.#role === undefined) throw new CommandError("NOAUTH Authentication required: send AUTH TOKEN");
    if (this.#role === "ro" && needed === "write") {
      throw new CommandError("NOPERM this token is read-only: use one that the token file lists with rw");
    }
  }

  #reply(reply: Reply): void {
    if (this.#slots.length > 0) this.#slots.push({ reply });
    else this.#send(reply);
  }

  #await(work: Promise<Reply>, isExclusive: boolean): void {
    const slot: ReplySlot = { reply: undefined };
    this.#slots.push(slot);
    this.#isExclusive = isExclusive;
    const onReply = (reply: Reply): void => {
      slot.reply = reply;
      if (isExclusive) this.#isExclusive = false;
      if (this.#isScheduled) return;
      // The replies of one group commit are sent together.
      this.#isScheduled = true;
      process.nextTick(() => this.#sendReady());
    };
    work.then(onReply, (error: unknown) => onReply(this.#errorReply(error)));
  }

  #sendReady(): void {
    this.#isScheduled = false;
    let ready = 0;
    for (; ready < this.#slots.length; ready++) {
      const { reply } = this.#slots[ready]!;
      if (reply === undefined) break;
      this.#send(reply);
    }
    this.#slots.splice(0, ready);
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

  #errorReply(error: unknown): CommandError {
    this.#deps.counts.refused++;
    const commandError = toCommandError(error);
    if (commandError !== undefined) return commandError;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#deps.log.write("error", `a command failed unexpectedly: ${text}`);
    return INTERNAL;
  }
}

/** A metrics token gives no access over Redis. */
function dataRoleOf(tokens: Tokens | undefined, token: string): "ro" | "rw" | undefined {
  const role = tokens?.roleOf(token);
  return role === "metrics" ? undefined : role;
}

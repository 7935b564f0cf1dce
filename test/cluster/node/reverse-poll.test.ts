/** Reverse polling between two nodes of which only one can connect, on a simulated network and clock. */
import test from "ava";
import { createPeerList } from "../../../lib/cluster/membership/membership.ts";
import { Context } from "../../../lib/core/data/context.ts";
import type { Message, Ping } from "../../../lib/core/wire/message.ts";
import { WAIT_MS } from "../../../lib/core/wire/transport.ts";
import { TRUST } from "../../../lib/core/time/time-report.ts";
import { Poller } from "../../../lib/cluster/node/poller.ts";
import { ReversePolling } from "../../../lib/cluster/node/reverse-poll.ts";
import { at } from "../../support/deterministic.ts";
import { compared, including, related } from "../../support/explained.ts";
import { REFUSED } from "../../../lib/core/interface/problems.ts";

const LINK_MS = 10;
const summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 1, context: "c".repeat(8) };

interface Host {
  readonly name: string;
  /** Generated at the host's start. */
  instance: string;
  readonly reversePolling: ReversePolling;
  /** The messages that its node received, with their apparent senders. */
  readonly received: string[];
  readonly up: Set<string>;
  /** The exchange numbers of the pongs that it received. */
  readonly pongs: number[];
  ping(to: string): void;
  push(to: string): void;
}

/** Hosts on links with latency. `shut` contains "from→to" if `from` cannot connect to `to`. */
class Town {
  nowMs = 0;
  readonly hosts = new Map<string, Host>();
  readonly shut = new Set<string>();
  /** The open polls, and all polls made. */
  waiting = 0;
  made = 0;
  exchange = 0;
  /** A proxy fails each poll that is held for longer. */
  proxyMs = Infinity;
  failed = 0;
  #due: { readonly atMs: number; readonly run: () => void }[] = [];

  later(afterMs: number, run: () => void): void {
    this.#due.push({ atMs: this.nowMs + afterMs, run });
    this.#due.sort((a, b) => a.atMs - b.atMs);
  }

  pass(ms: number): void {
    const untilMs = this.nowMs + ms;
    while (this.#due[0] !== undefined && this.#due[0].atMs <= untilMs) {
      const { atMs, run } = this.#due.shift()!;
      this.nowMs = atMs;
      run();
    }
    this.nowMs = untilMs;
  }

  addHost(name: string, pingEveryMs?: number): Host {
    const [received, up]: [string[], Set<string>] = [[], new Set()];
    const known = new Set<string>();
    const pingOf = (kind: Ping["kind"], exchange: number): Ping => ({
      kind,
      exchange,
      name,
      address: name,
      instance: host.instance,
      summary,
    });
    const receive = (from: string, message: Message, reply?: (message: Message | undefined) => void): void => {
      received.push(`${message.kind} of ${from}`);
      if (message.kind === "pong") {
        up.add(from);
        host.pongs.push(message.exchange);
      }
      if (message.kind === "ping") {
        known.add(message.address);
        reply?.(pingOf("pong", message.exchange));
        if (!up.has(message.address)) host.ping(message.address);
      }
      if (message.kind === "push") reply?.({ kind: "push-ack", exchange: message.exchange, accepted: true });
    };
    const unreachable = (to: string): void => {
      received.push(`${to} is not reached`);
      up.delete(to);
    };
    const reversePolling = new ReversePolling({
      address: name,
      pingEveryMs,
      transport: { send: (to, message) => this.#send(host, to, message) },
      poll: (to, message, waits, onResponse) => this.#sendPoll(host, to, message, waits, onResponse),
      node: { receive, unreachable },
      membership: { findNode: () => undefined, find: (address) => (known.has(address) ? ({ isUp: up.has(address) } as never) : undefined) },
      clock: { now: () => at(this.nowMs) },
      later: (afterMs, run) => this.later(afterMs, run),
    });
    const host: Host = {
      ...{ name, instance: `${name}1`.padEnd(8), reversePolling, received, up, pongs: [] },
      ping: (to) => reversePolling.send(to, pingOf("ping", ++this.exchange)),
      push: (to) => reversePolling.send(to, { kind: "push", exchange: ++this.exchange, entries: [], context: new Context() }),
    };
    this.hosts.set(name, host);
    return host;
  }

  #send(from: Host, to: string, message: Message): void {
    this.later(LINK_MS, () => {
      const host = this.hosts.get(to);
      if (host === undefined || this.shut.has(`${from.name}→${to}`)) return from.reversePolling.unreachable(to, REFUSED);
      host.reversePolling.request(from.name, message, (reply) => {
        if (reply !== undefined) this.later(LINK_MS, () => from.reversePolling.receive(to, reply));
      });
    });
  }

  #sendPoll(
    from: Host,
    to: string,
    message: Message,
    waits: boolean,
    onResponse: (response: Message | undefined | "failed") => void,
  ): void {
    if (waits) this.made++;
    this.later(LINK_MS, () => {
      const host = this.hosts.get(to);
      if (host === undefined || this.shut.has(`${from.name}→${to}`)) return onResponse("failed");
      if (!waits) return onResponse(host.reversePolling.acceptReply(message) ? undefined : "failed");
      this.waiting++;
      const cutMs = this.nowMs + this.proxyMs;
      const end = host.reversePolling.wait(message as Ping, (response) => {
        this.waiting--;
        const result = this.nowMs < cutMs ? response : (this.failed++, "failed");
        this.later(LINK_MS, () => onResponse(result));
      });
      if (cutMs < Infinity) this.later(this.proxyMs, end);
    });
  }
}

/** Two hosts that have met. `home` can connect to `office`, but not the reverse. */
function connectedPair(pingEveryMs?: number) {
  const town = new Town();
  const [office, home] = [town.addHost("office"), town.addHost("home", pingEveryMs)];
  town.shut.add("office→home");
  home.ping("office");
  town.pass(2_000);
  return { town, office, home };
}

test("a peer that replies but never pings is polled, and then pings back", (t) => {
  const { town, office, home } = connectedPair();
  t.true(...related(office.up, "has", "home"));
  t.true(...related(home.up, "has", "office"));
  t.is(town.waiting, 1);
  t.deepEqual([office.reversePolling.sideOf("home"), home.reversePolling.sideOf("office")], ["peer", "this-node"]);
});

test("a push and its acknowledgement arrive without delay, as over a direct connection", (t) => {
  const { town, office, home } = connectedPair();
  for (let i = 0; i < 3; i++) office.push("home");
  [office.received.length, home.received.length] = [0, 0];
  town.pass(6 * LINK_MS);
  t.deepEqual(home.received, ["push of office", "push of office"], "only the latest queued push is kept");
  t.deepEqual(office.received, ["push-ack of home", "push-ack of home"]);
});

test("a node that does not poll is reported as the connecting side, until shortly after it stops", (t) => {
  const { town, office, home } = connectedPair();
  home.reversePolling.close();
  town.shut.add("office→home");
  town.pass(WAIT_MS + 5_000);
  office.ping("home");
  town.pass(100);
  t.is(office.reversePolling.sideOf("home"), undefined);
  for (let i = 0; i < 4; i++) {
    home.ping("office");
    town.pass(10_000);
  }
  t.false(...related(office.up, "has", "home"));
  t.is(office.reversePolling.sideOf("home"), "peer");
  town.pass(60_000);
  t.is(office.reversePolling.sideOf("home"), undefined);
});

test("nodes that can connect to each other never poll", (t) => {
  const town = new Town();
  const [a, b] = [town.addHost("a"), town.addHost("b")];
  a.ping("b");
  town.pass(60_000);
  t.true(...related(a.up, "has", "b"));
  t.true(...related(b.up, "has", "a"));
  t.is(town.made, 0);
});

test("an idle poller keeps one request open, for less than a proxy's timeout", (t) => {
  const { town, office, home } = connectedPair();
  const before = town.made;
  office.received.length = 0;
  for (let second = 0; second < 80; second++) {
    town.pass(1_000);
    if (second % 10 === 0) {
      home.ping("office");
      office.ping("home");
    }
    t.true(...compared(town.waiting, "<=", 1));
  }
  t.true(town.made - before <= 80_000 / WAIT_MS + 9, `${town.made - before} visits`);
  t.true(...compared(WAIT_MS, "<", 10_000));
  t.false(...including(office.received, "home is not reached"));
});

test("with rare pings a poll is held as long, unless a proxy ends it sooner", (t) => {
  const { town, office, home } = connectedPair(60_000);
  const pollsIn = (ms: number): number => {
    const before = town.made;
    town.pass(ms);
    return town.made - before;
  };
  t.is(pollsIn(630_000), 10);
  town.proxyMs = 20_000;
  town.pass(300_000);
  t.is(town.failed, 2);
  t.true(...compared(pollsIn(600_000), ">", 30));
  office.push("home");
  town.pass(100);
  t.deepEqual([home.received.at(-1), town.failed], ["push of office", 2]);
});

test("a poller that stops becomes unreachable, and is reachable again when it resumes", (t) => {
  const { town, office } = connectedPair();
  town.shut.add("home→office");
  town.pass(WAIT_MS + 5_000);
  office.ping("home");
  town.pass(100);
  t.is(office.received.at(-1), "home is not reached");
  town.shut.delete("home→office");
  town.pass(2_000);
  t.true(office.up.has("home"), "without waiting for a ping of either");
  t.is(town.waiting, 1);
});

test("a restarted peer is polled and gets no stale messages", (t) => {
  const { town, home } = connectedPair();
  town.hosts.delete("office");
  town.pass(WAIT_MS + 3_000);
  const office = town.addHost("office");
  town.pass(2_000);
  t.true(...related(office.up, "has", "home"));
  t.is(town.waiting, 1);
  t.is(home.reversePolling.sideOf("office"), "this-node");
});

test("polling ends as soon as the peer can connect", (t) => {
  const { town, office, home } = connectedPair();
  town.shut.clear();
  office.ping("home");
  town.pass(3_000);
  t.is(town.waiting, 0);
  t.deepEqual([office.reversePolling.sideOf("home"), home.reversePolling.sideOf("office")], [undefined, undefined]);
  const { made } = town;
  office.push("home");
  town.pass(60_000);
  t.is(home.received.at(-1), "push of office");
  t.is(town.made, made);
});

test("a former poller that has restarted is reached directly", (t) => {
  const { town, office, home } = connectedPair();
  home.reversePolling.close();
  town.pass(WAIT_MS + 5_000);
  office.ping("home");
  town.pass(100);
  t.false(...related(office.up, "has", "home"));
  town.shut.clear();
  town.addHost("home").instance = "home2".padEnd(8);
  office.ping("home");
  town.pass(100);
  t.true(...related(office.up, "has", "home"));
});

test("another node at the poller's address is not mistaken for the poller", (t) => {
  const { town, office, home } = connectedPair();
  town.shut.clear();
  const other = town.addHost("other");
  town.hosts.set("home", other);
  office.received.length = 0;
  office.ping("home");
  town.pass(100);
  t.is(office.received.filter((line) => line === "pong of home").length, 1, "only the pong that came through the poll");
  t.true(...including(home.received, "ping of office"));
  t.is(office.reversePolling.sideOf("home"), "peer");
});

test("a node that pings faster than the replies arrive still gets pongs", (t) => {
  const { town, office } = connectedPair();
  for (let i = 0; i < 100; i++) {
    office.ping("home");
    town.pass(1);
  }
  const { exchange } = town;
  town.pass(20 * LINK_MS);
  t.is(office.pongs.at(-1), exchange);
  t.true(office.pongs.length < 20, "not every ping is forwarded");
});

test("an unsolicited reply is ignored, and an expected reply is accepted only once", (t) => {
  const { town, office } = connectedPair();
  const ack: Message = { kind: "push-ack", exchange: 999_999, accepted: true };
  t.false(office.reversePolling.acceptReply(ack));
  office.push("home");
  town.pass(5 * LINK_MS);
  t.is(office.received.filter((line) => line === "push-ack of home").length, 1);
});

test("a poller's queue is bounded, and old messages are dropped", (t) => {
  const { town, office, home } = connectedPair();
  town.shut.add("home→office");
  const read = (exchange: number): Message => ({ kind: "read-request", exchange, key: "k", held: [] });
  for (let i = 0; i < 1_000; i++) office.reversePolling.send("home", read(1_000_000 + i));
  town.pass(1_000);
  town.shut.delete("home→office");
  home.received.length = 0;
  town.pass(3_900);
  const reads = home.received.filter((line) => line.startsWith("read-request")).length;
  t.true(reads > 10 && reads <= 64, `${reads} reads`);
});

test("a node that stops ends all open polls", (t) => {
  const { town, office, home } = connectedPair();
  office.reversePolling.close();
  t.is(town.waiting, 0);
  town.hosts.delete("office");
  home.reversePolling.close();
  const { made } = town;
  town.pass(60_000);
  t.is(town.made, made);
});

test("a poller keeps a suffixed address only while a member has that route", (t) => {
  const membership = createPeerList({ self: "hub", instance: "hub-----", peers: ["shop"], timeoutMs: 1_000 }, 0);
  const other = Object.assign(membership.find("shop")!, { status: "alive", instance: "other---" });
  const senders: string[] = [];
  const ignore = (): void => undefined;
  const hub = new ReversePolling({
    address: "hub",
    transport: { send: ignore },
    poll: ignore,
    node: { receive: (from) => void senders.push(from), unreachable: ignore },
    membership,
    clock: { now: () => ({ wallMs: 0, monotonicMs: 0 }) },
    later: ignore,
  });
  const poll = () => hub.wait({ kind: "ping", exchange: 1, name: "shop", address: "shop", instance: "AAAAAAAA", summary }, ignore);
  poll();
  const member = membership.learn(senders[0]!, 0)!;
  membership.remove(other);
  poll();
  membership.remove(member);
  poll();
  t.deepEqual(senders, ["shop#41414141", "shop#41414141", "shop"]);
});

test("only a pong that stands in for a later one has its age added to the error of its time", (t) => {
  const poller = new Poller(5_000, () => undefined);
  const ping = { kind: "ping", name: "a", address: "a", instance: "a", summary } as const;
  const time = { ms: 1, clockMs: 1, guessMs: 1, errorMs: 20, ageMs: 0, trust: TRUST.sure };
  const errorOf = (exchange: number) =>
    poller.matchReply({ ...ping, kind: "pong", exchange, extras: { time } }, 7_100)?.extras?.time?.errorMs;
  poller.send({ ...ping, exchange: 1 }, 0);
  poller.send({ ...ping, exchange: 1 }, 3_000);
  poller.send({ ...ping, exchange: 2 }, 7_000);
  t.deepEqual([errorOf(1), errorOf(2)], [7_120, 20]);
});

/** Remote sources for tests of routing: each is the Kv of another node in this process, behind a link that delays and loses messages. */
import { setImmediate } from "node:timers/promises";
import type { ExecutionContext } from "ava";
import { createCommandRunner } from "../../lib/api/commands/runner.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import { toKeyOperation, type KeyOperation, type LocalKv } from "../../lib/core/interface/operation.ts";
import type { Kv, KvOperation } from "../../lib/core/interface/kv.ts";
import type { KeyRouter, KeyWatcher, Source } from "../../lib/core/interface/remote.ts";
import { Policies } from "../../lib/core/policy/names.ts";
import { keepPage } from "../../lib/core/routing/kept-pages.ts";
import { localSource } from "../../lib/core/routing/local-source.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { startTestNode, type TestNode } from "./nodes.ts";

/** A double is used directly, or through the option `router`, whose sources get the public form. */
type AnyOperation = KeyOperation | KvOperation;

const typed = (operation: AnyOperation): KeyOperation => ("kind" in operation ? operation : toKeyOperation(operation));

export interface Double {
  readonly source: Source<AnyOperation>;
  readonly kv: Kv;
  /** The methods that were called, in order. */
  readonly calls: string[];
  isDown: boolean;
  /** Writes are applied, but their answers are lost. */
  losesAnswers: boolean;
  /** Awaited before a call reaches the holder. */
  before: (method: string) => Promise<unknown>;
}

export function createDouble(kv: Kv, kind: "agreed" | "ring", name = "holder"): Double {
  const inner = localSource(kv as LocalKv);
  const limits = kind === "agreed" ? { keys: 128, bytes: 1024 * 1024 } : undefined;
  const call = async <T>(method: string, work: () => T | Promise<T>, isWrite = false, keys = 0): Promise<T> => {
    double.calls.push(method);
    await double.before(method);
    if (double.isDown) throw new ConcordError("unavailable", `${name} does not answer`);
    if (keys > (limits?.keys ?? Infinity)) throw new ConcordError("too-large", "a request can have at most 128 keys");
    const result = await work();
    await setImmediate();
    if (isWrite && double.losesAnswers) throw new ConcordError("unknown-outcome", `${name} did not answer the write`);
    return result;
  };
  const runner = createCommandRunner({ kv: kv as LocalKv, policies: new Policies([]), nowMs: Date.now, toPeers: () => undefined });
  const runCommands: NonNullable<Source["runCommands"]> = (request, { isWrite, signal }) =>
    call("runCommands", () => runner.runForwarded(request, signal), isWrite);
  const source: Source<AnyOperation> = {
    kind,
    limits,
    read: (keys, options) => call("read", () => inner.read(keys, options), false, keys.length),
    write: (operations, options) => call("write", () => inner.write(operations.map(typed), options), true, operations.length),
    list: (options) => call("list", () => keepPage(kv.list(options))),
    count: (options) => call("count", () => inner.count(options)),
    conflicts: (options) => call("conflicts", () => keepPage(kv.conflicts(options))),
    why: (key) => call("why", () => inner.why(key)),
    holders: (key) => call("holders", () => inner.holders(key)),
    ...(kind === "ring" && { runCommands }),
  };
  const double: Double = { source, kv, calls: [], isDown: false, losesAnswers: false, before: () => setImmediate() };
  return double;
}

export interface DoubleRouter extends KeyRouter<AnyOperation> {
  /** Tells all watchers that they may have missed changes. */
  signalGap(): void;
}

export function routerOver(
  doubles: readonly Double[],
  place: (key: string) => Double | undefined,
  more: Partial<KeyRouter<AnyOperation>> = {},
): DoubleRouter {
  const watchers = new Set<KeyWatcher>();
  return {
    route: (key) => place(key)?.source,
    sources: () => doubles.map(({ source }) => source),
    watch(prefix, watcher) {
      watchers.add(watcher);
      const stops = doubles.map(({ kv }) => kv.watch(prefix, (event) => watcher.onEvent(event)));
      return () => [...stops, () => watchers.delete(watcher)].forEach((stop) => void stop());
    },
    signalGap: () => watchers.forEach((watcher) => watcher.onGap()),
    ...more,
  };
}

export interface RoutedNode {
  readonly node: TestNode;
  readonly router: DoubleRouter;
  /** Holds the keys `lock:…`. */
  readonly agreed: Double;
  /** Hold the keys whose tag, or else whose name, starts with `x` and with `y`. All other keys are on `node`. */
  readonly x: Double;
  readonly y: Double;
}

/** A node with both kinds of sources. A key's slot is the first character of its `{tag}`, or of its name. */
export async function startRoutedNode(t: ExecutionContext, options: Partial<ServeOptions> = {}): Promise<RoutedNode> {
  const start = async (kind: "agreed" | "ring", name: string) => createDouble((await startTestNode(t, options)).kv, kind, name);
  const [agreed, x, y] = await Promise.all([start("agreed", "member e1"), start("ring", "node x1"), start("ring", "node y1")]);
  const letterOf = (key: string): string | undefined => (key.startsWith("lock:") ? undefined : (/\{(.)/.exec(key)?.[1] ?? key[0]));
  const place = (key: string): Double | undefined => (key.startsWith("lock:") ? agreed : { x, y }[letterOf(key)!]);
  const router = routerOver([agreed, x, y], place, {
    slotOf: (key) => letterOf(key)?.charCodeAt(0),
    covers: (prefix) => prefix.startsWith("lock:"),
    sources: (prefix) => (prefix.startsWith("lock:") ? [agreed] : [agreed, x, y]).map(({ source }) => source),
  });
  return { node: await startTestNode(t, { ...options, router }), router, agreed, x, y };
}

// @ts-nocheck -- only `npm run bench` installs the packages that this file imports
/**
 * Okra is a prolly tree: a Merkle tree over sorted keys with content-defined page boundaries. Its `sync` descends into the pages that
 * differ. It has no transport and no conflict rule, so this file adds the cheapest possible ones:
 *
 * - The tree stores a nine-byte timestamp per key instead of the value. Leaves are sent as keys and timestamps, and inner nodes as first
 *   keys and hashes, in binary frames on one socket.
 * - Side b runs the sync, and the later timestamp wins. It then fetches the values that it lacks and sends those that a lacks.
 * - A delete leaves a permanent tombstone, because otherwise it would look like a new key on the other side.
 *
 * The sync needs one round trip per page, which would be slower on a real network.
 */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { sync, type Key, type Node, type SyncSource } from "@canvas-js/okra";
import { Tree } from "@canvas-js/okra-memory";
import { openProxy } from "../../support/proxy.ts";
import type { Teardown } from "../../support/teardown.ts";
import { FrameReader, readNode, readNodes, readRecords, writeNode, writeNodes, writeRecords, type OkraRecord } from "./okra-frames.ts";
import { startWatch, untilQuiet, type Measured, type System } from "./system.ts";
import type { Change, Side } from "./workload.ts";

interface OkraSide {
  tree: Tree;
  readonly values: Map<string, string>;
}

const REQUEST = { root: 0, children: 1, values: 2, take: 3 } as const;
const NO_KEY = new Uint8Array();

export async function createOkra(t: Teardown): Promise<System> {
  const sides: Readonly<Record<Side, OkraSide>> = { a: newSide(), b: newSide() };
  let clock = 1;
  let messages = 0;
  const server = createServer((socket) => serve(socket, sides.a, () => messages++));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const link = await openProxy(t, (server.address() as AddressInfo).port);
  const bytes = (): number => link.bytes;

  return {
    async load(before) {
      const stamp = stampOf(clock, "a", false);
      for (const side of Object.values(sides)) {
        for (const [key, value] of before) side.values.set(key, value);
        side.tree = await Tree.fromEntries(
          {},
          asyncOf([...before.keys()].map((key) => [Buffer.from(key), stamp] as [Uint8Array, Uint8Array])),
        );
      }
    },
    async change(side, changes) {
      clock++;
      await apply(
        sides[side],
        changes.map((change) => ({ ...change, stamp: stampOf(clock, side, change.value === undefined) })),
      );
    },
    async reconcile(): Promise<Measured> {
      const watch = startWatch();
      const socket = connect(link.port, "127.0.0.1").setNoDelay(true);
      await once(socket, "connect");
      await reconcileFrom(sides.b, requesterFor(socket));
      const times = watch();
      await untilQuiet(bytes);
      socket.destroy();
      return { bytes: bytes(), messages: 2 * messages, ...times };
    },
    contents: async (side) => sides[side].values,
    async close() {
      server.close();
    },
  };
}

type Requester = (kind: number, body: Uint8Array) => Promise<Uint8Array>;

async function reconcileFrom(mine: OkraSide, request: Requester): Promise<void> {
  const remote: SyncSource = {
    getRoot: async () => readNode(await request(REQUEST.root, NO_KEY)),
    getChildren: async (level: number, key: Key): Promise<Node[]> =>
      readNodes(await request(REQUEST.children, Buffer.concat([Uint8Array.of(level), key ?? NO_KEY])), level - 1),
    // Only called on the local tree.
    getNode: () => null,
  };
  const wanted: Uint8Array[] = [];
  const theyLack: OkraRecord[] = [];
  await mine.tree.read(async (local) => {
    for await (const { key, source, target } of sync(remote, local)) {
      if (target === null || (source !== null && Buffer.compare(source, target) > 0)) wanted.push(key);
      else theyLack.push(recordOf(mine, key, target));
    }
  });
  if (wanted.length > 0) await apply(mine, readRecords(await request(REQUEST.values, Buffer.from(JSON.stringify(wanted.map(textOf))))));
  if (theyLack.length > 0) await request(REQUEST.take, writeRecords(theyLack));
}

function serve(socket: Socket, side: OkraSide, count: () => void): void {
  const respondTo = async (frame: Buffer): Promise<Uint8Array> => {
    const body = frame.subarray(1);
    switch (frame[0]) {
      case REQUEST.root:
        return side.tree.read((tree) => writeNode(tree.getRoot()));
      case REQUEST.children:
        return side.tree.read((tree) => writeNodes(tree.getChildren(body[0]!, body.length === 1 ? null : body.subarray(1))));
      case REQUEST.values: {
        const keys = (JSON.parse(body.toString()) as string[]).map((key) => Buffer.from(key));
        return side.tree.read((tree) => writeRecords(keys.map((key) => recordOf(side, key, tree.get(key)!))));
      }
      default:
        await apply(side, readRecords(body));
        return NO_KEY;
    }
  };
  const reader = new FrameReader(socket, (frame) => {
    count();
    void respondTo(frame).then((response) => reader.send(response));
  });
}

/** The sync sends one request at a time. */
function requesterFor(socket: Socket): Requester {
  let onResponse: (frame: Buffer) => void = () => undefined;
  const reader = new FrameReader(socket, (frame) => onResponse(frame));
  return (kind, body) => {
    reader.send(Buffer.concat([Uint8Array.of(kind), body]));
    return new Promise((resolve) => (onResponse = resolve));
  };
}

function newSide(): OkraSide {
  return { tree: new Tree(), values: new Map() };
}

async function apply({ tree, values }: OkraSide, records: readonly (Change & { readonly stamp: Uint8Array })[]): Promise<void> {
  await tree.write((transaction) => {
    for (const { key, value, stamp } of records) {
      transaction.set(Buffer.from(key), stamp);
      if (value === undefined) values.delete(key);
      else values.set(key, value);
    }
  });
}

function recordOf({ values }: OkraSide, key: Uint8Array, stamp: Uint8Array): OkraRecord {
  return { key: textOf(key), value: values.get(textOf(key)), stamp };
}

/** A later write's stamp compares greater as bytes. */
function stampOf(time: number, side: Side, deleted: boolean): Uint8Array {
  const stamp = Buffer.alloc(9);
  stamp.writeUIntBE(time, 0, 6);
  stamp.write(side, 6);
  stamp[8] = deleted ? 1 : 0;
  return stamp;
}

function textOf(key: Uint8Array): string {
  return Buffer.from(key).toString();
}

async function* asyncOf<T>(all: Iterable<T>): AsyncGenerator<T> {
  for (const each of all) yield each;
}

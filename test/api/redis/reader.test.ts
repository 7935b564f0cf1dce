/** The parser gives the same commands wherever the packets are split. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { CommandReader } from "../../../lib/api/redis/reader.ts";
import { CommandError } from "../../../lib/api/commands/reply.ts";
import { holds } from "../../support/property.ts";

const LIMITS = { argumentsMax: 100, bytesMax: 10_000 };

function encode(command: readonly Uint8Array[]): Buffer {
  const parts = command.flatMap((given) => [Buffer.from(`$${given.length}\r\n`), given, Buffer.from("\r\n")]);
  return Buffer.concat([Buffer.from(`*${command.length}\r\n`), ...parts]);
}

/** Returns the parsed commands, and the protocol error if there is one. */
function readAll(packets: readonly Buffer[], limits = LIMITS): { readonly commands: string[][]; readonly problem: string | undefined } {
  const reader = new CommandReader(limits);
  const commands: string[][] = [];
  try {
    for (const packet of packets) {
      reader.push(packet);
      for (let command = reader.next(); command !== undefined; command = reader.next())
        commands.push(command.map((given) => given.toString("hex")));
    }
  } catch (error) {
    assert(error instanceof CommandError);
    return { commands, problem: error.message };
  }
  return { commands, problem: undefined };
}

function cut(bytes: Buffer, places: readonly number[]): Buffer[] {
  const ends = [...new Set(places.map((place) => place % (bytes.length + 1)))].sort((a, b) => a - b);
  return [...ends, bytes.length].map((end, i) => bytes.subarray(i === 0 ? 0 : ends[i - 1], end));
}

const places = fc.array(fc.nat(), { maxLength: 20 });

test("any bytes, split anywhere, are parsed as they were sent", async (t) => {
  const command = fc.array(fc.uint8Array({ maxLength: 40 }), { minLength: 1, maxLength: 5 });
  await holds(
    t,
    fc.property(fc.array(command, { maxLength: 6 }), places, (commands, where) => {
      const packets = cut(Buffer.concat(commands.map(encode)), where);
      const expected = commands.map((given) => given.map((bytes) => Buffer.from(bytes).toString("hex")));
      assert.deepEqual(readAll(packets), { commands: expected, problem: undefined });
    }),
  );
});

test("invalid input gives the same error wherever it is split, and never crashes the reader", async (t) => {
  const pieces = fc.constantFrom(
    "*1\r\n",
    "*2\r\n",
    "*-1\r\n",
    "$3\r\n",
    "$-1\r\n",
    "$9\r\n",
    "GET",
    "\r\n",
    "\n",
    "\r",
    " ",
    '"',
    "'",
    "\\x4",
    "1",
    "*",
    "$",
    "\xff",
  );
  await holds(
    t,
    fc.property(fc.array(pieces, { maxLength: 12 }), places, (texts, where) => {
      const bytes = Buffer.from(texts.join(""), "latin1");
      assert.deepEqual(readAll(cut(bytes, where)), readAll([bytes]));
    }),
  );
});

test("inline commands use the quoting rules of redis-cli", (t) => {
  const words = (line: string) => {
    const { commands, problem } = readAll([Buffer.from(line)]);
    return problem ?? commands.map((command) => command.map((hex) => Buffer.from(hex, "hex").toString("latin1")));
  };
  t.deepEqual(words('\r\nSET key  "a \\"b\\" \\x41\\n" \'it\\\'s\'\r\nPING\n'), [["SET", "key", 'a "b" A\n', "it's"], ["PING"]]);
  t.deepEqual(words('SET key ""\r\n'), [["SET", "key", ""]]);
  t.deepEqual(words("SET key à\r\n"), [["SET", "key", Buffer.from("à").toString("latin1")]]);
  t.is(words('SET key "a\r\n'), "ERR Protocol error: unbalanced quotes in request");
});

test("limits are enforced before the data is buffered", (t) => {
  const problemOf = (text: string) => readAll([Buffer.from(text)]).problem;
  t.regex(problemOf("*101\r\n") ?? "", /is limited to 100 arguments/);
  t.regex(problemOf("*1\r\n$10001\r\n") ?? "", /is limited to 10000 bytes/);
  t.regex(problemOf(`*3\r\n$5000\r\n${"a".repeat(5000)}\r\n$5001\r\n`) ?? "", /is limited to 10000 bytes/);
  t.regex(problemOf("a".repeat(10_001)) ?? "", /too big inline request/);
  t.regex(problemOf("*99999999999999999999999\r\n") ?? "", /invalid length/);
});

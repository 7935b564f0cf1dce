/** The traffic accounting of lesson 9 and the example applications works however the bytes are split into packets. */
import { deepStrictEqual } from "node:assert";
import test from "ava";
import * as fc from "fast-check";
import { createAccountant, type Account } from "../../examples/09-one-key-in-a-hundred-thousand/account.ts";
import { encodeFrame } from "../../lib/core/wire/frame.ts";
import { holds } from "../support/property.ts";

const HEAD = "HTTP/1.1 200 OK\r\n";

function ping(kind: "ping" | "pong", count: number): Buffer {
  const summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count, context: "c".repeat(8) };
  return encodeFrame({ kind, exchange: 1, name: "a", address: "http://localhost:8001", instance: "iiiiiiii", summary });
}

function whole(body: Buffer): Buffer {
  return Buffer.concat([Buffer.from(`${HEAD}Content-Length: ${body.length}\r\n\r\n`), body]);
}

function inChunks(chunks: readonly Buffer[]): Buffer {
  const framed = chunks.flatMap((chunk) => [Buffer.from(`${chunk.length.toString(16)}\r\n`), chunk, Buffer.from("\r\n")]);
  return Buffer.concat([Buffer.from(`${HEAD}Transfer-Encoding: chunked\r\n\r\n`), ...framed, Buffer.from("0\r\n\r\n")]);
}

test("pings, chunked pages of entries and HTTP headers are counted separately", async (t) => {
  const requests = Buffer.concat([ping("ping", 1), Buffer.from("a question"), ping("ping", 2)].map(whole));
  const pages = [Buffer.alloc(70_000, "\r\n\r\n"), Buffer.alloc(20, "0\r\n")];
  const answers = [whole(ping("pong", 2)), inChunks(pages), whole(ping("pong", 2))];
  const bytes = Buffer.concat([requests, ...answers]).length;
  const pings = 4 * ping("ping", 1).length;
  const entries = 70_020 + "a question".length;
  const expected = { messages: 6, bytes, parts: { headers: bytes - pings - entries, pings, questions: 0, answers: 0, entries } };
  const cuts = fc.array(fc.nat(bytes), { maxLength: 6 }).map((at) => at.sort((a, b) => a - b));
  await holds(
    t,
    fc.property(cuts, (at) => {
      const accounts: Account[] = [];
      const connection = createAccountant((account) => accounts.push(account)).connection();
      connection.requests(requests);
      const all = Buffer.concat(answers);
      [0, ...at].forEach((from, i) => connection.answers(all.subarray(from, at[i])));
      deepStrictEqual(accounts, [expected]);
    }),
  );
});

/** The failure detector: the status that follows from each sequence of pings and replies. */
import test from "ava";
import { FailureDetector, type PeerStatus } from "../../../lib/cluster/membership/peer.ts";

const TIMEOUT_MS = 1000;

test("a peer that has never replied is unknown, then dead", (t) => {
  const detector = new FailureDetector(TIMEOUT_MS);
  t.is(detector.status(1_000_000), "unknown", "no ping was sent");
  detector.onPingSent(0);
  t.deepEqual(
    [0, 500, 999, 1000].map((ms) => detector.status(ms)),
    ["unknown", "unknown", "unknown", "dead"],
  );
});

test("a peer that has replied stays alive while no ping is outstanding", (t) => {
  const detector = new FailureDetector(TIMEOUT_MS);
  detector.onPingSent(0);
  detector.onReply();
  t.is(detector.status(0), "alive");
  t.is(detector.status(1_000_000), "alive");
});

test("a silent peer is suspect after half the timeout and dead after the full timeout, until it replies", (t) => {
  const detector = new FailureDetector(TIMEOUT_MS);
  detector.onReply();
  detector.onPingSent(100);
  const transcript: [number, PeerStatus][] = [
    [100, "alive"],
    [599, "alive"],
    [600, "suspect"],
    [1099, "suspect"],
    [1100, "dead"],
    [99_999, "dead"],
  ];
  for (const [ms, status] of transcript) t.is(detector.status(ms), status, `at ${ms}`);
  detector.onReply();
  t.is(detector.status(99_999), "alive");
});

test("the timeout counts from the first unanswered ping, not the last", (t) => {
  const detector = new FailureDetector(TIMEOUT_MS);
  detector.onReply();
  detector.onPingSent(0);
  detector.onPingSent(900);
  t.is(detector.status(1000), "dead");
  detector.onReply();
  detector.onPingSent(2000);
  t.is(detector.status(2400), "alive", "the timeout restarts after a reply");
});

test("a refused connection marks the peer dead immediately, until it replies", (t) => {
  const detector = new FailureDetector(TIMEOUT_MS);
  detector.onReply();
  detector.onPingSent(0);
  detector.onRefused();
  t.is(detector.status(1), "dead");
  detector.onPingSent(2);
  t.is(detector.status(3), "dead", "another ping does not revive it");
  detector.onReply();
  t.is(detector.status(4), "alive");
});

test("a partial response restarts the timeout, because the pong may be queued behind it", (t) => {
  const detector = new FailureDetector(TIMEOUT_MS);
  detector.onReply();
  detector.onProgress(0);
  t.is(detector.status(99_999), "alive", "no ping is outstanding");
  detector.onPingSent(100_000);
  for (let ms = 100_000; ms < 110_000; ms += 400) {
    detector.onProgress(ms);
    t.is(detector.status(ms + 400), "alive");
  }
  t.is(detector.status(109_600 + TIMEOUT_MS), "dead", "no bytes have arrived since");
});

/** Puts counts, sizes, times and keys into words, for the findings and the page. */

export function count(number: number): string {
  return number.toLocaleString("en");
}

/** "1 key", "2 keys". */
export function plural(number: number, one: string, many = `${one}s`): string {
  return `${count(number)} ${number === 1 ? one : many}`;
}

export function size(bytes: number): string {
  if (bytes < 1_000) return `${bytes} B`;
  const [unit, length] = bytes < 1e6 ? ["kB", 1e3] : bytes < 1e9 ? ["MB", 1e6] : ["GB", 1e9];
  const units = bytes / length;
  return `${units < 10 ? units.toFixed(1) : Math.round(units)} ${unit}`;
}

/** The time of day, with the date if it is not today. */
export function clockTime(ms: number, nowMs = Date.now()): string {
  const time = new Date(ms);
  const now = new Date(nowMs);
  const ofDay = time.toLocaleTimeString("en-GB");
  return time.toDateString() === now.toDateString() ? ofDay : `${time.toLocaleDateString("en-CA")} ${ofDay}`;
}

/** "node1", "node1 and node2", "node1, node2 and node3". */
export function listed(names: readonly string[]): string {
  return names.length < 2 ? (names[0] ?? "") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** Replaces control, invisible and bidirectional characters with visible placeholders. */
export function visible(text: string): string {
  return text.replace(/[\u0000-\u001f\u007f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g, (character) => {
    const code = character.charCodeAt(0);
    return code < 0x20 ? String.fromCharCode(0x2400 + code) : code === 0x7f ? "\u2421" : "\ufffd";
  });
}

/** The reserved prefixes of a database and of a binary key's spelling (lib/core/data/reserved-keys.ts). */
const RESERVED = /^(?:\u{10FFFF}\uFDD0d([1-9a-f]))?(?:\u{10FFFF}\uFDD0b)?/u;

/** A stored key as its client knows it: "seat (db 3)". A name that is too long keeps the part that tells it from the `others`. */
export function keyText(stored: string, charsMax = Infinity, others: readonly string[] = []): string {
  const nameOf = (key: string): string[] => Array.from(visible(key.replace(RESERVED, "")));
  const db = RESERVED.exec(stored)![1];
  const suffix = db === undefined ? "" : ` (db ${Number.parseInt(db, 16)})`;
  const name = nameOf(stored);
  const room = charsMax - suffix.length;
  if (name.length <= room) return name.join("") + suffix;
  const differsAt = Math.max(-1, ...others.map(nameOf).map((other) => name.findIndex((character, at) => character !== other[at])));
  const head = Math.floor(room / 3);
  const tail = room - head - 1;
  const from = differsAt < head || differsAt >= name.length - tail ? name.length - tail : differsAt - Math.floor(tail / 2);
  const kept = from <= head ? name : [...name.slice(0, head), "…", ...name.slice(from)];
  return (kept.length > room ? [...kept.slice(0, room - 1), "…"] : kept).join("") + suffix;
}

/** Ascending numbers with runs shortened, such as "0-3, 7, 9". */
export function rangesText(numbers: readonly number[]): string {
  const starts = numbers.flatMap((number, at) => (numbers[at - 1] === number - 1 ? [] : [at]));
  const lastOf = (run: number): number => numbers[(starts[run + 1] ?? numbers.length) - 1]!;
  return starts.map((at, run) => (lastOf(run) === numbers[at] ? String(numbers[at]) : `${numbers[at]}-${lastOf(run)}`)).join(", ");
}

export function sentence(text: string): string {
  const capitalized = text.slice(0, 1).toUpperCase() + text.slice(1);
  return /[.!?]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}

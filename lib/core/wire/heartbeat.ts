/** The heartbeats of nodes that run with a primary (lib/cluster/primary/PROTOCOL.md), and their encoding. */
import { malformed, type ByteReader, type ByteWriter } from "../data/bytes.ts";
import { NAME_BYTES_MAX } from "../data/codec.ts";
import type { PrimaryCause, PrimaryOptions, PrimaryRole, Split } from "../interface/primary.ts";
import { MEMBERS_MAX } from "./member-gossip.ts";

/** A process's claim to be the primary. Claims are ordered by term, then by node id. */
export interface Claim {
  readonly term: number;
  readonly id: string;
  readonly instance: string;
}

/** The id and the instance of a claim that nobody holds. It is lower than every real claim of its term. */
export const NOBODY = "\0".repeat(8);

/** What a node tells its peers in each heartbeat and in each answer to one. */
export interface ElectionState {
  readonly instance: string;
  /** Grows with each message of the process, so that a late one is ignored. */
  readonly number: number;
  readonly role: PrimaryRole;
  /** The highest claim that the node has made or accepted. */
  readonly claim: Claim;
  /** Why the node has made its claim. */
  readonly cause: PrimaryCause;
  /** How well the node is suited to take over. 0 means not at all. */
  readonly priority: number;
  /** The process to which the node has handed the role, or NOBODY. */
  readonly successor: string;
  /** Set by the primary. */
  readonly report: LeaderReport | undefined;
  /** The last split that the node knows of. */
  readonly split: Split | undefined;
}

export interface LeaderReport {
  /** In cluster time. */
  readonly sinceMs: number;
  /** New requests wait, because the claim is about to end. */
  readonly isHolding: boolean;
  /** Node ids. */
  readonly followers: readonly string[];
  readonly hasSecondCopy: boolean;
  /** The ids of the followers whose confirmations count. */
  readonly copies: readonly string[];
}

export function compareClaims(a: Omit<Claim, "instance">, b: Omit<Claim, "instance">): number {
  return a.term - b.term || Number(a.id > b.id) - Number(a.id < b.id);
}

export function sameClaim(a: Claim, b: Claim): boolean {
  return a.term === b.term && a.instance === b.instance;
}

const ROLES: readonly PrimaryRole[] = ["searching", "follower", "candidate", "primary"];
const CAUSES: readonly PrimaryCause[] = ["election", "takeover", "handover", "merge"];

/** Leaves room to count on. */
export const TERM_MAX = 2 ** 48;

export function writeClaim(writer: ByteWriter, { term, id, instance }: Claim): void {
  writer.varint(term);
  writer.fixedChars(id);
  writer.fixedChars(instance);
}

export function readClaim(reader: ByteReader): Claim {
  return { term: reader.varint(TERM_MAX), id: reader.fixedChars(8), instance: reader.fixedChars(8) };
}

export function writePrimaryOptions(writer: ByteWriter, { name, failoverMs }: PrimaryOptions): void {
  writer.text(name);
  writer.varint(Math.round(failoverMs));
}

export function readPrimaryOptions(reader: ByteReader): PrimaryOptions {
  return { name: reader.text(reader.left), failoverMs: readNumber(reader) };
}

export function writeElectionState(writer: ByteWriter, state: ElectionState): void {
  const { report, split } = state;
  writer.fixedChars(state.instance);
  writer.varint(state.number);
  writer.uint8(ROLES.indexOf(state.role));
  writeClaim(writer, state.claim);
  writer.uint8(CAUSES.indexOf(state.cause));
  writer.uint8(state.priority);
  writer.fixedChars(state.successor);
  writer.uint8(Number(report !== undefined));
  if (report !== undefined) writeLeaderReport(writer, report);
  writer.uint8(Number(split !== undefined));
  if (split !== undefined) writeSplit(writer, split);
}

export function readElectionState(reader: ByteReader): ElectionState {
  return {
    instance: reader.fixedChars(8),
    number: readNumber(reader),
    role: readOneOf(reader, ROLES),
    claim: readClaim(reader),
    cause: readOneOf(reader, CAUSES),
    priority: reader.uint8(),
    successor: reader.fixedChars(8),
    report: readBoolean(reader) ? readLeaderReport(reader) : undefined,
    split: readBoolean(reader) ? readSplit(reader) : undefined,
  };
}

function writeLeaderReport(writer: ByteWriter, { sinceMs, isHolding, followers, hasSecondCopy, copies }: LeaderReport): void {
  writer.varint(sinceMs);
  writer.uint8(Number(isHolding));
  writeIds(writer, followers);
  writer.uint8(Number(hasSecondCopy));
  writeIds(writer, copies);
}

function readLeaderReport(reader: ByteReader): LeaderReport {
  return {
    sinceMs: readNumber(reader),
    isHolding: readBoolean(reader),
    followers: readIds(reader),
    hasSecondCopy: readBoolean(reader),
    copies: readIds(reader),
  };
}

function writeSplit(writer: ByteWriter, { kept, yielded, fromMs, untilMs }: Split): void {
  writer.text(kept);
  writer.text(yielded);
  writer.varint(fromMs);
  writer.varint(untilMs);
}

function readSplit(reader: ByteReader): Split {
  const kept = reader.text(NAME_BYTES_MAX);
  const yielded = reader.text(NAME_BYTES_MAX);
  return { kept, yielded, fromMs: readNumber(reader), untilMs: readNumber(reader) };
}

function writeIds(writer: ByteWriter, ids: readonly string[]): void {
  writer.varint(ids.length);
  for (const id of ids) writer.fixedChars(id);
}

function readIds(reader: ByteReader): string[] {
  return Array.from({ length: reader.varint(MEMBERS_MAX) }, () => reader.fixedChars(8));
}

export function readNumber(reader: ByteReader): number {
  return reader.varint(Number.MAX_SAFE_INTEGER);
}

export function readBoolean(reader: ByteReader): boolean {
  return readOneOf(reader, [false, true]);
}

function readOneOf<T>(reader: ByteReader, values: readonly T[]): T {
  const value = values[reader.uint8()];
  if (value === undefined) throw malformed("a heartbeat with an unknown value");
  return value;
}

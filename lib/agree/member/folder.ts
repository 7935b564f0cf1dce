/** The folder `agree` in a node's data folder: etcd's data, the member's certificate, the client socket, and what the node remembers. */
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { ConcordError } from "../../core/errors.ts";
import { replaceFile, replaceFileDurably } from "../../storage/atomic-file.ts";
import { syncFolder } from "../../storage/fsync.ts";
import type { MemberTls } from "./certificates.ts";
import { fieldsOf, isGroup, isGroupMember, isListOf, isName, isUrl, type Group, type GroupMember } from "./report.ts";

export interface MemberState {
  readonly name?: string | undefined;
  /** The URL under which the group knows this member. */
  readonly peerUrl?: string | undefined;
  readonly group?: Group | undefined;
  /** Set from the decision to found or recover a group until its member has served. */
  readonly pending?: "founding" | "recovering" | undefined;
  /** The last known members, for naming the missing ones when etcd cannot answer. */
  readonly members: readonly GroupMember[];
}

const AGREE_FOLDER = "agree";
/** etcd requires a socket's name to look like host:port, and creates it in its working directory. */
export const SOCKET_NAME = "client:0";

const STATE_FILE = "member.json";
/** The limit is 104 bytes on macOS and 108 on Linux, and Node cuts a longer path without an error. */
const SOCKET_PATH_BYTES_MAX = 100;
const TEMPORARY = "concord-agree-";

/** Whether a node has ever run an etcd member in this data folder. */
export function hasMemberFolder(dataFolder: string | undefined): boolean {
  return dataFolder !== undefined && existsSync(join(dataFolder, AGREE_FOLDER, STATE_FILE));
}

export class MemberFolder {
  readonly path: string;
  /** Holds the socket if its path would be too long, and everything for a node without a data folder. */
  readonly temporary: string | undefined;
  #state: MemberState;

  /** Throws `damaged` if the state cannot be read: guessing could found a second group. */
  constructor(dataFolder: string | undefined) {
    const own = dataFolder === undefined ? undefined : resolve(dataFolder, AGREE_FOLDER);
    this.#state = own === undefined ? { members: [] } : readState(join(own, STATE_FILE));
    const parent = fitsSocket(join(tmpdir(), `${TEMPORARY}XXXXXX`)) ? tmpdir() : "/tmp";
    this.temporary = own !== undefined && fitsSocket(own) ? undefined : mkdtempSync(join(parent, TEMPORARY));
    this.path = own ?? this.temporary!;
    mkdirSync(this.path, { recursive: true, mode: 0o700 });
    chmodSync(this.path, 0o700);
  }

  get state(): MemberState {
    return this.#state;
  }

  get socket(): string {
    return join(this.temporary ?? this.path, SOCKET_NAME);
  }

  get data(): string {
    return join(this.path, "etcd");
  }

  get hasData(): boolean {
    return existsSync(join(this.data, "member", "wal"));
  }

  /** Certificate and key share a file, so that etcd, which reads it for each connection, never sees a mixed pair. */
  get tlsFiles(): { readonly own: string; readonly ca: string } {
    return { own: join(this.path, "member.pem"), ca: join(this.path, "ca.pem") };
  }

  /** Durable when it resolves. */
  async save(change: Partial<MemberState>): Promise<void> {
    const state = { ...this.#state, ...change };
    const text = JSON.stringify(state);
    if (text === JSON.stringify(this.#state)) return;
    await replaceFileDurably(join(this.path, STATE_FILE), `${text}\n`);
    await syncFolder(dirname(this.path));
    this.#state = state;
  }

  writeTls({ cert, key, ca }: MemberTls): void {
    replaceFile(this.tlsFiles.own, cert + key);
    replaceFile(this.tlsFiles.ca, ca);
  }

  /** Keeps the latest discarded data for a person to inspect. Returns where, if there was any. */
  async setDataAside(): Promise<string | undefined> {
    const aside = this.hasData ? `${this.data}.old` : undefined;
    await rm(aside ?? this.data, { recursive: true, force: true });
    if (aside !== undefined) renameSync(this.data, aside);
    await syncFolder(this.path);
    return aside;
  }

  close(): void {
    rmSync(this.temporary ?? this.socket, { recursive: true, force: true });
  }
}

function fitsSocket(folder: string): boolean {
  return Buffer.byteLength(join(folder, SOCKET_NAME)) <= SOCKET_PATH_BYTES_MAX;
}

function readState(path: string): MemberState {
  const hasData = existsSync(join(dirname(path), "etcd", "member", "wal"));
  if (!existsSync(path) && !hasData) return { members: [] };
  try {
    const state: unknown = JSON.parse(readFileSync(path, "utf8"));
    const { name, peerUrl, group, members } = fieldsOf(state);
    const isWhole = (name === undefined || isName(name)) && isUrl(peerUrl) && (group === undefined ? !hasData : isGroup(group));
    if (isWhole && isListOf(members, isGroupMember)) return state as MemberState;
  } catch {
    // Reported below, like wrong contents.
  }
  const remedy = `restore it, or move ${dirname(path)} away and start the node with --join, so that it copies the agreed keys from the others`;
  throw new ConcordError("damaged", `${path} cannot be read: ${remedy}`);
}

/** A client for the parts of etcd's v3 API that Concord uses. Every method rejects with an EtcdError. */
import { CallGate } from "./call-gate.ts";
import type { Endpoint } from "./endpoint.ts";
import { classify, EtcdError, isEtcdError } from "./error.ts";
import { Gateway, type CallOptions, type EtcdOptions } from "./gateway.ts";
import { base64, decodeEvent, decodeHeader, decodeRange, decodeTxn, encodeRange, encodeTxn } from "./messages.ts";
import type { Bytes, Header, RangeRequest, RangeResult, RawEvent, RawHeader, RawRange, RawTxn } from "./messages.ts";
import type { TxnRequest, TxnResult, WatchEvent } from "./messages.ts";

export interface EtcdMember {
  readonly id: string;
  /** Empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export interface EtcdStatus {
  readonly header: Header;
  readonly version: string;
  /** The leader's member id; undefined while this member knows of none. */
  readonly leader: string | undefined;
  readonly isLearner: boolean;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  readonly raftTerm: number;
  readonly raftIndex: number;
  readonly errors: readonly string[];
}

export interface EtcdAlarm {
  readonly memberId: string;
  /** `NOSPACE` or `CORRUPT`. */
  readonly alarm: string;
}

export interface WatchRequest {
  readonly key: Bytes;
  readonly end?: Bytes | undefined;
  /** The first revision to report. */
  readonly startRevision: number;
  /** Includes each key's previous value. */
  readonly previous?: boolean;
  /** Called when etcd has accepted the watch. */
  readonly onOpen?: () => void;
  /** The events of one revision always arrive together. */
  readonly onEvents: (events: readonly WatchEvent[], header: Header) => void;
  readonly signal: AbortSignal;
  /** How often to check that the member still answers, and how long it may take. */
  readonly probeMs?: number | undefined;
}

interface RawMember {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs?: readonly string[];
  readonly clientURLs?: readonly string[];
  readonly isLearner?: boolean;
}

type RawMembers = RawHeader & { readonly members?: readonly RawMember[] };

interface RawStatus extends RawHeader, Partial<Record<"version" | "leader" | "dbSize" | "dbSizeInUse" | "raftTerm" | "raftIndex", string>> {
  readonly isLearner?: boolean;
  readonly errors?: readonly string[];
}

interface RawWatch extends RawHeader {
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly cancel_reason?: string;
  readonly compact_revision?: string;
  readonly events?: readonly RawEvent[];
}

const READ = { isChange: false, needsLeader: true };
const LOCAL_READ = { isChange: false, needsLeader: false };
const CHANGE = { isChange: true, needsLeader: true };
const PROBE_MS = 2_000;
const DEFRAGMENT_TIMEOUT_MS = 60_000;

export class EtcdClient {
  /** Requests for keys pass it. The calls that look after the member do not. */
  readonly gate = new CallGate();
  readonly #gateway: Gateway;

  constructor(options: EtcdOptions) {
    this.#gateway = new Gateway(options);
  }

  async range(request: RangeRequest, options?: CallOptions): Promise<RangeResult & { readonly header: Header }> {
    const call = { ...(request.serializable === true ? LOCAL_READ : READ), ...options };
    const raw = await this.#gateway.call<RawRange>("/v3/kv/range", encodeRange(request), call);
    return { header: decodeHeader(raw), ...decodeRange(raw) };
  }

  async txn(request: TxnRequest, options?: CallOptions): Promise<TxnResult> {
    const isChange = [...request.success, ...(request.failure ?? [])].some((operation) => !("range" in operation));
    return decodeTxn(await this.#gateway.call<RawTxn>("/v3/kv/txn", encodeTxn(request), { isChange, needsLeader: true, ...options }));
  }

  /** etcd raises a short TTL to its minimum, which depends on the election timeout. Safe to repeat: an unused lease just expires. */
  async leaseGrant(seconds: number, options?: CallOptions): Promise<{ readonly id: string; readonly header: Header }> {
    const raw = await this.#gateway.call<RawHeader & { ID: string }>("/v3/lease/grant", { TTL: seconds }, { ...READ, ...options });
    return { id: raw.ID, header: decodeHeader(raw) };
  }

  /** Deletes the lease and its keys. Resolves with false if it had already ended. Safe to repeat. */
  async leaseRevoke(id: string, options?: CallOptions): Promise<boolean> {
    try {
      await this.#gateway.call("/v3/lease/revoke", { ID: id }, { ...READ, ...options });
      return true;
    } catch (error) {
      if (isEtcdError(error, "refused") && error.message.includes("lease not found")) return false;
      throw error;
    }
  }

  /** The remaining whole seconds, rounded down, and the seconds granted. Undefined if the lease has ended. */
  async leaseTimeToLive(id: string, options?: CallOptions): Promise<{ readonly seconds: number; readonly granted: number } | undefined> {
    const raw = await this.#gateway.call<{ TTL?: string; grantedTTL?: string }>(
      "/v3/lease/timetolive",
      { ID: id },
      { ...READ, ...options },
    );
    return raw.grantedTTL === undefined ? undefined : { seconds: Number(raw.TTL ?? 0), granted: Number(raw.grantedTTL) };
  }

  /**
   * Reports changes until `signal` aborts, and then resolves. Rejects when the stream breaks, with `compacted` if `startRevision` is too
   * old. A halted member keeps its connections open, so the member is probed.
   */
  async watch(request: WatchRequest): Promise<void> {
    const { key, end, startRevision, previous, probeMs = PROBE_MS } = request;
    const create_request = { key: base64(key), range_end: base64(end), start_revision: startRevision, prev_kv: previous };
    const stream = new AbortController();
    const stop = (): void => stream.abort();
    let timer: NodeJS.Timeout | undefined;
    let silence: unknown;
    const probe = (endpoint: Endpoint): void => {
      const call = { ...READ, endpoint, timeoutMs: probeMs, signal: stream.signal };
      const check = (): Promise<unknown> => this.#gateway.call("/v3/kv/range", encodeRange({ key, countOnly: true }), call);
      const fail = (error: unknown): void => {
        silence = error;
        stop();
      };
      if (!stream.signal.aborted)
        timer = setTimeout(() => {
          check().then(() => probe(endpoint), fail);
        }, probeMs);
    };
    const onMessage = (message: unknown, endpoint: Endpoint): void => {
      const raw = message as RawWatch;
      if (raw.compact_revision !== undefined) throw new EtcdError("compacted", `revisions before ${raw.compact_revision} are compacted`);
      if (raw.canceled === true) throw classify(undefined, raw.cancel_reason ?? "etcd cancelled the watch", false);
      if (raw.created === true) {
        probe(endpoint);
        request.onOpen?.();
      }
      if (raw.events !== undefined) request.onEvents(raw.events.map(decodeEvent), decodeHeader(raw));
    };
    if (request.signal.aborted) return;
    request.signal.addEventListener("abort", stop);
    try {
      await this.#gateway.call("/v3/watch", { create_request }, { ...READ, onMessage, timeoutMs: probeMs, signal: stream.signal });
      throw new EtcdError("unavailable", "etcd ended the watch");
    } catch (error) {
      if (!request.signal.aborted) throw silence ?? error;
    } finally {
      request.signal.removeEventListener("abort", stop);
      clearTimeout(timer);
      stop();
    }
  }

  /** The members as the answering member knows them. It needs no majority. */
  async memberList(options?: CallOptions): Promise<{ readonly header: Header; readonly members: readonly EtcdMember[] }> {
    const raw = await this.#gateway.call<RawMembers>("/v3/cluster/member/list", {}, { ...LOCAL_READ, ...options });
    return { header: decodeHeader(raw), members: (raw.members ?? []).map(decodeMember) };
  }

  /** Adds a learner, which does not count towards the majority until it is promoted. */
  async memberAdd(
    peerUrls: readonly string[],
    options?: CallOptions,
  ): Promise<{ readonly header: Header; readonly member: EtcdMember; readonly members: readonly EtcdMember[] }> {
    const request = { peerURLs: peerUrls, isLearner: true };
    const raw = await this.#gateway.call<RawMembers & { member: RawMember }>("/v3/cluster/member/add", request, { ...CHANGE, ...options });
    return { header: decodeHeader(raw), member: decodeMember(raw.member), members: (raw.members ?? []).map(decodeMember) };
  }

  /** Rejects with `refused` until the learner has caught up. */
  async memberPromote(id: string, options?: CallOptions): Promise<void> {
    await this.#gateway.call("/v3/cluster/member/promote", { ID: id }, { ...CHANGE, ...options });
  }

  async memberRemove(id: string, options?: CallOptions): Promise<void> {
    await this.#gateway.call("/v3/cluster/member/remove", { ID: id }, { ...CHANGE, ...options });
  }

  async memberUpdate(id: string, peerUrls: readonly string[], options?: CallOptions): Promise<void> {
    await this.#gateway.call("/v3/cluster/member/update", { ID: id, peerURLs: peerUrls }, { ...CHANGE, ...options });
  }

  /** Only the leader accepts this. */
  async moveLeader(targetId: string, options?: CallOptions): Promise<void> {
    await this.#gateway.call("/v3/maintenance/transfer-leadership", { targetID: targetId }, { ...CHANGE, ...options });
  }

  /** Rejects with `unavailable` unless the member has a leader. It waits for no other member, and needs only the right to read `key`. */
  async probe(key: string, options?: CallOptions): Promise<Header> {
    const request = encodeRange({ key, countOnly: true, serializable: true });
    return decodeHeader(await this.#gateway.call<RawRange>("/v3/kv/range", request, { ...READ, ...options }));
  }

  /** The state of the answering member. It needs no majority. With authentication, some releases allow it only to root. */
  async status(options?: CallOptions): Promise<EtcdStatus> {
    const raw = await this.#gateway.call<RawStatus>("/v3/maintenance/status", {}, { ...LOCAL_READ, ...options });
    return {
      header: decodeHeader(raw),
      version: raw.version ?? "",
      leader: raw.leader,
      isLearner: raw.isLearner === true,
      dbSize: Number(raw.dbSize ?? 0),
      dbSizeInUse: Number(raw.dbSizeInUse ?? 0),
      raftTerm: Number(raw.raftTerm ?? 0),
      raftIndex: Number(raw.raftIndex ?? 0),
      errors: raw.errors ?? [],
    };
  }

  /** Discards the history before `revision`, and waits until the space is free. Rejects with `compacted` if that was already done. */
  async compact(revision: number, options?: CallOptions): Promise<void> {
    await this.#gateway.call("/v3/kv/compaction", { revision, physical: true }, { ...CHANGE, ...options });
  }

  /** Shrinks the answering member's file. That member serves nothing meanwhile. */
  async defragment(options?: CallOptions): Promise<void> {
    const call = { isChange: true, needsLeader: false, timeoutMs: DEFRAGMENT_TIMEOUT_MS, ...options };
    await this.#gateway.call("/v3/maintenance/defragment", {}, call);
  }

  async alarms(options?: CallOptions): Promise<EtcdAlarm[]> {
    type Raw = { alarms?: { memberID?: string; alarm: string }[] };
    const raw = await this.#gateway.call<Raw>("/v3/maintenance/alarm", { action: "GET" }, { ...READ, ...options });
    return (raw.alarms ?? []).map(({ memberID = "0", alarm }) => ({ memberId: memberID, alarm }));
  }

  async disarm({ memberId, alarm }: EtcdAlarm, options?: CallOptions): Promise<void> {
    await this.#gateway.call("/v3/maintenance/alarm", { action: "DEACTIVATE", memberID: memberId, alarm }, { ...CHANGE, ...options });
  }

  /** Fails the calls in progress. */
  close(): Promise<void> {
    this.gate.open();
    return this.#gateway.close();
  }
}

function decodeMember(raw: RawMember): EtcdMember {
  const { ID: id, name = "", peerURLs: peerUrls = [], clientURLs: clientUrls = [], isLearner = false } = raw;
  return { id, name, peerUrls, clientUrls, isLearner };
}

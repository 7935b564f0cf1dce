/** The token of one Redis connection, and the role that the node's token file gives it at present. */
import type { Socket } from "node:net";
import { CommandError } from "../commands/reply.ts";

export type Role = "metrics" | "ro" | "rw";

/** The current tokens. The token file may change at any time. */
export interface Tokens {
  roleOf(token: string): Role | undefined;
}

/** The same rules as over HTTP. */
export interface ConnectionAccess {
  /** Undefined if clients need no token. */
  readonly tokens: (() => Tokens | undefined) | undefined;
  /** The reason to reject this connection, if any. */
  denialFor(socket: Socket): string | undefined;
  onDenied(from: string, problem: string): void;
}

export class Login {
  readonly #access: ConnectionAccess | undefined;
  #token: string | undefined;
  #role: Role | undefined;
  /** The token set from which `#role` was derived. */
  #roleSource: Tokens | undefined;

  /** Undefined disables access control. */
  constructor(access: ConnectionAccess | undefined) {
    this.#access = access;
  }

  /** A token is required, and the client has not sent one. */
  get isMissing(): boolean {
    return this.#access?.tokens !== undefined && this.#token === undefined;
  }

  get isRevoked(): boolean {
    const tokens = this.#access?.tokens;
    return tokens !== undefined && this.#token !== undefined && dataRoleOf(tokens(), this.#token) === undefined;
  }

  /** Throws CommandError. */
  authenticate(token: string, namesUser: boolean, from: string): void {
    const access = this.#access;
    if (access?.tokens === undefined) {
      // Like Redis, whose default user accepts any password until one is set.
      if (namesUser) return;
      throw new CommandError(
        "ERR AUTH <password> called without any password configured for the default user: this node does not use tokens",
      );
    }
    const tokens = access.tokens();
    const role = dataRoleOf(tokens, token);
    if (role === undefined) {
      const isForMetrics = tokens?.roleOf(token) === "metrics";
      const problem = isForMetrics ? "the token is only for metrics: use one with ro or rw" : "the token is not in this node's token file";
      access.onDenied(from, problem);
      throw new CommandError(`WRONGPASS invalid username-password pair: ${problem}`);
    }
    this.#token = token;
    this.#role = role;
    this.#roleSource = tokens;
  }

  get isReader(): boolean {
    return this.#currentRole() === "ro";
  }

  /** Throws CommandError. */
  check(needed: "read" | "write"): void {
    const role = this.#currentRole();
    if (role === undefined) throw new CommandError("NOAUTH Authentication required: send AUTH TOKEN");
    if (role === "ro" && needed === "write") {
      throw new CommandError("NOPERM this token is read-only: use one that the token file lists with rw");
    }
  }

  #currentRole(): Role | undefined {
    if (this.#access?.tokens === undefined) return "rw";
    const tokens = this.#access.tokens();
    if (tokens !== this.#roleSource) {
      this.#roleSource = tokens;
      this.#role = this.#token === undefined ? undefined : dataRoleOf(tokens, this.#token);
    }
    return this.#role;
  }
}

/** A metrics token gives no access over Redis. */
function dataRoleOf(tokens: Tokens | undefined, token: string): "ro" | "rw" | undefined {
  const role = tokens?.roleOf(token);
  return role === "metrics" ? undefined : role;
}

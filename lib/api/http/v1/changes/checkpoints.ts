/**
 * A checkpoint as text:
 *
 *   <checksum>:<layout>:<head>:<id of its base>:<head>:<id of its base>…  .<id>~<base>  .<id>~<base>…
 *
 * The checksum includes the prefix and its database, because with a wider prefix the checkpoint would skip keys. The bases may be large, so
 * a reader may leave them out. This node then takes them from its cache, and leaves them out of its response too.
 */
import { hash } from "node:crypto";
import { crc32 } from "node:zlib";
import type { FeedPosition } from "../../../../core/interface/feed.ts";
import type { Checkpoint } from "../../../../core/routing/routed-feed.ts";
import { HttpError } from "../../../../net/http/errors.ts";

/** The client gives this out at a reset, so that a reader which stops before it has caught up is reset again. */
const RESET = "reset";

const CACHED_CHARS_MAX = 16 * 1024 * 1024;

export interface GivenCheckpoint extends Checkpoint {
  /** The ids of the bases that the reader has left out. */
  readonly omitted: ReadonlySet<string>;
}

export class Checkpoints {
  /** The least recently used first. */
  readonly #bases = new Map<string, string>();
  readonly #ids = new Map<string, string>();
  #chars = 0;

  textOf(prefix: string, { layout, positions }: Checkpoint, omitted?: ReadonlySet<string>): string {
    const fields = [layout];
    const bases = new Map<string, string>();
    for (const { head, base } of positions) {
      const id = base === "" ? "" : this.#remember(base);
      fields.push(head, id);
      if (id !== "" && omitted?.has(id) !== true) bases.set(id, `.${id}~${base}`);
    }
    const content = fields.join(":");
    return `${checksumOf(prefix, content)}:${content}${[...bases.values()].join("")}`;
  }

  /** Throws HttpError. */
  parse(prefix: string, text: string): GivenCheckpoint {
    if (text === RESET) throw cannotResume("the reader of this checkpoint had begun to list all keys again");
    const [first = "", ...sections] = text.split(".");
    const [checksum, layout = "", ...fields] = first.split(":");
    if (checksum !== checksumOf(prefix, first.slice(first.indexOf(":") + 1))) throw notACheckpoint();
    const given = new Map(sections.map((section) => this.#readBase(section)));
    const omitted = new Set<string>();
    const positions: FeedPosition[] = [];
    for (let at = 0; at < fields.length; at += 2) {
      const id = fields[at + 1] ?? "";
      const base = id === "" ? "" : (given.get(id) ?? this.#bases.get(id));
      if (base === undefined)
        throw new HttpError(400, "the checkpoint is cut off", {
          field: "since",
          hint: "Send all of it, with the parts after its first dot.",
        });
      if (id !== "" && !given.has(id)) omitted.add(id);
      positions.push({ head: fields[at]!, base });
    }
    return { layout, positions, omitted };
  }

  #readBase(section: string): [id: string, base: string] {
    const at = section.indexOf("~");
    const [id, base] = [section.slice(0, at), section.slice(at + 1)];
    if (this.#remember(base) !== id) throw notACheckpoint();
    return [id, base];
  }

  /** Returns the id of the base. */
  #remember(base: string): string {
    const id = this.#ids.get(base) ?? hash("sha256", base, "base64url").slice(0, 16);
    if (!this.#bases.delete(id)) this.#chars += base.length + id.length;
    this.#bases.set(id, base);
    this.#ids.set(base, id);
    for (const [oldId, old] of this.#bases) {
      if (this.#chars <= CACHED_CHARS_MAX) break;
      this.#bases.delete(oldId);
      this.#ids.delete(old);
      this.#chars -= old.length + oldId.length;
    }
    return id;
  }
}

export function notACheckpoint(): HttpError {
  return new HttpError(400, "the checkpoint is damaged, or belongs to another prefix or database", {
    field: "since",
    hint: "Send the checkpoint unchanged, with the prefix and the database of its page. Or omit it to start again.",
  });
}

export function cannotResume(why: string): HttpError {
  return new HttpError(410, why, { kind: "cannot-resume", field: "since" });
}

function checksumOf(prefix: string, content: string): string {
  return crc32(content, crc32(prefix)).toString(36);
}

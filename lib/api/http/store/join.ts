/** POST /join, with which consensus-based stores add a member. Nodes that are started with `--join` do not need it. */
import { validateJson } from "../../../core/json/json.ts";
import type { Handler } from "../io/context.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { json } from "../io/response.ts";
import type { Bodies } from "../io/body.ts";
import type { MemberAdmin } from "../v1/operation.ts";

const FIELD_CHARS_MAX = 255;

export function createJoinRoute(members: Pick<MemberAdmin, "join">, bodies: Bodies): Handler {
  return async (c) => {
    const checked = validateJson(await bodies.text(c));
    const body = (checked.ok ? JSON.parse(checked.text) : undefined) as Readonly<Record<string, unknown>> | null | undefined;
    const field = (name: string): string => {
      const value = body?.[name];
      if (typeof value === "string" && value !== "" && value.length <= FIELD_CHARS_MAX) return value;
      const example = '{"node_id":"node2","address":"localhost:8002"}';
      throw new HttpError(400, `"${name}" must be a string of 1 to ${FIELD_CHARS_MAX} characters, as in ${example}`);
    };
    field("node_id");
    return json(c, { message: `node ${await members.join(field("address"))} joined successfully` });
  };
}

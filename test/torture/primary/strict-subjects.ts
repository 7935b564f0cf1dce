/** The requests that a late merge would break for good: appends in scripts, idempotent payments, locks, and writes beyond one push. */
import type { Kind } from "../agree/calls.ts";
import type { Step } from "../agree/linearizable.ts";
import { create, exchange, read, remove, replace } from "../agree/steps.ts";
import { createObject, type Subject } from "./subjects.ts";

const okIf = (isOk: boolean): string => (isOk ? "ok" : "no");

const TAIL = "redis.call('LLEN', KEYS[1]) .. ':' .. (redis.call('LINDEX', KEYS[1], -1) or '')";
const APPEND = `local tail = ${TAIL} redis.call('RPUSH', KEYS[1], ARGV[1]) return tail`;

/** The state is a list's length and last element. Each reply names its predecessor, so the replies spell out the whole list. */
const LIST: Kind = {
  initial: "0:",
  calls: {
    "EVAL tail": ({ to, key, record }) => record(read, () => to.redis((r) => r.eval(`return ${TAIL}`, 1, key)).then(String)),
    "EVAL append": ({ to, key, value, record }) =>
      record(
        (state) => [`${Number.parseInt(state) + 1}:${value}`, state],
        () => to.redis((r) => r.eval(APPEND, 1, key, value)).then(String),
      ),
  },
};

const PAY = `if redis.call('GET', KEYS[2]) ~= ARGV[1] then return 'no' end
redis.call('SET', KEYS[2], ARGV[1] + 1) redis.call('INCRBY', KEYS[1], 10) return 'ok'`;
const BALANCE = "redis.call('SETNX', KEYS[2], 0) return (redis.call('GET', KEYS[1]) or 0) / 10 .. ',' .. redis.call('GET', KEYS[2])";

/** Each payment has a number, and is made once however many clients send it. So the balance is ten times the next number. */
const ACCOUNT: Kind = {
  initial: "0,0",
  calls: {
    async "EVAL pay"({ to, key, record }) {
      const state = await record(read, () => to.redis((r) => r.eval(BALANCE, 2, key, `${key}next`)).then(String));
      const next = Number(state.split(",")[1]);
      await record(replace(state, `${next + 1},${next + 1}`), () => to.redis((r) => r.eval(PAY, 2, key, `${key}next`, next)).then(String));
    },
  },
};

const TAKE = "if redis.call('EXISTS', KEYS[1]) == 1 then return 'no' end redis.call('HSET', KEYS[1], ARGV[1], 1) return 'ok'";

/** A hash of its holders, which a merge would join. */
const HASH_LOCK: Kind = {
  initial: "",
  calls: {
    HKEYS: ({ to, key, record }) => record(read, () => to.redis((r) => r.hkeys(key)).then(String)),
    "EVAL lock": ({ to, key, value, record }) => record(create(value), () => to.redis((r) => r.eval(TAKE, 1, key, value)).then(String)),
    DEL: ({ to, key, record }) => record(remove, async () => okIf((await to.redis((r) => r.del(key))) === 1)),
  },
};

/** The state is the holder, and the greatest fencing number that a reply has shown. */
function acquire(holder: string, reply: { fence?: number }): Step {
  return (state) => {
    const [held, last] = state.split(",");
    if (held !== "") return [state, "no"];
    return [`${holder},${reply.fence ?? last}`, (reply.fence ?? Infinity) > Number(last) ? "ok" : "an old fence"];
  };
}

const FENCED_LOCK: Kind = {
  initial: ",0",
  calls: {
    async "GET, DELETE /v1/locks"({ to, key, record }) {
      const holder = await record(
        (state) => [state, state.split(",")[0]!],
        async () => /"holder":"(\d+)"/.exec((await to.http("GET", `/v1/kv/${key}`, [200, 404])).text)?.[1] ?? "",
      );
      if (holder === "") return;
      const release: Step = (state) => (state.startsWith(`${holder},`) ? [state.slice(holder.length), "ok"] : [state, "no"]);
      await record(release, async () => okIf((await to.http("DELETE", `/v1/locks/${key}?holder=${holder}`, [200])).text.includes("true")));
    },
    "PUT /v1/locks"({ to, key, value, record }) {
      const reply: { fence?: number } = {};
      return record(acquire(value, reply), async () => {
        const { status, text } = await to.http("PUT", `/v1/locks/${key}?holder=${value}&ttl=86400`, [200, 412]);
        if (status === 200) Object.assign(reply, JSON.parse(text));
        return okIf(status === 200);
      });
    },
  },
};

/** More than one push holds, and more than one step deletes. */
const MEMBERS = 9_000;
const CONTENT = `local n = redis.call('SCARD', KEYS[1])
local old = n == 0 and '' or n == ${MEMBERS} and string.match(redis.call('SRANDMEMBER', KEYS[1]), '^%d+') or n .. ' members'`;
const REFILL = `${CONTENT} redis.call('DEL', KEYS[1])
for part = 1, ${MEMBERS / 1_000} do
  local members = {} for i = 1, 1000 do members[i] = ARGV[1] .. ':' .. part .. ':' .. i end redis.call('SADD', KEYS[1], unpack(members))
end return old`;

/** One call in this many writes, or the other clients would hardly run. */
const RARE = 50;

/** The state is the call that has filled the set. */
const LARGE_SET: Kind = {
  initial: "",
  calls: {
    "EVAL content, EVAL refill or DEL"({ to, key, value, record }) {
      const turn = Number(value) % (2 * RARE);
      if (turn === 0) return record(exchange(value), () => to.redis((r) => r.eval(REFILL, 1, key, value)).then(String));
      if (turn === RARE) return record(remove, async () => okIf((await to.redis((r) => r.del(key))) === 1));
      return record(read, () => to.redis((r) => r.eval(`${CONTENT} return old`, 1, key)).then(String));
    },
  },
};

const KINDS = { list: LIST, account: ACCOUNT, holders: HASH_LOCK, lock: FENCED_LOCK, large: LARGE_SET };

export const STRICT_SUBJECTS = Object.fromEntries(
  Object.entries(KINDS).map(([name, kind]) => [name, (key: string): Subject => createObject(key, kind)]),
);

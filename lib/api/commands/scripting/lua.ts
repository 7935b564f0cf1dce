/**
 * Scripts in Lua for EVAL. The machine that runs them is the package fengari, which does not come with this one: it is loaded for the first script, and an
 * answer names it when it is missing.
 *
 * A script runs in steps: at each `redis.call` it waits, and others have their turn. It sees its keys and arguments, the commands, and the part of Lua that
 * can do nothing outside, each script its own copy. Numbers are those of Lua 5.1, as in Redis, though the machine speaks 5.3.
 */
import type * as Fengari from "fengari";
import type { State } from "fengari";
import { installCommand } from "../../../runtime/install-command.ts";
import { Refused, Status, type Reply } from "../reply.ts";
import { BEGINNING, PRELUDE, withDoubles } from "./lua-source.ts";

type Machine = typeof Fengari;

export interface Script {
  /** Forgets what was compiled. */
  readonly forget: () => void;
  /** `ask` carries out a command. Rejects with Refused. */
  run(keys: readonly Uint8Array[], given: readonly Uint8Array[], ask: (command: readonly Buffer[]) => Promise<Reply>): Promise<Reply>;
}

/** By their names: SHA-1 in small hexadecimal letters. */
export type Scripts = Map<string, Script>;

export interface Lua {
  /** Throws Refused. */
  compile(source: Uint8Array): Script;
}

/** Steps of the machine: some tenths of a second, in which nobody else is served. */
const STEPS_MAX = 2_000_000;

/** Tables in tables that an answer may have. */
const DEPTH_MAX = 8;

let loading: Promise<Lua> | undefined;

/** Rejects with Refused when the package is not installed. */
export function loadLua(): Promise<Lua> {
  loading ??= load().then(createLua);
  loading.catch(() => (loading = undefined));
  return loading;
}

async function load(): Promise<Machine> {
  const before = process.env["FENGARICONF"];
  // Whole numbers have no ".0" in Lua 5.1. The machine looks here when it is loaded, and at no other time.
  process.env["FENGARICONF"] = '{"LUA_COMPAT_FLOATSTRING":true}';
  try {
    const loaded = (await import("fengari")) as Machine & { readonly default?: Machine };
    return loaded.default ?? loaded;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ERR_MODULE_NOT_FOUND") throw error;
    throw new Refused(`ERR scripts need the package fengari, which is not installed at this node: ${installCommand("fengari")}`);
  } finally {
    if (before === undefined) delete process.env["FENGARICONF"];
    else process.env["FENGARICONF"] = before;
  }
}

function createLua(machine: Machine): Lua {
  const { lua, lauxlib, lualib, to_luastring: bytesOf } = machine;
  const main = lauxlib.luaL_newstate();
  for (const [name, open] of [
    ["_G", lualib.luaopen_base],
    ["table", lualib.luaopen_table],
    ["string", lualib.luaopen_string],
    ["math", lualib.luaopen_math],
  ] as const) {
    // prettier-ignore
    lauxlib.luaL_requiref(main, bytesOf(name), open, 1);
    lua.lua_pop(main, 1);
  }
  const values = createLuaValues(machine);

  /** A function that stays, and how to call it in a thread of its own. */
  const keep = (source: string | Uint8Array, name: string): { readonly ref: number; readonly forget: () => void } => {
    const bytes = typeof source === "string" ? bytesOf(source) : source;
    if (lauxlib.luaL_loadbuffer(main, bytes, null, bytesOf(name)) !== lua.LUA_OK) {
      const problem = values.textAt(main, -1);
      lua.lua_pop(main, 1);
      throw new Refused(`ERR Error compiling script (new function): ${problem}`);
    }
    const ref = lauxlib.luaL_ref(main, lua.LUA_REGISTRYINDEX);
    return { ref, forget: () => lauxlib.luaL_unref(main, lua.LUA_REGISTRYINDEX, ref) };
  };
  const beginning = keep(BEGINNING, "=beginning");
  lua.lua_rawgeti(main, lua.LUA_REGISTRYINDEX, beginning.ref);
  lua.lua_call(main, 0, 0);
  beginning.forget();
  const prelude = keep(PRELUDE, "=prelude");

  return {
    compile(source) {
      const { ref, forget } = keep(withDoubles(source), "=user_script");
      return {
        forget,
        async run(keys, given, ask) {
          const thread = lua.lua_newthread(main);
          // Held by the registry while it runs, and by nothing afterwards.
          const held = lauxlib.luaL_ref(main, lua.LUA_REGISTRYINDEX);
          const whyStopped = limitSteps(machine, thread);
          try {
            lua.lua_rawgeti(thread, lua.LUA_REGISTRYINDEX, prelude.ref);
            lua.lua_rawgeti(thread, lua.LUA_REGISTRYINDEX, ref);
            lua.lua_pushcfunction(thread, (state) => lua.lua_yield(state, lua.lua_gettop(state)));
            values.push(thread, keys);
            values.push(thread, given);
            let count = 4;
            for (;;) {
              const status = lua.lua_resume(thread, null, count);
              if (status === lua.LUA_OK) return lua.lua_gettop(thread) === 0 ? null : values.replyAt(thread, 1);
              if (status !== lua.LUA_YIELD) throw whyStopped() ?? new Refused(values.problemAt(thread, -1));
              const command = values.wordsAt(thread);
              lua.lua_settop(thread, 0);
              values.push(thread, await ask(command));
              count = 1;
            }
          } finally {
            lauxlib.luaL_unref(main, lua.LUA_REGISTRYINDEX, held);
          }
        },
      };
    },
  };
}

/** Returns why the script was stopped, if it was. */
function limitSteps({ lua }: Machine, thread: State): () => Refused | undefined {
  let stopped: Refused | undefined;
  const stop = (): void => {
    // From now on at each step. An error of JavaScript goes through every pcall, one of Lua would be caught by it.
    lua.lua_sethook(thread, stop, lua.LUA_MASKCOUNT, 1);
    stopped = new Refused(`ERR the script takes more than ${STEPS_MAX} steps`);
    throw stopped;
  };
  lua.lua_sethook(thread, stop, lua.LUA_MASKCOUNT, STEPS_MAX);
  return () => stopped;
}

interface LuaValues {
  push(state: State, reply: Reply): void;
  /** What a script gives, as an answer. */
  replyAt(state: State, at: number): Reply;
  /** The whole stack as a command. */
  wordsAt(state: State): Buffer[];
  textAt(state: State, at: number): string;
  problemAt(state: State, at: number): string;
}

/** How values of Lua and answers of Redis become each other. */
function createLuaValues({ lua, to_luastring: bytesOf }: Machine): LuaValues {
  const stringAt = (state: State, at: number): Buffer => Buffer.from(lua.lua_tostring(state, at) ?? []);
  const textAt = (state: State, at: number): string => stringAt(state, at).toString("utf8");

  const fieldAt = (state: State, at: number, name: string): string | undefined => {
    lua.lua_checkstack(state, 2);
    const kind = lua.lua_getfield(state, at, bytesOf(name));
    const text = kind === lua.LUA_TSTRING ? textAt(state, -1) : undefined;
    lua.lua_pop(state, 1);
    return text;
  };

  const pushNamed = (state: State, name: string, text: string): void => {
    lua.lua_createtable(state, 0, 1);
    lua.lua_pushstring(state, Buffer.from(text, "utf8"));
    lua.lua_setfield(state, -2, bytesOf(name));
  };

  const push = (state: State, reply: Reply): void => {
    if (reply === null) return lua.lua_pushboolean(state, false);
    if (typeof reply === "number") return lua.lua_pushnumber(state, reply);
    if (typeof reply === "string") return lua.lua_pushstring(state, Buffer.from(reply, "utf8"));
    if (reply instanceof Uint8Array) return lua.lua_pushstring(state, reply);
    if (reply instanceof Status) return pushNamed(state, "ok", reply.text);
    if (reply instanceof Refused) return pushNamed(state, "err", reply.message);
    const parts =
      reply instanceof Map
        ? [...(reply as ReadonlyMap<string, Reply>)].flat()
        : "pairs" in reply
          ? reply.pairs.flat()
          : [...(reply as Iterable<Reply>)];
    lua.lua_createtable(state, parts.length, 0);
    parts.forEach((part, i) => {
      push(state, part);
      lua.lua_rawseti(state, -2, i + 1);
    });
  };

  const replyAt = (state: State, at: number, depth = 0): Reply => {
    const kind = lua.lua_type(state, at);
    if (kind === lua.LUA_TSTRING) return stringAt(state, at);
    if (kind === lua.LUA_TNUMBER) return Math.trunc(lua.lua_tonumber(state, at));
    if (kind === lua.LUA_TBOOLEAN) return lua.lua_toboolean(state, at) ? 1 : null;
    if (kind !== lua.LUA_TTABLE) return null;
    if (depth === DEPTH_MAX) throw new Refused(`ERR an answer has ${DEPTH_MAX} tables in each other at most`);
    const problem = fieldAt(state, at, "err");
    if (problem !== undefined) return new Refused(problem);
    const status = fieldAt(state, at, "ok");
    if (status !== undefined) return new Status(status.replace(/[\r\n]+/g, " "));
    const parts: Reply[] = [];
    lua.lua_checkstack(state, 2);
    for (let i = 1; ; i++) {
      const isEnd = lua.lua_rawgeti(state, at, i) === lua.LUA_TNIL;
      if (!isEnd) parts.push(replyAt(state, lua.lua_gettop(state), depth + 1));
      lua.lua_pop(state, 1);
      if (isEnd) return parts;
    }
  };

  return {
    push,
    replyAt,
    textAt,
    wordsAt(state) {
      return Array.from({ length: lua.lua_gettop(state) }, (_, i) => {
        const kind = lua.lua_type(state, i + 1);
        if (kind === lua.LUA_TNUMBER) return Buffer.from(String(lua.lua_tonumber(state, i + 1)));
        if (kind === lua.LUA_TSTRING) return stringAt(state, i + 1);
        throw new Refused("ERR Lua redis lib command arguments must be strings or integers");
      });
    },
    problemAt(state, at) {
      const told = lua.lua_type(state, at) === lua.LUA_TTABLE ? fieldAt(state, at, "err") : undefined;
      return told ?? `ERR ${textAt(state, at)}`;
    },
  };
}

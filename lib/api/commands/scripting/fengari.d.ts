/** What is used of fengari, which has no types of its own. */
declare module "fengari" {
  /** A thread of the machine. */
  export interface State {
    readonly isState: never;
  }
  type Native = (state: State) => number;

  export function to_luastring(text: string): Uint8Array;
  export const lua: {
    readonly LUA_OK: number;
    readonly LUA_YIELD: number;
    readonly LUA_MASKCOUNT: number;
    readonly LUA_REGISTRYINDEX: number;
    readonly LUA_TNIL: number;
    readonly LUA_TBOOLEAN: number;
    readonly LUA_TNUMBER: number;
    readonly LUA_TSTRING: number;
    readonly LUA_TTABLE: number;
    lua_newthread(state: State): State;
    lua_call(state: State, argumentCount: number, resultCount: number): void;
    lua_resume(state: State, from: State | null, argumentCount: number): number;
    lua_yield(state: State, resultCount: number): number;
    lua_sethook(state: State, hook: ((state: State) => void) | null, mask: number, count: number): void;
    lua_checkstack(state: State, count: number): boolean;
    lua_gettop(state: State): number;
    lua_settop(state: State, top: number): void;
    lua_pop(state: State, count: number): void;
    lua_xmove(from: State, to: State, count: number): void;
    lua_type(state: State, at: number): number;
    lua_toboolean(state: State, at: number): boolean;
    lua_tonumber(state: State, at: number): number;
    lua_tostring(state: State, at: number): Uint8Array | null;
    lua_pushnil(state: State): void;
    lua_pushboolean(state: State, value: boolean): void;
    lua_pushnumber(state: State, value: number): void;
    lua_pushstring(state: State, value: Uint8Array): void;
    lua_pushvalue(state: State, at: number): void;
    lua_pushcfunction(state: State, run: Native): void;
    lua_createtable(state: State, parts: number, names: number): void;
    lua_rawgeti(state: State, at: number, index: number): number;
    lua_rawseti(state: State, at: number, index: number): void;
    lua_getfield(state: State, at: number, name: Uint8Array): number;
    lua_setfield(state: State, at: number, name: Uint8Array): void;
  };
  export const lauxlib: {
    luaL_newstate(): State;
    luaL_requiref(state: State, name: Uint8Array, open: Native, isGlobal: number): void;
    luaL_loadbuffer(state: State, source: Uint8Array, size: number | null, name: Uint8Array): number;
    luaL_ref(state: State, at: number): number;
    luaL_unref(state: State, at: number, ref: number): void;
  };
  export const lualib: {
    luaopen_base: Native;
    luaopen_table: Native;
    luaopen_string: Native;
    luaopen_math: Native;
  };
}

/**
 * The parts of a response that clients can rely on: status, headers and body fields. Values that vary, and messages for people, are
 * recorded by type only. A response may gain fields but must not lose any.
 */
import type { TestResponse } from "../support/http.ts";

export interface RecordedResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: unknown;
}

/** Placeholders that match any value of the type. */
const TYPES: readonly unknown[] = ["<string>", "<number>", "<boolean>"];

/** Headers that depend on the connection or the time. */
const HEADERS_LEFT_OUT = /^(date|connection|keep-alive|content-length|transfer-encoding)$/;
/** Times, sizes, names and opaque tokens, which vary between runs. */
const CHANGING = /(Ms|In|-in|policy|^bytes|^bytes\w+|Bytes\w+|^time|^address|^name|^node|^number|^version|^token|^cursor)$/;
/** Messages for people, whose wording may improve. */
const MESSAGE_FIELDS = /^(title|detail|hint|because|why|description|summary)$/;
/** In the base protocol, programs depend on the exact messages, for example for a missing or existing key. */
const FIXED_TEXT_PATHS = /^\/(ping|replicate|store\/key|key)\b/;
const FIXED_TEXT_STATUSES = new Set([200, 404, 409]);

export function toRecordedResponse(path: string, { status, headers, text, json }: TestResponse): RecordedResponse {
  const kept = Object.entries(headers).filter(([name]) => !HEADERS_LEFT_OUT.test(name));
  const shown = kept.map(([name, value]) => [name, CHANGING.test(name) ? typeNamed(value) : name === "allow" ? setOf(value) : value]);
  return { status, headers: Object.fromEntries(shown), body: bodyOf(path, json ?? text, FIXED_TEXT_STATUSES.has(status)) };
}

export function bodyOf(path: string, body: unknown, hasFixedText = true): unknown {
  if (path === "/metrics") return typeof body === "string" ? metricsIn(body) : typedMembers(body, hasFixedText);
  if (path === "/openapi.json") return operationsIn(body);
  if (path === "/docs") return "<string>";
  // These responses describe the current state, so only their types are stable.
  if (["/status", "/v1/members", "/v1/cluster"].includes(path)) return typesIn(body);
  return typedMembers(body, hasFixedText && FIXED_TEXT_PATHS.test(path));
}

/** Uses an object, so that new names are allowed. */
function setOf(names: unknown): Record<string, true> {
  const list = Array.isArray(names) ? names : String(names).split(", ");
  return Object.fromEntries(list.map((name: string) => [name, true]));
}

function typedMembers(value: unknown, hasFixedText: boolean, name = ""): unknown {
  if (Array.isArray(value)) return value.map((element) => typedMembers(element, hasFixedText, name));
  if (typeof value === "object" && value !== null) {
    return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, typedMembers(member, hasFixedText, key)]));
  }
  const isSentence = typeof value === "string" && (MESSAGE_FIELDS.test(name) || (!hasFixedText && value.includes(" ")));
  return isSentence || CHANGING.test(name) ? typeNamed(value) : value;
}

function typesIn(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(typesIn);
  if (typeof value !== "object" || value === null) return typeNamed(value);
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, typesIn(member)]));
}

function typeNamed(value: unknown): string {
  return `<${typeof value}>`;
}

/** Dashboards and alerts depend on the metric names. */
function metricsIn(text: string): Record<string, string> {
  return Object.fromEntries(Array.from(text.matchAll(/^# TYPE (\S+) (\S+)$/gm), ([, name, type]) => [name, type]));
}

/** Generated clients depend on these names. */
function operationsIn(document: unknown): Record<string, unknown> {
  const { paths } = document as { paths: Record<string, Record<string, Operation>> };
  const operations = Object.entries(paths).flatMap(([path, methods]) => {
    return Object.entries(methods).map(([method, { operationId, parameters, responses }]) => {
      const named = parameters.map(({ in: place, name, required }) => [`${place} ${name}`, required]);
      return [`${method} ${path}`, { operationId, parameters: Object.fromEntries(named), responses: setOf(Object.keys(responses)) }];
    });
  });
  return Object.fromEntries(operations);
}

interface Operation {
  readonly operationId: string;
  readonly parameters: readonly { readonly in: string; readonly name: string; readonly required: boolean }[];
  readonly responses: Readonly<Record<string, unknown>>;
}

/** Combines two responses of one version to the same request. Values that differ are replaced by their type. */
export function common(one: unknown, other: unknown, place = ""): unknown {
  if (Object.is(one, other)) return one;
  if (Array.isArray(one) && Array.isArray(other) && one.length === other.length)
    return one.map((element, i) => common(element, other[i], `${place}[${i}]`));
  if (isObject(one) && isObject(other)) {
    const keys = Object.keys(one).filter((key) => key in other);
    return Object.fromEntries(keys.map((key) => [key, common(one[key], other[key], `${place}.${key}`)]));
  }
  if (typeof one === typeof other && !isObject(one) && !Array.isArray(one)) return typeNamed(one);
  throw new Error(`two responses of one version have nothing in common at ${place}: ${JSON.stringify(one)} and ${JSON.stringify(other)}`);
}

/** Lists missing and changed values with their paths. New fields and headers are allowed. */
export function losses(then: unknown, now: unknown, place = ""): string[] {
  if (isObject(then) && isObject(now)) {
    return Object.keys(then).flatMap((key) => {
      return key in now
        ? losses(then[key], now[key], `${place}.${key}`)
        : [`${place}.${key} is missing; it was ${JSON.stringify(then[key])}`];
    });
  }
  if (Array.isArray(then) && Array.isArray(now) && then.length === now.length) {
    return then.flatMap((element, i) => losses(element, now[i], `${place}[${i}]`));
  }
  const isSame = Object.is(then, now) || (TYPES.includes(then) && (then === now || then === typeNamed(now)));
  return isSame ? [] : [`${place} is ${JSON.stringify(now)}; it was ${JSON.stringify(then)}`];
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** What a failure shows beside its story: the last requests between the nodes as a sequence diagram, and the end of each log. */
import { answerText, requestText, shortened } from "./http.ts";
import { carriesData, type Message } from "./network.ts";
import type { Program } from "./program.ts";

/** Pings would soon push everything else out of sight, so they have a smaller share. */
const DATA_SHOWN = 5;
const ERRORS_SHOWN = 2;
const PINGS_SHOWN = 2;
const LANE = 8;
const BODY_CHARS = 90;
const LOG_LINES = 5;

export function diagramOf(nodes: readonly Program[], messages: readonly Message[]): string[] {
  const isError = ({ state, answer }: Message): boolean => state === "unanswered" || (answer?.status ?? 0) >= 300;
  const shown = new Set([
    ...messages.filter(carriesData).slice(-DATA_SHOWN),
    ...messages.filter(isError).slice(-ERRORS_SHOWN),
    ...messages.filter((message) => !carriesData(message)).slice(-PINGS_SHOWN),
  ]);
  const rows = messages.filter((message) => shown.has(message)).flatMap((message) => rowsOf(nodes, message));
  return [
    nodes
      .map(({ name }) => name.padEnd(LANE))
      .join("")
      .trimEnd(),
    ...rows,
  ];
}

function rowsOf(nodes: readonly Program[], message: Message): string[] {
  const from = nodes.indexOf(message.from);
  const to = nodes.indexOf(message.to);
  const request = requestText(message.request, BODY_CHARS);
  const { answer } = message;
  if (answer === undefined) return [`${arrow(from, to, "─", "x")}  ${request}  (${outcomeOf(message)})`];
  return [
    `${arrow(from, to, "─")}  ${request}${message.isRepeat ? "  (a copy)" : ""}`,
    `${arrow(to, from, "╌")}  ${outcomeOf(message, BODY_CHARS)}`,
  ];
}

function arrow(from: number, to: number, shaft: string, head = from < to ? ">" : "<"): string {
  const left = LANE * Math.min(from, to);
  const right = LANE * Math.max(from, to);
  const tip = from < to ? right - 1 : left + 1;
  const cells = Array.from({ length: 2 * LANE + 1 }, (_, at) => {
    if (at === tip) return head;
    if (at > left && at < right) return shaft;
    return at % LANE === 0 ? "│" : " ";
  });
  return `  ${cells.join("")}`;
}

const OUTCOMES = {
  held: "delayed by the checker",
  cut: "lost in the cut",
  refused: "the checker has answered 429",
  sent: "no answer yet",
  unanswered: "the node gave no answer",
  answered: "answered",
} as const;

function outcomeOf({ state, answer, gaveUpMs }: Message, charsMax = Infinity): string {
  const outcome = answer === undefined ? OUTCOMES[state] : answerText(answer, charsMax);
  return gaveUpMs === undefined ? outcome : `${outcome}; the sender has given up`;
}

/** A line of messages.log. */
export function lineOf(message: Message): string {
  const { atMs, from, to, request, isRepeat } = message;
  const route = `${from.name} > ${to.name}${isRepeat ? " (a copy)" : ""}`;
  return `${(atMs / 1_000).toFixed(3)} ${route}: ${requestText(request, Infinity)} => ${outcomeOf(message)}\n`;
}

/** Leaves out stack frames, which would push the message out of sight. The last error stays, however much has followed it. */
export function lastLinesOf(output: string): string[] {
  const all = output.split(/\r?\n/);
  const isFrame = (line: string, at: number): boolean =>
    /^\s+at |^\t|^goroutine \d|^[\s}^~]*$/.test(line) || /^\t\S+\.go:\d/.test(all[at + 1] ?? "");
  const lines = all.filter((line, at) => !isFrame(line, at)).filter((line, at, kept) => line !== kept[at - 1]);
  const error = lines.findLastIndex((line) => /^\S*(Error|Exception)\b|\bpanic\b|\berror:|not defined/.test(line));
  const earlier = error >= 0 && error < lines.length - LOG_LINES ? [lines[error]!, "…"] : [];
  return [...earlier, ...lines.slice(-LOG_LINES)].map((line) => shortened(line.replaceAll("\t", "  "), 160));
}

/** On a terminal, curl prints a progress meter when its output goes to a file, a pipe or a variable. `-s` suppresses it. */

const QUOTED = /'[^']*'|"(?:\\.|[^"\\])*"/g;
const CURL = /(\$\()?\bcurl\b([^|;&)>]*)([|>]?)/g;

/** Whether any curl command in the line prints a progress meter. */
export function meteredIn(line: string): boolean {
  // Quoted text is ignored unless it contains a command substitution.
  const commands = line.replace(QUOTED, (text) => (text.includes("$(") ? text.slice(1, -1) : "…"));
  return [...commands.matchAll(CURL)].some(([, inside, flags = "", after]) => {
    const isRedirected = inside !== undefined || after !== "" || / (-o|--output) /.test(flags);
    return isRedirected && !/ (-\w*s\w*|--silent|--no-progress-meter)(?= |$)/.test(flags);
  });
}

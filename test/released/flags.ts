/** Extracts a command's arguments and flags from its help text. */

export interface CommandSyntax {
  /** Positional arguments, such as KEY. Optional ones are in brackets. */
  readonly words: readonly string[];
  readonly flags: Readonly<Record<string, Flag>>;
}

export interface Flag {
  readonly hasValue: boolean;
  readonly required: boolean;
  /** Only set if the default is a literal value instead of a description. */
  readonly default?: string;
}

/** Keyed by command name. */
export type Commands = Readonly<Record<string, CommandSyntax>>;

/** Reads citty's layout, and the layout of 0.1.0 and 0.2.0. */
export function parseHelp(help: string): CommandSyntax {
  const [, usage = ""] = /^(?:Usage\n +|USAGE )concord \S+([^]*?)\n\n/m.exec(help) ?? [];
  const list = Array.from(help.matchAll(/^(?:Flags\n|[A-Z ]+\n\n)( {2}--[^]*?)\n\n/gm), ([, group]) => group).join("\n");
  // A flag starts near the margin, and its description continues further to the right.
  const flags = list.split(/^ {2}(?=--)/m).map((text) => text.replace(/\s+/g, " "));
  const words = usage.split(/\s/).map((word) => word.replace(/^<(.*)>$/, "$1"));
  return {
    words: words.filter((word) => /^\[?[A-Z]+\]?$/.test(word) && word !== "[OPTIONS]"),
    flags: Object.fromEntries(flags.map(flagIn).filter(([name]) => name !== "" && name !== "help")),
  };
}

function flagIn(text: string): [name: string, flag: Flag] {
  const [, name = "", equals] = /^--([\w-]+)(=)?/.exec(text) ?? [];
  const value = equals && /Default: (\S+)[.)]( |$)/.exec(text)?.[1];
  const required = / (?:Required\.|\(Required\))( |$)/.test(text);
  return [name, { hasValue: equals !== undefined, required, ...(value !== undefined && { default: value }) }];
}

/** Lists the changes that would break a command line of the release. */
export function flagsLost(then: Commands, now: Commands): string[] {
  return Object.entries(then).flatMap(([command, { words, flags }]) => {
    const today = now[command];
    if (today === undefined) return [`concord ${command} is gone`];
    const lost = Object.entries(flags).flatMap(([name, flag]) => {
      const same = today.flags[name];
      if (same === undefined) return [`concord ${command} --${name} is gone`];
      const isSame = same.hasValue === flag.hasValue && same.default === flag.default;
      return isSame ? [] : [`concord ${command} --${name} is ${JSON.stringify(same)}; it was ${JSON.stringify(flag)}`];
    });
    const demanded = Object.keys(today.flags).filter((name) => today.flags[name]?.required === true && flags[name]?.required !== true);
    const isSame =
      words.every((word, i) => today.words[i] === word || today.words[i] === `[${word}]`) &&
      today.words.slice(words.length).every((word) => word.startsWith("["));
    return [
      ...lost,
      ...demanded.map((name) => `concord ${command} --${name} is required; it was not`),
      ...(isSame ? [] : [`concord ${command} takes ${today.words.join(" ")}; it took ${words.join(" ")}`]),
    ];
  });
}

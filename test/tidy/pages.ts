/** The pages of the manual, and the links between them. */
import { posix } from "node:path";
import { listFiles } from "./tree.ts";

export const pages = ["README.md", ...["cmd", "lib", "test", "examples"].flatMap(listFiles).filter((path) => path.endsWith(".md"))];

export function linksIn(text: string): string[] {
  const links = withoutFences(text).matchAll(/\]\(([^()\s]+)\)/g);
  return [...links].map(([, link]) => link!).filter((link) => !/^[a-z]+:/.test(link));
}

export function resolve(page: string, link: string): { readonly path: string; readonly heading: string | undefined } {
  const [path = "", heading] = link.split("#");
  return { path: path === "" ? page : posix.join(posix.dirname(page), path), heading };
}

export function withoutFences(text: string): string {
  return text.replace(/^```[^]*?^```$/gm, "");
}

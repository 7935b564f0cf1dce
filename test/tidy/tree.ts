/** Reads the project's files. Paths are relative to its root, with forward slashes. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { ROOT as root } from "../support/launch.ts";

export function readText(path: string): string {
  return readFileSync(`${root}/${path}`, "utf8");
}

export function listFiles(folder: string): string[] {
  if (!existsSync(`${root}/${folder}`)) return [];
  return readdirSync(`${root}/${folder}`, { withFileTypes: true })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((entry) => {
      const path = `${folder}/${entry.name}`;
      if (entry.isDirectory()) return entry.name === "node_modules" ? [] : listFiles(path);
      return [path];
    });
}

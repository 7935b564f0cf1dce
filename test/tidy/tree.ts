/** Reads the project's files for the rules. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { ROOT as root } from "../support/launch.ts";
import { createSource, type Source } from "./source.ts";

/** All TypeScript files under these folders, sorted by path. A missing folder counts as empty. */
export function readSources(folders: readonly string[]): Source[] {
  return folders
    .flatMap((folder) => listFiles(folder))
    .filter((path) => /\.tsx?$/.test(path))
    .map((path) => createSource(path, readText(path)));
}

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

#!/usr/bin/env node
/** The entry point of the bundled command. Node only reads the source maps of modules that load after they are switched on. */
import "./node-version.js";

process.setSourceMapsEnabled(true);
await import("./main.ts");

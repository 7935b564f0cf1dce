/** Stops an old Node.js with advice, before it fails to load the rest. Import it first. Node.js 12 must be able to parse it. */
const [major, minor] = process.versions.node.split(".").map(Number);

// 21 and the first releases of 22 lack zlib.crc32, which 20.19 has.
if (major < 20 || (major === 20 && minor < 19) || major === 21 || (major === 22 && minor < 2)) {
  console.error(`Concord needs Node.js ${major < 21 ? "20.19" : "22.2"} or newer, and this is ${process.version}.`);
  console.error("Install a current version from https://nodejs.org/en/download, and run the command again.");
  process.exit(2);
}

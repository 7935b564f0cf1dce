/** Stops an old Node.js with advice, before it fails to load the rest. Import it first. Node.js 12 must be able to parse it. */
if (parseInt(process.versions.node) < 26) {
  console.error(`Concord needs Node.js 26 or newer, and this is ${process.version}.`);
  console.error("Install a current version from https://nodejs.org/en/download, and run the command again.");
  process.exit(2);
}

name: planted bugs

on:
  push:
    branches: [main]
    paths: [lib/**, test/**]
  pull_request:
    paths: [lib/**, test/**]
  workflow_call:

permissions:
  contents: read

jobs:
  planted-bugs:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # The nightly run has no base, and so plants all bugs.
      - run: npm run sim:mutants -- ${BASE:+"--since=$BASE"}
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}

name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    env:
      SEED: ${{ github.run_number }}0000
      PROPERTY_RUNS: 1
    # The tests install Debian's packages, and make network namespaces.
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: npm test
      - run: npm test -- --gate
      - run: npm run test:full

  model:
    uses: ./.github/workflows/model.yml

  planted-bugs:
    uses: ./.github/workflows/planted-bugs.yml

  clients:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The sections install Debian's packages, and other runtimes.
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: npm run clients

  campaign:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        mode: ["", --ring, --zones, --primary, --voters]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # Each night has its own million seeds.
      - run: npm run sim -- ${{ matrix.mode }} --minutes=30 --from=${{ github.run_number }}000000

  platforms:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-latest, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm test

  alpine:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: node:26-alpine
      options: --init
    steps:
      - run: apk add --no-cache bash curl git
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: npm test

  compose:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    defaults:
      run:
        working-directory: examples/containers
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: mkdir -m 0700 secrets
      - run: node ../../cmd/concord keygen secrets/cluster.key
      - run: node ../../cmd/concord keygen --tokens secrets/tokens
      - run: cp secrets/tokens secrets/node-tokens
      - run: sudo chown 1000 secrets/cluster.key secrets/node-tokens
      - run: docker compose up --build --detach --wait
      - run: node ../../cmd/concord put hello world --token-file=secrets/tokens
      - run: docker compose up --detach --wait n4
      - run: docker compose exec -T n4 concord get hello
      - run: docker compose logs
        if: failure()

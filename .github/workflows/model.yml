name: model

on:
  push:
    branches: [main]
    paths: [test/model/**]
  pull_request:
    paths: [test/model/**]
  workflow_call:

permissions:
  contents: read

jobs:
  model:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # As root, the command installs Spin.
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
      - run: npm run model

name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 50
    steps:
      - uses: actions/checkout@v5
        with:
          # The history chooses the slice of the deep tier, which may build the last release.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - run: .ci/run
        # Twice what it takes on two cores, and shorter than the job's limit, so that a run that hangs still has its files uploaded.
        timeout-minutes: 40
      - if: failure()
        uses: ./.github/actions/keep-files
        with:
          name: check

  smoke:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [windows-2025, macos-15, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          package-manager-cache: false
      - run: npm run smoke
      - run: npm start
      - run: npm test

  smoke-alpine:
    runs-on: ubuntu-24.04
    container: node:26-alpine
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: npm run smoke

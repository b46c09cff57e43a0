name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    # This image has Chromium and Python.
    runs-on: ubuntu-24.04
    timeout-minutes: 50
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    steps:
      - uses: actions/checkout@v5
        with:
          # The history chooses the slice of the deep tier.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          # The scripts fetch the package manager that package.json names.
          package-manager-cache: false
      # .ci/run installs SeaweedFS with micromamba.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # .ci/run installs system packages only as root.
      - run: sudo apt-get update && sudo apt-get install -y kcat
      # The tests of full and read-only disks are skipped unless they may mount in a user namespace.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run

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

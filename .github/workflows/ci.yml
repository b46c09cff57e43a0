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
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          # The scripts fetch the package manager that scripts/prepare.mjs pins.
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

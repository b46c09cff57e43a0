name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  deep:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 135
    strategy:
      fail-fast: false
      matrix:
        # Together, these jobs run every part that scripts/test-deep.mjs lists.
        include:
          - { name: tests, options: "--only tests" }
          - { name: toolchains, options: "--only toolchains" }
          - { name: smoke, options: "--only smoke" }
          - { name: kafka, options: "--only kafka" }
          - { name: soak, options: "--only soak" }
          - { name: seeds, options: "--only seeds --minutes 60" }
          - { name: faults, options: "--only faults,chaos,judge --minutes 30" }
          - { name: power, options: "--only power --minutes 30", isRoot: true }
          - { name: mutants, options: "--only mutants --minutes 30" }
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build the last release.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      # The smoke suite unpacks Wine from Debian's packages.
      - if: matrix.name == 'smoke'
        run: sudo apt-get install -y --no-install-recommends debian-archive-keyring
      # Loop devices need root.
      - run: ${{ matrix.isRoot && 'sudo -E env "PATH=$PATH"' || '' }} .ci/run deep ${{ matrix.options }}
        # Shorter than the job's limit, so that a run that hangs still has its files uploaded.
        timeout-minutes: 120
      - if: failure()
        uses: ./.github/actions/keep-files
        with:
          name: ${{ matrix.name }}

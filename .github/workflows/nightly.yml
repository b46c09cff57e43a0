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
    # This image has Chromium, Python and Maven.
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
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          # The scripts fetch the package manager that package.json names.
          package-manager-cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-go@v6
        with:
          go-version-file: packages/kafka/test/clients/go/go.mod
          cache: false
      # .ci/run installs SeaweedFS with micromamba.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # .ci/run installs system packages only as root.
      - run: sudo apt-get update && sudo apt-get install -y kcat
      - if: matrix.name == 'smoke'
        run: sudo apt-get install -y --no-install-recommends wine
      # The tests of full and read-only disks are skipped unless they may mount in a user namespace.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # Loop devices need root.
      - run: ${{ matrix.isRoot && 'sudo -E env "PATH=$PATH"' || '' }} .ci/run deep ${{ matrix.options }}
        # Shorter than the job's limit, so that a run that hangs still has its files uploaded.
        timeout-minutes: 120
      # A seed does not replay the timing of real processes, so keep the data and logs that a failed run leaves.
      # upload-artifact would fail on the sockets of shared logs, which tar leaves out, and on the files that only root can read.
      - if: failure()
        run: |
          find /tmp -maxdepth 1 -name 'walrus-*' ! -name 'walrus-earlier-*' -printf '%P\0' |
            sudo tar --create --gzip --sparse --ignore-failed-read --file "$RUNNER_TEMP/files.tar.gz" --directory /tmp --null --files-from -
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.name }}-attempt-${{ github.run_attempt }}
          path: ${{ runner.temp }}/files.tar.gz
          if-no-files-found: ignore
          retention-days: 14

name: Tools
description: Installs on Ubuntu what .ci/run needs and cannot install itself. The runner's image has Chromium.

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: 26
        # The scripts fetch the package manager that package.json names.
        package-manager-cache: false
    # Kafka's clients need Python, Java, Maven and Go. Any slice of the deep tier may run them.
    - uses: actions/setup-python@v6
      with:
        python-version: "3.15"
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - shell: bash
      working-directory: ${{ runner.temp }}
      env:
        VERSION: 3.10.3
        SHA512: 7d3df2acfb4fd2a6e0e2bd19509e336484cc7c205e6c26bdba4cf5656a6513ee64d97e8de0350eb484b8e905c9b4b0058b9a14086293fed788599b593a3c16ff
      run: |
        curl --fail --silent --show-error --retry 3 --output maven.tar.gz \
          "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION/apache-maven-$VERSION-bin.tar.gz"
        echo "$SHA512  maven.tar.gz" | sha512sum --check
        tar --extract --file maven.tar.gz
        echo "$PWD/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    # .ci/run installs SeaweedFS with micromamba.
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # .ci/run installs system packages only as root.
    - shell: bash
      run: sudo apt-get update && sudo apt-get install -y kcat
    # The tests of full and read-only disks are skipped unless they may mount in a user namespace.
    - shell: bash
      run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
